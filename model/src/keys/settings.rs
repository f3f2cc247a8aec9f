//! Cluster-wide settings that apply to all keys.

use model_types::Span;
use serde::{Deserialize, Serialize};

use super::lifecycle::Edit;

/// Cluster-wide restrictions on key rotation, destruction and algorithms.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
pub struct KeySettings {
    /// The shortest rotation period that a key may have. `None` selects the default.
    pub min_rotation_period: Option<Span>,
    /// A key that was used within this period can only be destroyed by force.
    pub destruction_unused_for: Option<Span>,
    pub draft_algorithms: bool,
}

/// A partial update of [`KeySettings`].
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
pub struct KeySettingsPatch {
    pub min_rotation_period: Edit<Span>,
    pub destruction_unused_for: Edit<Span>,
    pub draft_algorithms: Option<bool>,
}

impl KeySettings {
    /// The lower bound for rotation periods. The leader checks for due rotations only once a
    /// second.
    pub const ROTATION_PERIOD_MIN: Span = Span(1_000);

    pub fn min_rotation_period(&self, is_development: bool) -> Span {
        let default = if is_development { Self::ROTATION_PERIOD_MIN } else { Span::from_hours(1) };
        self.min_rotation_period.unwrap_or(default)
    }

    #[must_use]
    pub fn patched(mut self, patch: &KeySettingsPatch) -> Self {
        patch.min_rotation_period.apply_to(&mut self.min_rotation_period);
        patch.destruction_unused_for.apply_to(&mut self.destruction_unused_for);
        self.draft_algorithms = patch.draft_algorithms.unwrap_or(self.draft_algorithms);
        self
    }
}
