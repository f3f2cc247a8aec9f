//! Tracks whether this node was asked to drain, and whether it has permission to stop.

use std::sync::Mutex;
use std::time::Duration;

use model_types::{NodeId, Time};
use tokio::time::Instant;

use crate::lock::lock;
use crate::protocol::{Intent, Leave, Waits};

/// A drain request expires unless it is repeated within this time.
const TOLD: Duration = Duration::from_secs(15);

#[derive(Debug)]
pub(crate) struct Notice {
    /// Identifies this run of the process, so that other members can detect a restart.
    run: u64,
    own: Mutex<Own>,
}

#[derive(Debug, Default)]
struct Own {
    told_at: Option<Instant>,
    let_go: bool,
    /// The node that most recently polled this node's drain status.
    asker: Option<NodeId>,
    waits: Option<Waits>,
}

impl Notice {
    pub(crate) fn new(started: Time) -> Self {
        Self { run: started.0, own: Mutex::default() }
    }

    /// Returns whether this node has an unexpired drain request.
    pub(crate) fn is_told(&self) -> bool {
        lock(&self.own).is_told()
    }

    /// Records a new drain request or renews the current one.
    pub(crate) fn tell(&self) {
        let mut own = lock(&self.own);
        if !own.is_told() {
            *own = Own { asker: own.asker, ..Own::default() };
            tracing::info!("drain requested: this node now reports that it is not ready");
        }
        own.told_at = Some(Instant::now());
    }

    pub(crate) fn is_let_go(&self) -> bool {
        let own = lock(&self.own);
        own.is_told() && own.let_go
    }

    pub(crate) fn asked_by(&self, node: NodeId) {
        lock(&self.own).asker = Some(node);
    }

    /// Accepts permission to stop from `node`, unless another node, such as a new leader, has
    /// polled the drain status since.
    pub(crate) fn go_by_word_of(&self, node: NodeId) -> bool {
        let mut own = lock(&self.own);
        own.let_go |= own.asker == Some(node);
        if own.let_go {
            own.waits = None;
        }
        own.let_go
    }

    pub(crate) fn wait(&self, waits: Waits) {
        let mut own = lock(&self.own);
        if own.waits.as_ref() != Some(&waits) {
            let why = waits.why.as_deref().unwrap_or_default();
            tracing::warn!(why, "drain requested, but this node cannot stop safely yet");
            own.waits = Some(waits);
        }
    }

    /// Builds the drain status that this node reports to other members.
    pub(crate) fn said(&self, draining: bool) -> Leave {
        let own = lock(&self.own);
        let intent = if draining || own.is_told() && own.let_go {
            Intent::Goes
        } else if own.is_told() {
            Intent::Told
        } else {
            Intent::Stays
        };
        let waits = own.waits.clone().filter(|_| intent == Intent::Told);
        Leave { run: self.run, intent, waits }
    }
}

impl Own {
    fn is_told(&self) -> bool {
        self.told_at.is_some_and(|at| at.elapsed() < TOLD)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_takes_the_word_of_who_asked_it_last() {
        let notice = Notice::new(Time(1));
        notice.tell();
        notice.asked_by(NodeId(1));
        notice.asked_by(NodeId(2));
        assert!(!notice.go_by_word_of(NodeId(1)), "another leads since");
        assert!(!notice.is_let_go());
        assert!(notice.go_by_word_of(NodeId(2)));
        assert!(notice.is_let_go());
    }

    #[tokio::test(start_paused = true)]
    async fn who_is_not_told_again_is_an_ordinary_node_again() {
        let notice = Notice::new(Time(1));
        notice.asked_by(NodeId(1));
        notice.tell();
        assert!(notice.go_by_word_of(NodeId(1)));
        let almost = TOLD.checked_sub(Duration::from_millis(1)).expect("it is longer");
        tokio::time::advance(almost).await;
        assert!(notice.is_let_go());
        tokio::time::advance(Duration::from_millis(1)).await;
        assert!(!notice.is_let_go() && !notice.is_told());
        notice.tell();
        assert!(!notice.is_let_go(), "it is asked anew");
    }
}
