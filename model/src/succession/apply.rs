//! Converts a cluster's state into that of its successor after a restore or recovery, and then
//! rotates the keys.

use std::collections::BTreeMap;

use model_types::{Epoch, KeyId, NodeId};

use super::change::SuccessionChange;
use super::pages::pages;
use super::record_keys as at;
use super::state::{Callers, NoSuccession, Plan, SUCCESSION_FORMAT, Succession};
use crate::access::{self, Founding};
use crate::cluster::{self, Cluster};
use crate::joins;
use crate::kek::{self, EpochState};
use crate::keys::{self, NextVersion, Progress};
use crate::machine::records::read;
use crate::machine::{Applying, Changes, Receipt, Records, Reject, Stop, tables};
use crate::members::Member;

/// Computes the changes that turn a cluster's records into those of its successor. The lineage,
/// operators and keys stay; all members are replaced by one new member.
///
/// # Errors
///
/// Fails without changing anything if the plan does not match the records, or they cannot be read.
pub fn succeed(records: &impl Records, plan: &Plan) -> Result<Changes, NoSuccession> {
    let cluster = cluster::view::cluster(records)?.ok_or(NoSuccession::Uninitialised)?;
    let found = plan.member.node;
    if found != cluster.next_node {
        return Err(NoSuccession::OtherNode { expected: cluster.next_node, found });
    }
    if plan.cluster == cluster.id {
        return Err(NoSuccession::SameCluster);
    }
    if plan.revision.0 <= plan.index {
        return Err(NoSuccession::GoesBack { last: plan.index, found: plan.revision });
    }
    let now = cluster::view::now(records)?.max(plan.at);
    let mut applying = Applying::new(records, plan.revision, now);
    applying.succeed(records, cluster, plan)?;
    Ok(applying.draft.into_changes())
}

impl From<Stop> for NoSuccession {
    fn from(stop: Stop) -> Self {
        match stop {
            Stop::Rejected(reject) => reject.into(),
            Stop::Broken(broken) => broken.into(),
        }
    }
}

impl<R: Records> Applying<'_, R> {
    pub(crate) fn change_succession(&mut self, change: &SuccessionChange) -> Result<Receipt, Stop> {
        match change {
            SuccessionChange::RotateSucceeded(it) => {
                self.rotate_succeeded(it.upto, it.passed, &it.items)
            }
        }
    }

    fn succeed(&mut self, records: &R, cluster: Cluster, plan: &Plan) -> Result<(), NoSuccession> {
        self.draft.put(crate::at::clock(), &self.now);
        self.replace_members(records, plan)?;
        self.replace_callers(records, &plan.callers)?;
        if let Some(tombstones) = &plan.tombstones {
            self.bury(records, tombstones, plan)?;
        }
        self.succeed_audit(plan)?;
        self.hand_over_epochs(plan.member.node, cluster.active_epoch, &plan.shares)?;
        let succession = Succession {
            cause: plan.cause,
            from: cluster.id,
            term: plan.term,
            index: plan.index,
            at: self.now,
            reason: plan.reason.clone(),
            node: plan.member.node,
            latest_epoch: cluster.latest_epoch,
            rotation: Progress { keys: count(records, tables::KEY_NAME)?, ..Progress::default() },
        };
        self.draft.put(at::succession(self.revision), &succession);
        let next = Cluster {
            id: plan.cluster,
            format: cluster.format.max(SUCCESSION_FORMAT),
            next_node: NodeId(plan.member.node.0.saturating_add(1)),
            revision: self.revision,
            ..cluster
        };
        self.draft.put(crate::at::cluster(), &next);
        Ok(())
    }

    fn replace_members(&mut self, records: &R, plan: &Plan) -> Result<(), Stop> {
        let Plan { member, admits, .. } = plan;
        let admission = match admits {
            Some(id) => {
                joins::view::join_token(records, *id)?.zip(joins::view::grant(records, *id)?)
            }
            None => None,
        };
        for table in
            [tables::MEMBER, tables::JOIN, tables::JOIN_TOKEN, tables::ENROLMENT, tables::GRANT]
        {
            self.drop_table(records, table)?;
        }
        if let Some((token, grant)) = admission {
            self.draft.put(crate::at::join_token(token.id), &token);
            self.draft.put(crate::at::grant(token.id), &grant);
        }
        let member = Member { joined_at: self.now, ..member.clone() };
        self.draft.put(crate::at::member(member.node), &member);
        Ok(())
    }

    fn replace_callers(&mut self, records: &R, callers: &Callers) -> Result<(), Stop> {
        let Callers::Dropped { bootstrap } = callers else { return Ok(()) };
        self.drop_credentials()?;
        let memory = [tables::DONE, tables::ANSWERED, tables::EXPIRY, tables::ANSWERED_COUNT];
        for table in
            [tables::TOKEN, tables::TOKEN_DIGEST, tables::TOKEN_USE].into_iter().chain(memory)
        {
            self.drop_table(records, table)?;
        }
        self.put_token(bootstrap);
        self.adopt(bootstrap)?;
        self.lapse_again(records)?;
        if access::view::founding(records)?.is_some() {
            let founding = Founding { first_token: bootstrap.id, used: false };
            self.draft.put(crate::at::founding(), &founding);
        }
        Ok(())
    }

    /// Makes the new member the only holder of every KEK still in use, and abandons any unfinished
    /// KEK distribution.
    fn hand_over_epochs(
        &mut self,
        node: NodeId,
        active: Epoch,
        shares: &BTreeMap<Epoch, Vec<u8>>,
    ) -> Result<(), NoSuccession> {
        for mut epoch in kek::view::epochs(&self.draft)? {
            let under = kek::view::count_under(&self.draft, epoch.epoch)?;
            epoch.shares.clear();
            epoch.acknowledged.clear();
            epoch.forgotten.clear();
            // The node that generated this KEK is no longer a member, so attribute the KEK to the
            // new member.
            epoch.made_by = node;
            if epoch.epoch == active || under > 0 {
                let share = shares.get(&epoch.epoch);
                let share = share.ok_or(NoSuccession::MissingShare(epoch.epoch))?;
                epoch.shares.insert(node, share.clone());
                epoch.acknowledged.insert(node);
            } else if epoch.state == EpochState::Distributing {
                epoch.state = EpochState::Abandoned;
                self.drop_escrow(epoch.epoch)?;
            }
            self.draft.put(crate::at::epoch(epoch.epoch), &epoch);
        }
        Ok(())
    }

    fn drop_table(&mut self, records: &R, table: u8) -> Result<(), Stop> {
        for page in pages(records, vec![table]) {
            for (record, _) in page? {
                self.draft.remove(record);
            }
        }
        Ok(())
    }

    /// Rotates a batch of keys after a restore or recovery. Keys that were rotated in the meantime
    /// are skipped.
    fn rotate_succeeded(
        &mut self,
        upto: Option<KeyId>,
        passed: u64,
        items: &[NextVersion],
    ) -> Result<Receipt, Stop> {
        let last = self.draft.scan(&[tables::SUCCESSION], None, usize::MAX)?.pop();
        let (record, _) = last.ok_or_else(|| {
            Reject::WrongState("this cluster was not restored or recovered".into())
        })?;
        let succession = read::<Succession>(&self.draft, &record)?;
        let mut succession = succession
            .filter(|succession| succession.rotation.finished_at.is_none())
            .ok_or_else(|| Reject::WrongState("every key was rotated already".into()))?;
        let active = self.cluster()?.active_epoch;
        if active <= succession.latest_epoch {
            let why = format!(
                "KEK epoch {active} was in HSMs of the old cluster: the KEK must be rotated first"
            );
            return Err(Reject::WrongState(why).into());
        }
        self.take_next_versions(active, items)?;
        let since = succession.at;
        self.note_left_out(&succession.rotation, (upto, passed), |applying, key| {
            let primary = keys::view::version(&applying.draft, key.id, key.primary)?;
            Ok(primary.is_some_and(|primary| primary.created_at <= since))
        })?;
        succession.rotation.advance(upto, passed, self.now);
        self.draft.put(record, &succession);
        Ok(Receipt::Done)
    }
}

fn count(records: &impl Records, table: u8) -> Result<u64, Stop> {
    let mut found = 0;
    for page in pages(records, vec![table]) {
        found += page?.len() as u64;
    }
    Ok(found)
}
