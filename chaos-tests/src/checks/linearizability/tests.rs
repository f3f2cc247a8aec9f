//! Tests that the checkers accept legal histories and reject illegal ones, using fixed examples and
//! simulated histories with injected violations.

use std::collections::BTreeSet;

use super::*;
use crate::checks::examples::{history_of, ok, rejected, used};
use crate::checks::{Verdict, revocation};
use crate::history::{Action, ObservedResponse, Outcome, Phase};
use crate::random::Random;

fn is_legal(history: &History) -> bool {
    let report = check(history);
    assert_ne!(report.verdict, Verdict::Inconclusive);
    report.violations.is_empty()
}

#[test]
fn a_legal_key_lifecycle_passes() {
    use Action::*;
    use Phase::*;
    assert!(is_legal(&history_of(&[
        (0, 1, Describe, rejected("not_found")),
        (2, 3, Create, ok(Enabled, 1)),
        (4, 5, Create, rejected("already_exists")),
        (6, 7, Encrypt, used(1)),
        (8, 9, Rotate, ok(Enabled, 2)),
        (10, 11, Decrypt(1), used(1)),
        (12, 13, DisableVersion(1), Outcome::Ok(ObservedResponse::Done)),
        (14, 15, Decrypt(1), rejected("wrong_state")),
        (16, 17, Encrypt, used(2)),
        (18, 19, Disable, ok(Disabled, 2)),
        (20, 21, Encrypt, rejected("wrong_state")),
        (22, 23, ScheduleDestruction, ok(DestructionScheduled, 2)),
        (24, 25, CancelDestruction, ok(Disabled, 2)),
        (26, 27, Enable, ok(Enabled, 2)),
        (28, 29, Decrypt(2), rejected("no_leader")),
        (30, 31, ScheduleDestruction, ok(DestructionScheduled, 2)),
        (32, 33, Describe, ok(DestructionScheduled, 2)),
        (34, 35, Enable, rejected("wrong_state")),
    ])));
}

#[test]
fn a_write_with_unknown_outcome_may_apply_late_or_never() {
    use Action::*;
    use Phase::*;
    for (seen_at_once, seen_later) in
        [(Enabled, Enabled), (Disabled, Disabled), (Enabled, Disabled)]
    {
        assert!(is_legal(&history_of(&[
            (0, 1, Create, ok(Enabled, 1)),
            (2, 3, Disable, Outcome::Unknown),
            (4, 5, Describe, ok(seen_at_once, 1)),
            (6, 7, Describe, ok(seen_later, 1)),
        ])));
    }
}

#[test]
fn planted_violations_are_caught() {
    use Action::*;
    use Phase::*;
    let create = (0, 1, Create, ok(Enabled, 1));
    let disable = (2, 3, Disable, ok(Disabled, 1));
    let cases = [
        ("a lost key", vec![create.clone(), (2, 3, Describe, rejected("not_found"))]),
        ("a stale read", vec![create.clone(), disable.clone(), (4, 5, Describe, ok(Enabled, 1))]),
        (
            "a decrypt after a disable",
            vec![create.clone(), disable.clone(), (4, 5, Decrypt(1), used(1))],
        ),
        (
            "an encrypt rejected without reason",
            vec![create.clone(), (2, 3, Encrypt, rejected("wrong_state"))],
        ),
        (
            "one version number twice",
            vec![create.clone(), (2, 9, Rotate, ok(Enabled, 2)), (2, 9, Rotate, ok(Enabled, 2))],
        ),
        (
            "an old version taken",
            vec![create.clone(), (2, 3, Rotate, ok(Enabled, 2)), (4, 5, Encrypt, used(1))],
        ),
        (
            "a cancelled destruction that enables",
            vec![
                create.clone(),
                (2, 3, ScheduleDestruction, ok(DestructionScheduled, 1)),
                (4, 5, CancelDestruction, ok(Enabled, 1)),
            ],
        ),
        ("a version from nowhere", vec![create.clone(), (2, 3, Encrypt, used(2))]),
        (
            "a missing version reported as disabled",
            vec![create.clone(), (2, 3, Decrypt(2), rejected("wrong_state"))],
        ),
        (
            "a response of the wrong type",
            vec![create.clone(), (2, 3, Rotate, Outcome::Ok(ObservedResponse::Done))],
        ),
        ("a second creation", vec![create.clone(), (2, 3, Create, ok(Enabled, 1))]),
        (
            "a good ciphertext that does not open",
            vec![create.clone(), (2, 3, Decrypt(1), rejected("cryptographic_failure"))],
        ),
        (
            "other bytes than were encrypted",
            vec![
                create.clone(),
                (2, 3, Decrypt(1), Outcome::Ok(ObservedResponse::Wrong("bytes".into()))),
            ],
        ),
        (
            "a key destroyed before its waiting period ends",
            vec![
                create.clone(),
                (2, 3, ScheduleDestruction, ok(DestructionScheduled, 1)),
                (4, 5, Describe, ok(Destroyed, 1)),
            ],
        ),
        (
            "a change that was seen and then was not",
            vec![
                create,
                (2, 3, Disable, Outcome::Unknown),
                (4, 5, Describe, ok(Disabled, 1)),
                (6, 7, Describe, ok(Enabled, 1)),
            ],
        ),
    ];
    for (name, lines) in cases {
        assert!(!is_legal(&history_of(&lines)), "{name} was not caught");
    }
}

#[test]
fn revocation_checker_flags_only_unexplained_operations() {
    use Action::*;
    use Phase::*;
    let disable = (2, 3, Disable, ok(Disabled, 1));
    let after = (4, 9, Decrypt(1), used(1));
    let stale = |lines: &[_]| revocation::check(&history_of(lines)).violations.len();
    assert_eq!(stale(&[disable.clone(), after.clone()]), 1);
    // A decrypt that starts before the disable is acknowledged is concurrent and may succeed.
    assert_eq!(stale(&[disable.clone(), (3, 9, Decrypt(1), used(1))]), 0);
    // A decrypt may succeed after a disable if a concurrent enable succeeded or has an unknown
    // outcome, but not if that enable was rejected.
    for enable_outcome in [ok(Enabled, 1), Outcome::Unknown] {
        assert_eq!(stale(&[disable.clone(), after.clone(), (5, 6, Enable, enable_outcome)]), 0);
    }
    assert_eq!(stale(&[disable.clone(), after.clone(), (5, 6, Enable, rejected("no_leader"))]), 1);
    // A successful decrypt after a disable is still a violation if the only enable ended before the
    // disable or started after the decrypt.
    assert_eq!(stale(&[disable.clone(), after.clone(), (0, 1, Enable, ok(Enabled, 1))]), 1);
    assert_eq!(stale(&[disable, after.clone(), (10, 11, Enable, ok(Enabled, 1))]), 1);
    // Once a key is scheduled for destruction, a successful decrypt is a violation unless the
    // destruction was cancelled and the key enabled.
    let schedule = (2, 3, ScheduleDestruction, ok(DestructionScheduled, 1));
    assert_eq!(stale(&[schedule.clone(), after.clone(), (5, 6, Enable, ok(Enabled, 1))]), 1);
    let cancel = (5, 6, CancelDestruction, ok(Disabled, 1));
    assert_eq!(stale(&[schedule.clone(), after.clone(), cancel.clone()]), 1);
    assert_eq!(stale(&[schedule, after, cancel, (7, 8, Enable, ok(Enabled, 1))]), 0);
    let disable_version = (2, 3, DisableVersion(1), Outcome::Ok(ObservedResponse::Done));
    assert_eq!(stale(&[disable_version.clone(), (4, 5, Encrypt, used(1))]), 1);
    assert_eq!(stale(&[disable_version, (4, 5, Encrypt, used(2))]), 0);
}

#[test]
fn a_violation_shows_the_write_and_the_read_that_observed_it() {
    use Action::*;
    use Phase::*;
    let history = history_of(&[
        (0, 1, Create, ok(Enabled, 1)),
        (2, 3, Encrypt, used(1)),
        (4, 20, Disable, ok(Disabled, 1)),
        (6, 7, Describe, ok(Disabled, 1)),
        (8, 9, Decrypt(1), used(1)),
        (21, 22, Enable, ok(Enabled, 1)),
    ]);
    assert_eq!(check(&history).violations[0].operations, history.0[2..5]);
}

#[test]
fn legal_concurrent_histories_pass_every_check() {
    for seed in 0..200 {
        let mut history = Simulation::new(seed).run(16, 200);
        for operation in &mut history.0 {
            // A final read without a response would make the durability check inconclusive.
            operation.final_read = operation.action.is_read() && !operation.outcome.is_failure();
        }
        let durability = crate::checks::durability::check(&history);
        assert_eq!(durability.verdict, Verdict::Passed, "seed {seed}: {durability:?}");
        let report = check(&history);
        assert!(report.violations.is_empty(), "seed {seed}: {report:?}");
        assert_ne!(report.verdict, Verdict::Inconclusive, "seed {seed}");
        let revocations = revocation::check(&history);
        assert!(revocations.violations.is_empty(), "seed {seed}: {revocations:?}");
    }
}

/// Falsifies many simulated histories by turning one rejected decrypt into a success. A concurrent
/// change to the key can make that success legal, so only a third of them must be flagged. Any
/// history that fails the revocation check must also fail the linearizability check.
#[test]
fn violations_in_concurrent_histories_are_caught() {
    let mut planted = 0;
    let mut caught = 0;
    for seed in 0..100 {
        let mut history = Simulation::new(seed).run(4, 200);
        let denied: Vec<_> = (0..history.0.len())
            .filter(|n| {
                let operation = &history.0[*n];
                matches!(operation.action, Action::Decrypt(_))
                    && operation.outcome == rejected("wrong_state")
            })
            .collect();
        let Some(victim) = denied.get(denied.len() / 2) else { continue };
        let Action::Decrypt(version) = history.0[*victim].action else { continue };
        history.0[*victim].outcome = used(version);
        planted += 1;
        let report = check(&history);
        assert_ne!(report.verdict, Verdict::Inconclusive, "seed {seed}");
        caught += usize::from(!report.violations.is_empty());
        if !revocation::check(&history).violations.is_empty() {
            assert!(
                !report.violations.is_empty(),
                "seed {seed}: only the revocation checker objects"
            );
        }
    }
    assert!(planted >= 80 && caught * 3 >= planted, "caught {caught} of {planted}");
}

#[test]
fn a_search_that_is_too_long_is_inconclusive() {
    // Many concurrent writes followed by an impossible read force the search to try every order.
    let mut lines = vec![(0, 1, Action::Create, ok(Phase::Enabled, 1))];
    lines.extend((0..40).map(|_| (2, 100, Action::Rotate, Outcome::Unknown)));
    lines.extend((0..20).map(|_| (2, 100, Action::Disable, Outcome::Unknown)));
    lines.push((101, 102, Action::Describe, ok(Phase::Enabled, 99)));
    assert_eq!(check_within(&history_of(&lines), 1000).verdict, Verdict::Inconclusive);
    assert_eq!(check(&history_of(&lines)).verdict, Verdict::Violation);
}

/// Simulates concurrent clients of a correct key. Each call takes effect atomically between its
/// start and its return. Some responses are lost, and those calls may take effect late or never.
struct Simulation {
    random: Random,
    phase: Phase,
    latest: u32,
    disabled: BTreeSet<u32>,
}

impl Simulation {
    fn new(seed: u64) -> Self {
        let random = Random::new(seed);
        Self { random, phase: Phase::Absent, latest: 0, disabled: BTreeSet::new() }
    }

    fn run(mut self, clients: u32, operations: usize) -> History {
        let mut planned = Vec::new();
        let mut free_at = vec![10; clients as usize];
        planned.push((1, 0, Action::Create, 0, 2, false));
        for _ in 1..operations {
            let client = self.random.index(free_at.len());
            let called = free_at[client] + self.random.within(0..20);
            let effect = called + self.random.within(1..30);
            let returned = effect + self.random.within(1..30);
            free_at[client] = returned + 1;
            let action = self.action();
            let lost = self.random.percent(3);
            let late = if lost { self.random.within(0..200) } else { 0 };
            planned.push((effect + late, client, action, called, returned, lost));
        }
        planned.sort_by_key(|(effect, ..)| *effect);
        let mut history = History::default();
        for (_, client, action, called, returned, lost) in planned {
            let never = lost && self.random.percent(50);
            let response = if never { Outcome::Unknown } else { self.apply(action) };
            let outcome = if lost { Outcome::Unknown } else { response };
            let client = u32::try_from(client).expect("few clients");
            let key = "k".to_owned();
            history.0.push(Operation {
                client,
                ..Operation::new(&key, action, called..returned, outcome)
            });
        }
        history
    }

    fn action(&mut self) -> Action {
        let version = u32::try_from(self.random.within(1..4)).expect("small");
        match self.random.within(0..100) {
            0..20 => Action::Encrypt,
            20..60 => Action::Decrypt(version),
            60..75 => Action::Describe,
            75..80 => Action::Rotate,
            80..86 => Action::Disable,
            86..93 => Action::Enable,
            93..95 => Action::DisableVersion(version),
            95..97 => Action::EnableVersion(version),
            97 => Action::ScheduleDestruction,
            98 => Action::CancelDestruction,
            _ => Action::Create,
        }
    }

    /// Applies `action` to the simulated key. Deliberately independent of [`model`], so that the
    /// two do not share bugs.
    fn apply(&mut self, action: Action) -> Outcome {
        let alive = matches!(self.phase, Phase::Enabled | Phase::Disabled);
        let wrong = || rejected("wrong_state");
        if action == Action::Create {
            if self.phase != Phase::Absent {
                return rejected("already_exists");
            }
            (self.phase, self.latest) = (Phase::Enabled, 1);
            return ok(Phase::Enabled, 1);
        }
        if self.phase == Phase::Absent {
            return rejected("not_found");
        }
        match action {
            Action::Encrypt | Action::Decrypt(_) => {
                let version =
                    if let Action::Decrypt(version) = action { version } else { self.latest };
                // The simulation may pick a key version that does not exist yet, for which no real
                // client could have a ciphertext. Return an error that the checker ignores.
                if version > self.latest {
                    return rejected("no_leader");
                }
                if self.phase != Phase::Enabled || self.disabled.contains(&version) {
                    return wrong();
                }
                return used(version);
            }
            Action::EnableVersion(version) | Action::DisableVersion(version) => {
                if !alive {
                    return wrong();
                }
                if version > self.latest {
                    return rejected("not_found");
                }
                if action == Action::EnableVersion(version) {
                    self.disabled.remove(&version);
                } else {
                    self.disabled.insert(version);
                }
                return Outcome::Ok(ObservedResponse::Done);
            }
            Action::Rotate if self.phase == Phase::Enabled => self.latest += 1,
            Action::Enable if alive => self.phase = Phase::Enabled,
            Action::Disable if alive => self.phase = Phase::Disabled,
            Action::ScheduleDestruction if alive => self.phase = Phase::DestructionScheduled,
            Action::CancelDestruction if self.phase == Phase::DestructionScheduled => {
                self.phase = Phase::Disabled;
            }
            Action::Describe => {}
            Action::Create
            | Action::Rotate
            | Action::Enable
            | Action::Disable
            | Action::ScheduleDestruction
            | Action::RevokeToken
            | Action::RevokeBinding
            | Action::CancelDestruction => return wrong(),
        }
        ok(self.phase, self.latest)
    }
}
