//! Runs the sink deliveries that this node is responsible for, and commits their positions to the
//! replicated state.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use model::{MoveSinks, Sender, Sink, SinkMove, view};
use model_types::limits::SINKS_MAX;
use model_types::{NodeId, Revision};
use pipeline::Error;

use super::delivery::deliver;
use crate::metrics::{SINK_LAG, SINKS_FAILING};
use crate::peer_protocol::AuditPeerRequest;
use crate::service::{AuditService, commit_deadline, lock};
use crate::workers::{POLL_INTERVAL, WorkerSet};

/// The index of the next audit record that this node will deliver to each sink. The map key is the
/// revision at which the sink was created or repositioned, so repositioning a sink discards its
/// earlier progress.
#[derive(Clone, Default)]
pub(crate) struct SinkPositions(Arc<Mutex<BTreeMap<Revision, u64>>>);

impl SinkPositions {
    fn position(&self, sink: &Sink) -> Option<u64> {
        lock(&self.0).get(&sink.positioned).copied()
    }
}

impl AuditService {
    /// Keeps a delivery task running for each sink that this node serves, until the future is
    /// dropped.
    pub(crate) async fn run_sinks(&self, sink_positions: &SinkPositions) {
        SINKS_FAILING.set(0_u64);
        let mut workers = WorkerSet::new();
        let mut previous = Vec::<Sink>::new();
        loop {
            let sinks = self.read(|view| view::sinks(view)).unwrap_or_default();
            let own = sinks.iter().filter_map(|sink| {
                let position = sink
                    .position_of(self.sender(sink)?)
                    .max(sink_positions.position(sink).unwrap_or(0));
                let sink_positions = sink_positions.clone();
                let positioned = sink.positioned;
                let moved =
                    move |position| lock(&sink_positions.0).extend([(positioned, position)]);
                Some((sink.revision, deliver(self.clone(), sink.clone(), position, moved)))
            });
            workers.reconcile(own.collect()).await;
            lock(&sink_positions.0)
                .retain(|positioned, _| sinks.iter().any(|sink| sink.positioned == *positioned));
            for removed in previous.iter().filter(|old| sinks.iter().all(|sink| sink.id != old.id))
            {
                SINK_LAG.remove(&[&removed.id]);
            }
            for sink in &sinks {
                let size = self.log().map_or(0, |(_, head)| head.tree.size());
                SINK_LAG.of(&[&sink.id]).set(size.saturating_sub(sink.position()));
            }
            previous = sinks;
            pipeline::next_poll(POLL_INTERVAL).await;
        }
    }

    pub(crate) async fn save_positions(&self, sink_positions: &SinkPositions) -> Result<(), Error> {
        let moved = |sink: Sink| {
            let sender = self.sender(&sink)?;
            let position = sink_positions
                .position(&sink)
                .filter(|it| Some(it) > sink.positions.get(&sender))?;
            Some(SinkMove { id: sink.id, positioned: sink.positioned, sender, position })
        };
        let moves: Vec<_> =
            self.read(|view| view::sinks(view))?.into_iter().filter_map(moved).collect();
        match self.local.leader().filter(|_| !moves.is_empty()) {
            None => Ok(()),
            Some(leader) if leader == self.local.node_id() => {
                self.system.commit(MoveSinks(moves), commit_deadline()).await
            }
            Some(leader) => self
                .call_peer(leader, &AuditPeerRequest::Written(moves))
                .await
                .map(drop)
                .ok_or(Error::OutcomeUnknown),
        }
    }

    /// Commits how far the member `from` has written the audit log to each of its file sinks. A
    /// member may report only its own progress.
    pub(crate) async fn save_reported_positions(
        &self,
        from: NodeId,
        mut moves: Vec<SinkMove>,
    ) -> Result<(), Error> {
        let sinks = self.read(|view| view::sinks(view))?;
        moves.retain(|it| {
            it.sender == Sender::Member(from) && sinks.iter().any(|sink| sink.id == it.id)
        });
        if !(1..=SINKS_MAX).contains(&moves.len()) || self.is_rate_limited(from, "positions") {
            return Err(Error::Invalid(
                "a member must only report its own sink positions, at most twice per second".into(),
            ));
        }
        self.system.commit(MoveSinks(moves), commit_deadline()).await
    }

    /// Returns whether this node delivers to the sink as the leader or as an individual member.
    /// Returns `None` if only the leader delivers to this sink and this node is not the leader.
    fn sender(&self, sink: &Sink) -> Option<Sender> {
        Some(sink.destination.sender(self.local.node_id()))
            .filter(|it| *it != Sender::Leader || self.local.is_leader())
    }
}
