//! Who should lead: a node whose slot can serve, if there is one.
//!
//! A node whose slot is sick, or lacks a KEK, or whose disk is nearly full, or which is cordoned or told
//! to end does not campaign; if it leads it hands over. When nobody able leads for a while it leads as
//! *caretaker*: reads, revocations and membership go on, uses answer that no HSM can serve. That ends
//! by itself, as soon as somebody is able again.

use std::time::Duration;

use tokio::time::Instant;
use wrapping::Unwrapper;

use crate::condition::Condition;
use crate::handles::Handles;
use crate::leadership::Leadership;
use crate::metrics::CARETAKER;

const LOOK: Duration = Duration::from_millis(100);
/// A new epoch takes a moment to reach the slot; that is no reason to move the leadership.
const GRACE: Duration = Duration::from_millis(500);
/// Between two attempts to hand over.
const AGAIN: Duration = Duration::from_secs(1);
/// Between two attempts to hand over to somebody who did not say how they are.
const GUESS_AGAIN: Duration = Duration::from_secs(10);

/// Keeps this node from leading while it is not fit to.
#[derive(Debug)]
pub(crate) struct Fitness {
    handles: Handles,
    unwrapper: Unwrapper,
    condition: Condition,
    leadership: Leadership,
    /// A node without a usable slot leads only when nobody led for this long.
    caretaker_after: Duration,
}

/// How it stands with this node and with the leadership.
#[derive(Clone, Copy, Debug)]
struct Vitals {
    /// For how long this node has not been able to lead as it should.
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

fn decide(vitals: &Vitals) -> Decision {
    let Some(unfit_for) = vitals.unfit_for else {
        return Decision { may_campaign: true, hand_over: false };
    };
    let abandoned = vitals.leaderless_for.is_some_and(|span| span >= vitals.caretaker_after);
    Decision { may_campaign: abandoned, hand_over: vitals.leads && unfit_for >= GRACE }
}

/// What the loop remembers from one look to the next.
#[derive(Default)]
struct Remembered {
    unfit_since: Option<Instant>,
    leaderless_since: Option<Instant>,
    may_campaign: Option<bool>,
    caretaker: bool,
    /// Nobody took the leadership over.
    stuck: bool,
    tried: Option<Instant>,
    guessed: Option<Instant>,
}

impl Fitness {
    pub(crate) fn new(
        handles: Handles,
        unwrapper: Unwrapper,
        condition: Condition,
        leadership: Leadership,
        caretaker_after: Duration,
    ) -> Self {
        Self { handles, unwrapper, condition, leadership, caretaker_after }
    }

    pub(crate) async fn keep(self) {
        let mut health = self.unwrapper.slot().health();
        let mut remembered = Remembered::default();
        loop {
            self.handles.system.learn_recent_uses().await;
            self.look(&mut remembered).await;
            tokio::select! {
                () = tokio::time::sleep(LOOK) => {}
                Ok(()) = health.changed() => {}
            }
        }
    }

    async fn look(&self, remembered: &mut Remembered) {
        let now = Instant::now();
        let (fit, leader) = (self.condition.is_fit(), self.handles.local.leader());
        let leads = leader == Some(self.handles.local.node_id());
        let since = |before: Option<Instant>, over: bool| (!over).then(|| before.unwrap_or(now));
        remembered.unfit_since = since(remembered.unfit_since, fit);
        remembered.leaderless_since = since(remembered.leaderless_since, leader.is_some());
        let decision = decide(&Vitals {
            unfit_for: remembered.unfit_since.map(|since| now - since),
            leads,
            leaderless_for: remembered.leaderless_since.map(|since| now - since),
            caretaker_after: self.caretaker_after,
        });
        if remembered.may_campaign != Some(decision.may_campaign) {
            self.handles.replica.may_campaign(decision.may_campaign);
            tracing::info!(may_campaign = decision.may_campaign, fit, "who may lead");
            remembered.may_campaign = Some(decision.may_campaign);
        }
        if decision.hand_over && remembered.tried.is_none_or(|at| now - at >= AGAIN) {
            remembered.tried = Some(now);
            self.hand_over(remembered).await;
        }
        let caretaker = leads && !self.unwrapper.can_unwrap();
        CARETAKER.set(caretaker);
        match (remembered.caretaker, caretaker) {
            (false, true) => tracing::warn!(
                "this node leads as caretaker: reads, revocations and membership go on, uses of keys \
                 are refused until a slot can serve"
            ),
            (true, false) => tracing::info!(leads, "this node is caretaker no more"),
            (true, true) | (false, false) => {}
        }
        remembered.caretaker = caretaker;
    }

    async fn hand_over(&self, remembered: &mut Remembered) {
        let stuck = self.leadership.hand_over().await.is_none();
        if stuck && !remembered.stuck {
            tracing::warn!("this node should not lead, and no other voter takes it over");
        }
        remembered.stuck = stuck;
        let rested = remembered.guessed.is_none_or(|at| at.elapsed() >= GUESS_AGAIN);
        if stuck && !self.unwrapper.is_healthy() && rested {
            remembered.guessed = Some(Instant::now());
            self.leadership.hand_over_unasked().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_leads() {
        let ms = |millis: u64| Some(Duration::from_millis(millis));
        for (story, unfit_for, leads, leaderless_for, may_campaign, hand_over) in [
            ("fit", None, false, None, true, false),
            ("fit and leading", None, true, None, true, false),
            ("fit and leaderless", None, false, ms(9_000), true, false),
            ("just unfit, leading", ms(100), true, None, false, false),
            ("unfit, leading", ms(600), true, None, false, true),
            ("unfit, another leads", ms(600), false, None, false, false),
            ("unfit, nobody leads yet", ms(600), false, ms(1_400), false, false),
            ("unfit, nobody leads for long", ms(600), false, ms(1_500), true, false),
        ] {
            let caretaker_after = Duration::from_millis(1_500);
            let vitals = Vitals { unfit_for, leads, leaderless_for, caretaker_after };
            assert_eq!(decide(&vitals), Decision { may_campaign, hand_over }, "{story}");
        }
    }
}
