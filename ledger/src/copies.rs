//! Every member keeps all leaves. One that joined by a snapshot, or found damage, fetches what it lacks.

use std::ops::Range;
use std::sync::atomic::Ordering;

use decision::{ChangeCluster, Error, Invocation};
use terms::NodeId;

use crate::ledger::Ledger;
use crate::messages::{Message, Reply, Report};
use crate::metrics::MISSING;

const PART_BYTES: usize = 1 << 20;

impl Ledger {
    pub(crate) async fn report(&self) -> Result<Report, Error> {
        let missing = self.with_files(|files| Ok(files.holes(files.kept()))).await?;
        MISSING.set(missing.iter().map(|hole| hole.end - hole.start).sum::<u64>());
        let dropped = self.shared.dropped.load(Ordering::Relaxed);
        Ok(Report { missing, floor: self.shared.floor.load(Ordering::Relaxed).max(dropped) })
    }

    /// Of all members; `None` for one that does not answer.
    pub(crate) async fn reports(&self) -> Result<Vec<(NodeId, Option<Report>)>, Error> {
        let mut all = vec![(self.lane.node_id(), Some(self.report().await?))];
        for (node, reply) in self.ask_others(&Message::Report).await? {
            all.push((
                node,
                if let Some(Reply::Report(report)) = reply { Some(report) } else { None },
            ));
        }
        all.sort_by_key(|(node, _)| *node);
        Ok(all)
    }

    /// The last of these leaves, as far back as this node has them without a gap.
    pub(crate) async fn part(&self, range: Range<u64>) -> Result<Reply, Error> {
        self.with_files(move |files| {
            let mut bytes = 0;
            let held = files.stretches(range).rev().map_while(Result::ok).take_while(|stretch| {
                bytes += stretch.bundle.len();
                bytes <= PART_BYTES
            });
            Ok(Reply::Leaves(held.collect()))
        })
        .await
    }

    /// Fills holes, the newest first. Returns whether any was left.
    pub(crate) async fn back_fill(&self) -> Result<bool, Error> {
        let (mut others, mut is_left) = (self.others()?, false);
        // The leader has enough to do.
        others.sort_by_key(|node| Some(*node) == self.lane.leader());
        for Range { start, mut end } in self.report().await?.missing.into_iter().rev() {
            let mut refusals = 0;
            loop {
                let wanted = start
                    .max(self.shared.floor.load(Ordering::Relaxed))
                    .max(self.lane.replica().audit().kept().start)
                    ..end;
                if wanted.is_empty() {
                    break;
                }
                if refusals == others.len() {
                    // Nobody has the end of this segment. The one before has a root of its own.
                    (end, refusals, is_left) =
                        (self.lane.replica().audit().segment_of(end - 1).start, 0, true);
                } else if let Some(first) = self.fetch(others[0], wanted).await {
                    (end, refusals) = (first, 0);
                } else {
                    others.rotate_left(1);
                    refusals += 1;
                }
            }
        }
        Ok(is_left)
    }

    /// Returns the first leaf that was taken.
    async fn fetch(&self, from: NodeId, wanted: Range<u64>) -> Option<u64> {
        let Reply::Leaves(part) = self.ask(from, &Message::Leaves(wanted.clone())).await? else {
            return None;
        };
        let first = part
            .iter()
            .try_fold(wanted.end, |end, stretch| (stretch.end() == end).then_some(stretch.first));
        let first = first.filter(|first| wanted.contains(first))?;
        let kept = self.with_files(move |files| files.fill(&part)).await;
        kept.inspect_err(
            |why| tracing::error!(%from, %why, "leaves of the audit log are not taken"),
        )
        .ok()
        .map(|()| first)
    }

    /// Refuses to let a member go that has leaves which no other one is known to have.
    pub async fn check_spared(&self, invocation: &Invocation, node: NodeId) -> Result<(), Error> {
        if !self.lane.is_audited()
            || (node != self.lane.node_id() && self.report().await?.missing.is_empty())
        {
            return Ok(());
        }
        self.lane.admit::<ChangeCluster>(invocation).await?.spend();
        let reports = self.reports().await?;
        let lacks =
            |report: &Report, leaf: u64| report.missing.iter().any(|hole| hole.contains(&leaf));
        let known = || reports.iter().filter_map(|(id, report)| Some((*id, report.as_ref()?)));
        let mut edges =
            known().flat_map(|(_, report)| &report.missing).flat_map(|hole| [hole.start, hole.end]);
        let is_alone = |leaf: &u64| {
            known().filter(|(_, report)| !lacks(report, *leaf)).map(|(id, _)| id).eq([node])
        };
        edges.find(is_alone).map_or(Ok(()), |leaf| {
            Err(Error::WrongState(format!("only node {node} has leaf {leaf} of the audit log: wait until it is copied, or use `force`")))
        })
    }
}
