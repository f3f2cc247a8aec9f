//! Checks that KMIP objects keep their material until they are destroyed, and not longer.

use super::{Check, CheckResult, Violation};
use crate::units::count;

/// An object whose registration was acknowledged, and what its client has seen of it since.
#[derive(Clone, Debug)]
pub struct TrackedObject {
    pub id: String,
    pub material: Vec<u8>,
    pub destruction: Destruction,
    /// Whether a Get got a definite response after the faults ended.
    pub was_read_back: bool,
    violation: Option<String>,
}

#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Destruction {
    NotRequested,
    /// A Destroy may have taken effect, or may still do so.
    Unknown,
    Acknowledged,
}

impl TrackedObject {
    pub fn new(id: String, material: Vec<u8>) -> Self {
        Self {
            id,
            material,
            destruction: Destruction::NotRequested,
            was_read_back: false,
            violation: None,
        }
    }

    /// Records the result of a Get: the material, or `None` if the object was not found.
    pub fn observe(&mut self, material: Option<&[u8]>) {
        let problem = match (material, self.destruction) {
            (Some(_), Destruction::Acknowledged) => "was returned after its destruction",
            (Some(material), _) if material != self.material => {
                "has other bytes than were registered"
            }
            (None, Destruction::NotRequested) => "was acknowledged, but later not found",
            (None, _) => return self.destruction = Destruction::Acknowledged,
            (Some(_), _) => return,
        };
        self.reject(problem);
    }

    /// Records a response that no correct server gives.
    pub fn reject(&mut self, problem: &str) {
        self.violation.get_or_insert_with(|| format!("The KMIP object {} {problem}.", self.id));
    }
}

pub fn check(objects: &[TrackedObject]) -> CheckResult {
    let violations: Vec<_> =
        objects.iter().filter_map(|it| it.violation.clone()).map(Violation::from).collect();
    let total = count(objects.len());
    let unread = objects.iter().filter(|it| !it.was_read_back).count();
    if violations.is_empty() && objects.is_empty() {
        return CheckResult::inconclusive(Check::Kmip, "no registration was acknowledged".into());
    }
    if violations.is_empty() && unread > 0 {
        return CheckResult::inconclusive(
            Check::Kmip,
            format!("{} of {total} objects were not read back", count(unread)),
        );
    }
    let destroyed = objects.iter().filter(|it| it.destruction == Destruction::Acknowledged).count();
    CheckResult::new(
        Check::Kmip,
        format!("{total} objects read back, {} of them destroyed", count(destroyed)),
        violations,
    )
}

#[cfg(test)]
mod tests {
    use super::Destruction::{Acknowledged, NotRequested, Unknown};
    use super::*;
    use crate::checks::Verdict::{self, Inconclusive, Passed};

    #[test]
    fn each_get_must_agree_with_what_was_acknowledged() {
        let same = Some(&[1][..]);
        let other = Some(&[2][..]);
        let cases = [
            (NotRequested, [same, same], Passed),
            (NotRequested, [other, same], Verdict::Violation),
            (NotRequested, [None, same], Verdict::Violation),
            (Unknown, [same, None], Passed),
            (Unknown, [None, same], Verdict::Violation),
            (Acknowledged, [None, None], Passed),
            (Acknowledged, [same, None], Verdict::Violation),
        ];
        for (destruction, reads, expected) in cases {
            let mut object = TrackedObject {
                destruction,
                was_read_back: true,
                ..TrackedObject::new("a".into(), vec![1])
            };
            for read in reads {
                object.observe(read);
            }
            assert_eq!(check(&[object]).verdict, expected, "{destruction:?}, {reads:?}");
        }
    }

    #[test]
    fn a_run_without_evidence_is_inconclusive() {
        assert_eq!(check(&[]).verdict, Inconclusive);
        assert_eq!(check(&[TrackedObject::new("a".into(), vec![1])]).verdict, Inconclusive);
    }
}
