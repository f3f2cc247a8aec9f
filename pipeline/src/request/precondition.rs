//! Conditional changes: the revisions that a resource must have for a change to be applied.

use model_types::Revision;
use serde::{Deserialize, Serialize};

/// A revision that no existing resource has.
const NEVER: Revision = Revision(0);

/// `If-Match` and `If-None-Match` conditions (RFC 9110, section 13.1). The default accepts every
/// revision.
#[derive(Clone, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Precondition {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub any_of: Option<Vec<Revision>>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub none_of: Vec<Revision>,
}

impl Precondition {
    /// A precondition that accepts exactly one revision.
    pub fn only(revision: Revision) -> Self {
        Self { any_of: Some(vec![revision]), none_of: Vec::new() }
    }

    /// A precondition that no existing resource satisfies.
    pub fn never() -> Self {
        Self { any_of: Some(Vec::new()), none_of: Vec::new() }
    }

    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    pub fn holds_for(&self, revision: Revision) -> bool {
        self.any_of.as_ref().is_none_or(|any_of| any_of.contains(&revision))
            && !self.none_of.contains(&revision)
    }

    /// Converts this precondition to the single revision that the state machine must find, given
    /// the resource's `current` revision (`None` if it does not exist). If the precondition fails,
    /// returns a revision that no resource has, so that the change is rejected.
    pub fn expected(&self, current: Option<Revision>) -> Option<Revision> {
        let holds = match current {
            Some(current) => self.holds_for(current),
            None => {
                self.any_of.as_ref().is_none_or(Vec::is_empty) && !self.none_of.contains(&NEVER)
            }
        };
        (!self.is_empty())
            .then(|| if holds { current.unwrap_or(NEVER) } else { Revision(u64::MAX) })
    }

    /// Guesses the resource's revision for the first attempt of a conditional change. `If-Match`
    /// can list several revisions, but a command can expect only one. If the guess is wrong and the
    /// actual revision is also acceptable, the change is retried with it.
    pub fn first_guess(&self) -> Option<Revision> {
        if self.is_empty() {
            return None;
        }
        // Of the revisions listed in `If-Match`, pick the highest. Revisions only increase, so it
        // is the most likely to be current.
        let newest = self.any_of.iter().flatten().filter(|it| self.holds_for(**it)).max();
        Some(newest.copied().unwrap_or(NEVER))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_guess_is_the_newest_accepted_revision() {
        let to_revisions =
            |revisions: &[u64]| revisions.iter().copied().map(Revision).collect::<Vec<_>>();
        for (any_of, none_of, first) in [
            (None, &[][..], None),
            (Some(&[3, 17][..]), &[], Some(17)),
            (Some(&[3, 17]), &[17], Some(3)),
            (Some(&[]), &[], Some(0)),
            (None, &[17], Some(0)),
        ] {
            let condition =
                Precondition { any_of: any_of.map(to_revisions), none_of: to_revisions(none_of) };
            assert_eq!(condition.first_guess(), first.map(Revision), "{condition:?}");
        }
        assert!(!Precondition::never().holds_for(Revision(1)));
        assert!(Precondition::default().holds_for(Revision(1)));
    }
}
