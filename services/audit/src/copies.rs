//! Every member keeps all leaves. One that joined by a snapshot, or found damage, fetches what it lacks.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::atomic::Ordering;

use merkle_log::Subtree;
use model::AuditCopies;
use model_types::NodeId;
use pipeline::{ChangeCluster, Error, Invocation};
use raft_store::Stretch;

use crate::ledger::{Ledger, lock};
use crate::metrics::MISSING;
use crate::peer_protocol::{Message, Reply, Report, Reports};

const PART_BYTES: usize = 1 << 20;
const BORROWED_BYTES: usize = 16 << 20;

impl Ledger {
    pub(crate) async fn report(&self) -> Result<Report, Error> {
        let missing = self.with_files(|files| Ok(files.holes(files.kept()))).await?;
        MISSING.set(missing.iter().map(|hole| hole.end - hole.start).sum::<u64>());
        Ok(Report { missing, floor: self.floor(), failures: lock(&self.shared.failures).clone() })
    }

    /// This node has no room for the leaves below.
    pub(crate) fn floor(&self) -> u64 {
        self.shared.floor.load(Ordering::Relaxed).max(self.shared.dropped.load(Ordering::Relaxed))
    }

    pub(crate) async fn holds(&self, leaf: u64) -> Result<bool, Error> {
        self.with_files(move |files| Ok(files.holes(leaf..leaf + 1).is_empty())).await
    }

    pub(crate) async fn reports(&self) -> Result<Reports, Error> {
        let mut all = vec![(self.local.node_id(), Some(self.report().await?))];
        for (node, reply) in self.ask_others(&Message::Report).await? {
            all.push((
                node,
                if let Some(Reply::Report(report)) = reply { Some(report) } else { None },
            ));
        }
        all.sort_by_key(|(node, _)| *node);
        Ok(all)
    }

    /// Asks the members ahead of the callers, who would wait for one that is down.
    pub(crate) async fn gather_reports(&self) -> Result<(), Error> {
        let reports = if self.local.is_leader() { self.reports().await? } else { Vec::new() };
        *lock(&self.shared.reports) = reports;
        Ok(())
    }

    /// `None` unless this node leads, and has asked.
    pub fn copies(&self) -> Option<AuditCopies> {
        let (minimum, reports) = (self.log().ok()?.0.minimum, lock(&self.shared.reports).clone());
        let missing = reports
            .into_iter()
            .filter_map(|(node, report)| Some((node, report?.missing)))
            .collect();
        Some(AuditCopies { minimum, missing }).filter(|copies| !copies.missing.is_empty())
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
        others.sort_by_key(|node| Some(*node) == self.local.leader());
        for Range { start, mut end } in self.report().await?.missing.into_iter().rev() {
            let mut refusals = 0;
            loop {
                let wanted = start
                    .max(self.shared.floor.load(Ordering::Relaxed))
                    .max(self.replica.audit().kept().start)..end;
                if wanted.is_empty() {
                    break;
                }
                if refusals == others.len() {
                    // Nobody has the end of this segment. The one before has a root of its own.
                    (end, refusals, is_left) =
                        (self.replica.audit().segment_of(end - 1).start, 0, true);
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

    /// From another member, the leaves from `first` on that this node has dropped for lack of room. They are
    /// verified from the end of their segment backwards, and not stored.
    pub(crate) async fn borrow(&self, first: u64) -> Result<VecDeque<Stretch>, Error> {
        let level = self.log()?.1.segment_level;
        let segment = Subtree { level, index: first >> level };
        let mut root = self.with_files(move |files| files.hash_of(segment)).await?;
        let (Range { start, mut end }, mut taken, mut bytes) =
            (segment.leaves(), VecDeque::new(), 0);
        'members: for from in self.others()? {
            while let Some(Reply::Leaves(part)) = self.ask(from, &Message::Leaves(first..end)).await
                && !part.is_empty()
            {
                for stretch in part {
                    if !(first..end).contains(&stretch.first)
                        || stretch.end() != end
                        || stretch.before.size() != stretch.first - start
                        || stretch.tree_before(end).root() != root
                    {
                        continue 'members;
                    }
                    (end, root) = (stretch.first, stretch.before.root());
                    bytes += stretch.bundle.len();
                    taken.push_front(stretch);
                    while let Some(newest) = taken.pop_back_if(|_| bytes > BORROWED_BYTES) {
                        bytes -= newest.bundle.len();
                    }
                }
                if end == first {
                    return Ok(taken);
                }
            }
        }
        Err(Error::WrongState(format!("no member that answers has leaf {first}").into()))
    }

    /// The first leaf from this one on that some member may still have.
    pub(crate) async fn end_of_loss(&self, leaf: u64) -> Result<u64, Error> {
        if self.holds(leaf).await? {
            return Ok(leaf);
        }
        let end_of_hole =
            |report: Report| Some(report.missing.iter().find(|hole| hole.contains(&leaf))?.end);
        let ends =
            self.reports().await?.into_iter().map(|(_, report)| report.and_then(end_of_hole));
        Ok(ends.min().flatten().unwrap_or(leaf))
    }

    /// Refuses to let a member go that has leaves which no other one is known to have.
    pub async fn check_spared(
        &self,
        invocation: &mut Invocation,
        node: NodeId,
    ) -> Result<(), Error> {
        if !self.local.is_audited()
            || (node != self.local.node_id() && self.report().await?.missing.is_empty())
        {
            return Ok(());
        }
        self.requests.authorize::<ChangeCluster>(invocation).await?.spend();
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
            Err(Error::WrongState(format!("only node {node} has leaf {leaf} of the audit log: wait until it is copied, or use `force`").into()))
        })
    }
}
