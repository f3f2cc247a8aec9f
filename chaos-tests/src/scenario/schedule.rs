//! Turns a scenario and a seed into a fault schedule.

use std::time::Duration;

use super::fault::Fault;
use super::{Nemesis, Scenario};
use crate::random::Random;

/// The least time between two faults of one nemesis. It keeps a schedule finite even if all its
/// gaps and durations are zero.
pub const GAP_MIN: Duration = Duration::from_millis(200);

/// A fault with all its random choices made.
#[derive(Clone, Debug)]
pub struct ScheduledFault {
    pub fault: Fault,
    /// The time from the start of the workload.
    pub start: Duration,
    /// The time from the end of the nemesis's previous fault.
    pub gap: Duration,
    pub duration: Duration,
    /// The seed for choices that depend on the cluster, such as which follower to kill.
    pub seed: u64,
}

/// Returns the faults of each nemesis, in the order in which they run.
pub fn schedule(scenario: &Scenario, seed: u64) -> Vec<Vec<ScheduledFault>> {
    let mut seeds = Random::new(seed);
    let schedule = |nemesis| schedule_nemesis(nemesis, scenario.duration(), seeds.next_u64());
    scenario.nemeses.iter().map(schedule).collect()
}

fn schedule_nemesis(nemesis: &Nemesis, limit: Option<Duration>, seed: u64) -> Vec<ScheduledFault> {
    let mut random = Random::new(seed);
    let mut scheduled = Vec::new();
    let mut end = Duration::ZERO;
    loop {
        let mut faults = nemesis.faults.clone();
        if nemesis.shuffle {
            random.shuffle(&mut faults);
        }
        for fault in faults {
            let gap = nemesis.gap.pick(&mut random).max(GAP_MIN);
            let start = end + gap;
            let duration = fault.duration.pick(&mut random);
            end = start + duration;
            if limit.is_some_and(|limit| start >= limit) {
                return scheduled;
            }
            scheduled.push(ScheduledFault { fault, start, gap, duration, seed: random.next_u64() });
        }
        if nemesis.once || limit.is_none() {
            return scheduled;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn the_seed_fixes_the_schedule() {
        let scenario = Scenario::load("quick").unwrap();
        let text = |seed| format!("{:?}", schedule(&scenario, seed));
        assert_eq!(text(7), text(7));
        assert_ne!(text(7), text(8));
    }

    #[test]
    fn the_profiles_schedule_all_their_faults_with_any_seed() {
        for name in ["quick", "soak"] {
            let scenario = Scenario::load(name).unwrap();
            for seed in 0..20 {
                for (nemesis, faults) in scenario.nemeses.iter().zip(schedule(&scenario, seed)) {
                    let key = |fault: &Fault| format!("{:?}", (fault.kind, &fault.target));
                    let listed: BTreeSet<_> = nemesis.faults.iter().map(key).collect();
                    let scheduled = faults.iter().map(|it| key(&it.fault)).collect();
                    assert_eq!(listed, scheduled, "{name}, seed {seed}");
                    assert!(faults.is_sorted_by(|a, b| a.start + a.duration < b.start));
                    assert!(faults.iter().all(|it| Some(it.start) < scenario.duration()));
                }
            }
        }
    }
}
