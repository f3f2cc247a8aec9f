//! Keeps leadership on a healthy node whenever there is one.
//!
//! A node is unfit if its HSM is unhealthy or lacks a KEK, its disk is nearly full, its state
//! has diverged, or it is cordoned or draining.
//! An unfit node does not campaign, and hands over leadership if it has it.
//! If no leader emerges for a while, it campaigns anyway. A leader without a usable HSM is a
//! *caretaker*: it serves reads, revocations and membership changes, but rejects cryptographic
//! operations until a fit node is available.

use std::time::Duration;

use tokio::time::Instant;
use wrapping::Unwrapper;

use crate::handles::Handles;
use crate::leadership::Leadership;
use crate::metrics::CARETAKER;
use crate::status::condition::NodeCondition;

const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How long a leader may be unfit before it hands over. Importing a new KEK takes a moment, which
/// should not cause a leader change.
const UNFIT_GRACE_PERIOD: Duration = Duration::from_millis(500);
/// The delay between attempts to transfer leadership.
const HAND_OVER_INTERVAL: Duration = Duration::from_secs(1);
/// The delay between attempts to transfer leadership to a voter whose status is unknown.
const BLIND_HAND_OVER_INTERVAL: Duration = Duration::from_secs(10);

/// Prevents this node from leading while it is unhealthy, cordoned or draining.
#[derive(Debug)]
pub(crate) struct FitnessMonitor {
    handles: Handles,
    unwrapper: Unwrapper,
    condition: NodeCondition,
    leadership: Leadership,
    /// An unhealthy node campaigns only after the cluster has had no leader for this long.
    caretaker_after: Duration,
}

/// The inputs for deciding whether this node may campaign or should hand over leadership.
#[derive(Clone, Copy, Debug)]
struct FitnessInputs {
    /// How long this node has been unfit to lead, or `None` if it is fit.
    unfit_for: Option<Duration>,
    leads: bool,
    leaderless_for: Option<Duration>,
    caretaker_after: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq)]
struct Decision {
    may_campaign: bool,
    hand_over: bool,
}

fn decide(inputs: &FitnessInputs) -> Decision {
    let Some(unfit_for) = inputs.unfit_for else {
        return Decision { may_campaign: true, hand_over: false };
    };
    let abandoned = inputs.leaderless_for.is_some_and(|span| span >= inputs.caretaker_after);
    Decision { may_campaign: abandoned, hand_over: inputs.leads && unfit_for >= UNFIT_GRACE_PERIOD }
}

/// The state that the monitoring loop carries between checks.
#[derive(Default)]
struct MonitorState {
    unfit_since: Option<Instant>,
    leaderless_since: Option<Instant>,
    may_campaign: Option<bool>,
    caretaker: bool,
    /// Whether the last attempt to transfer leadership failed.
    stuck: bool,
    last_attempt: Option<Instant>,
    last_blind_attempt: Option<Instant>,
}

impl FitnessMonitor {
    pub(crate) fn new(
        handles: Handles,
        unwrapper: Unwrapper,
        condition: NodeCondition,
        leadership: Leadership,
        caretaker_after: Duration,
    ) -> Self {
        Self { handles, unwrapper, condition, leadership, caretaker_after }
    }

    pub(crate) async fn run(self) {
        let mut health = self.unwrapper.slot().health();
        let mut leader = self.handles.local.watch_leader();
        let mut state = MonitorState::default();
        loop {
            self.handles.system.load_recent_operations().await;
            self.check(&mut state).await;
            tokio::select! {
                () = pipeline::next_poll(POLL_INTERVAL) => {}
                Ok(()) = health.changed() => {}
                Ok(()) = leader.changed(), if self.handles.replica.is_diverged() => {}
            }
        }
    }

    async fn check(&self, state: &mut MonitorState) {
        let now = Instant::now();
        let fit = self.condition.is_fit_to_lead();
        let leader = self.handles.local.leader();
        let leads = leader == Some(self.handles.local.node_id());
        let since = |before: Option<Instant>, over: bool| (!over).then(|| before.unwrap_or(now));
        state.unfit_since = since(state.unfit_since, fit);
        state.leaderless_since = since(state.leaderless_since, leader.is_some());
        let decision = decide(&FitnessInputs {
            unfit_for: state.unfit_since.map(|since| now - since),
            leads,
            leaderless_for: state.leaderless_since.map(|since| now - since),
            caretaker_after: self.caretaker_after,
        });
        if state.may_campaign != Some(decision.may_campaign) {
            self.handles.replica.set_may_campaign(decision.may_campaign);
            tracing::info!(
                may_campaign = decision.may_campaign,
                fit,
                "this node's eligibility for leadership changed"
            );
            state.may_campaign = Some(decision.may_campaign);
        }
        if leads && self.handles.replica.is_diverged() {
            tracing::warn!(
                "this node's state has diverged, so it leads only until another voter can"
            );
            self.leadership.hand_over_at_once().await;
        } else if decision.hand_over
            && state.last_attempt.is_none_or(|at| now - at >= HAND_OVER_INTERVAL)
        {
            state.last_attempt = Some(now);
            self.hand_over(state).await;
        }
        let caretaker = leads && !self.unwrapper.can_unwrap();
        CARETAKER.set(caretaker);
        match (state.caretaker, caretaker) {
            (false, true) => tracing::warn!(
                "this node leads as caretaker: reads, revocations and membership changes still \
                 work, but cryptographic operations are rejected until an HSM slot is usable"
            ),
            (true, false) => tracing::info!(leads, "this node is no longer a caretaker"),
            (true, true) | (false, false) => {}
        }
        state.caretaker = caretaker;
    }

    async fn hand_over(&self, state: &mut MonitorState) {
        let stuck = self.leadership.hand_over().await.is_none();
        if stuck && !state.stuck {
            tracing::warn!("this node should not lead, but no other voter can take over");
        }
        state.stuck = stuck;
        let may_retry =
            state.last_blind_attempt.is_none_or(|at| at.elapsed() >= BLIND_HAND_OVER_INTERVAL);
        if stuck && !self.unwrapper.is_healthy() && may_retry {
            state.last_blind_attempt = Some(Instant::now());
            self.leadership.hand_over_without_status().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unfit_node_campaigns_only_as_a_last_resort() {
        let ms = |millis: u64| Some(Duration::from_millis(millis));
        for (case, unfit_for, leads, leaderless_for, may_campaign, hand_over) in [
            ("fit", None, false, None, true, false),
            ("fit and leading", None, true, None, true, false),
            ("fit and leaderless", None, false, ms(9_000), true, false),
            ("just unfit, leading", ms(100), true, None, false, false),
            ("unfit, leading", ms(600), true, None, false, true),
            ("unfit, another leads", ms(600), false, None, false, false),
            ("unfit, briefly leaderless", ms(600), false, ms(1_400), false, false),
            ("unfit, leaderless for long", ms(600), false, ms(1_500), true, false),
        ] {
            let caretaker_after = Duration::from_millis(1_500);
            let inputs = FitnessInputs { unfit_for, leads, leaderless_for, caretaker_after };
            assert_eq!(decide(&inputs), Decision { may_campaign, hand_over }, "{case}");
        }
    }
}
