//! The result of an HSM slot's periodic health check.

/// Whether the HSM slot is currently usable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SlotHealth {
    Healthy,
    /// The slot is unusable. The string explains why to an operator.
    Unhealthy(String),
}

impl SlotHealth {
    pub fn is_healthy(&self) -> bool {
        matches!(self, Self::Healthy)
    }
}
