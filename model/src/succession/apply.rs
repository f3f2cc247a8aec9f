//! Converts a cluster's state into that of its successor after a restore or recovery, and then
//! rotates the keys.

use std::collections::BTreeMap;

use model_types::{Epoch, KeyId, NodeId};

use super::change::SuccessionChange;
use super::evidence::ListOrigin;
use super::inherited::InheritedRecords;
use super::notes::{self, SuccessionNote};
use super::pages::pages;
use super::record_keys as at;
use super::state::{CredentialHandling, Succession, SuccessionError, SuccessionPlan};
use crate::access::{self, BootstrapRecord};
use crate::cluster::{self, Cluster};
use crate::joins;
use crate::kek::{self, EpochState};
use crate::keys::{self, BulkRotationProgress, NextVersion};
use crate::machine::records::read;
use crate::machine::{ApplyContext, ApplyError, Changes, Receipt, Records, Reject, tables};
use crate::members::Member;

/// The writes that create a restored or recovered cluster, and the notes for its operator.
#[derive(Debug)]
pub struct Successor {
    /// The writes to apply to the [`InheritedRecords`].
    pub changes: Changes,
    pub notes: Vec<SuccessionNote>,
}

/// Computes the writes that turn an old cluster's state into that of the new cluster created by a
/// restore or recovery. The keys, the operators and the lineage id (which marks the two clusters as
/// related) are kept; all members are replaced by one new member.
///
/// # Errors
///
/// Fails without changing anything if `plan` does not match the old state, or that state cannot be
/// read.
pub fn create_successor(
    records: &dyn Records,
    plan: &SuccessionPlan,
) -> Result<Successor, SuccessionError> {
    let records = &InheritedRecords::new(records, plan);
    let cluster = cluster::view::cluster(records)?.ok_or(SuccessionError::Uninitialised)?;
    let actual = plan.member.node;
    if actual != cluster.next_node {
        return Err(SuccessionError::UnexpectedNodeId {
            expected: cluster.next_node,
            found: actual,
        });
    }
    if plan.cluster == cluster.id {
        return Err(SuccessionError::SameCluster);
    }
    if plan.revision.0 <= plan.index {
        return Err(SuccessionError::RevisionTooLow { last: plan.index, found: plan.revision });
    }
    let now = cluster::view::now(records)?.max(plan.at);
    let mut context = ApplyContext::new(records, plan.revision, now);
    let mut notes = context.create_successor(records, cluster, plan)?;
    context.continue_history()?;
    let changes = context.draft.into_changes();
    notes.extend(notes::dropped(&changes));
    Ok(Successor { changes, notes })
}

impl From<ApplyError> for SuccessionError {
    fn from(error: ApplyError) -> Self {
        match error {
            ApplyError::Rejected(reject) => reject.into(),
            ApplyError::Unreadable(broken) => broken.into(),
        }
    }
}

impl ApplyContext<'_> {
    pub(crate) fn change_succession(
        &mut self,
        change: &SuccessionChange,
    ) -> Result<Receipt, ApplyError> {
        match change {
            SuccessionChange::RotateSucceeded(it) => {
                self.rotate_inherited_keys(it.upto, it.passed, &it.items)
            }
        }
    }

    fn create_successor(
        &mut self,
        records: &dyn Records,
        cluster: Cluster,
        plan: &SuccessionPlan,
    ) -> Result<Vec<SuccessionNote>, SuccessionError> {
        self.draft.put(crate::at::clock(), &self.now);
        let format = cluster.format.max(plan.format).max(plan.credentials.required_format());
        self.switch_format(format)?;
        self.inherit_revoked_secrets(plan)?;
        self.replace_members(records, plan)?;
        // The HSMs of the old cluster count as lost, even if its other credentials are kept.
        self.drop_access_keys()?;
        let notes = self.apply_list(records, &cluster, plan)?;
        for kit in crate::view::kits_lost_in_succession(records, &plan.member)? {
            // The tombstone list may have dropped it already.
            if crate::view::kit(&self.draft, kit.id)?.is_some() {
                self.drop_kit(kit.id)?;
            }
        }
        self.replace_credentials(records, &plan.credentials)?;
        self.withdraw_revocation_lists()?;
        self.release_inherited_versions()?;
        self.begin_erasure_hold()?;
        // The new cluster starts its own chain, and must not be able to extend the old one's.
        self.drop_table(records, tables::INCREMENT_SECRET)?;
        self.drop_table(records, tables::BACKUP_PROGRESS)?;
        for table in tables::BACKUP_DESTINATION..=tables::BACKUP_REQUEST {
            self.drop_table(records, table)?;
        }
        self.continue_audit_log(plan)?;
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
            rotation: BulkRotationProgress {
                keys: count(records, tables::KEY_NAME)?,
                ..BulkRotationProgress::default()
            },
        };
        self.draft.put(at::succession(self.revision), &succession);
        let next = Cluster {
            id: plan.cluster,
            format,
            next_node: NodeId(plan.member.node.0.saturating_add(1)),
            revision: self.revision,
            ..cluster
        };
        self.draft.put(crate::at::cluster(), &next);
        Ok(notes)
    }

    /// Repeats the revocations in the plan's tombstone list.
    fn apply_list(
        &mut self,
        records: &dyn Records,
        cluster: &Cluster,
        plan: &SuccessionPlan,
    ) -> Result<Vec<SuccessionNote>, ApplyError> {
        let Some(tombstones) = &plan.tombstones else { return Ok(Vec::new()) };
        let successions = super::view::successions(records)?;
        let origin = ListOrigin::of(tombstones, cluster.id, plan.index, &successions);
        let mut notes =
            Vec::from_iter((origin != ListOrigin::Later).then_some(SuccessionNote::ListNotNewer));
        let is_access_newer = match (origin, &tombstones.access) {
            (_, None) | (ListOrigin::Earlier, _) => false,
            (ListOrigin::Later, Some(_)) => true,
            (ListOrigin::Ancestor(_) | ListOrigin::Other, Some(access)) => {
                access.at > cluster::view::now(records)?
            }
        };
        // An ancestor cannot know what was revoked in the clusters that followed it.
        let succeeded = origin.succession_point();
        if !is_access_newer || succeeded.is_some() {
            notes.push(SuccessionNote::AccessNotCovered);
        }
        // Keys come first, so that the profiles and grants of a destroyed key need no notes.
        notes.extend(self.apply_tombstones(records, tombstones, origin)?);
        let Some(access) = &tombstones.access else { return Ok(notes) };
        if !self.supports_lifecycle()? {
            return Ok(notes);
        }
        // The state has every revocation of an earlier list of its own cluster.
        if origin != ListOrigin::Earlier {
            self.repeat_listed_revocations(access)?;
        }
        if is_access_newer {
            notes.extend(self.revoke_unlisted(access, succeeded, plan.parse_forbids)?);
        }
        match &access.restrictions {
            Some(restrictions) => {
                notes.extend(self.repeat_restrictions(restrictions, plan.parse_forbids)?);
            }
            None => notes.extend(is_access_newer.then_some(SuccessionNote::RestrictionsNotCovered)),
        }
        if let Some(rules) = access.rules.as_ref().filter(|_| is_access_newer) {
            notes.extend(self.compare_rules(rules)?);
        }
        Ok(notes)
    }

    /// Stores the revoked bootstrap secrets, of which some are known only from the old members'
    /// records or from the tombstone list.
    fn inherit_revoked_secrets(&mut self, plan: &SuccessionPlan) -> Result<(), ApplyError> {
        let access = plan.tombstones.as_ref().and_then(|list| list.access.as_ref());
        let restrictions = access.and_then(|access| access.restrictions.as_ref());
        let mut keys = joins::secrets::revoked_bootstrap_keys(&self.draft)?;
        keys.extend(restrictions.into_iter().flat_map(|listed| &listed.revoked_bootstrap_keys));
        if self.has_format_8()? {
            self.revoke_secrets(&keys);
        }
        Ok(())
    }

    fn replace_members(
        &mut self,
        records: &dyn Records,
        plan: &SuccessionPlan,
    ) -> Result<(), ApplyError> {
        let SuccessionPlan { member, kept_join_token: kept_token_id, .. } = plan;
        let admission = match kept_token_id {
            Some(id) => {
                joins::view::join_token(records, *id)?.zip(joins::view::grant(records, *id)?)
            }
            None => None,
        };
        for table in [
            tables::MEMBER,
            tables::JOIN,
            tables::JOIN_TOKEN,
            tables::ENROLMENT,
            tables::GRANT,
            tables::STANDBY_PROGRESS,
            tables::PREFERRED_ZONE,
        ] {
            self.drop_table(records, table)?;
        }
        if let Some((token, grant)) = admission
            && !self.is_grant_revoked(&grant)?
        {
            self.draft.put(crate::at::join_token(token.id), &token);
            self.draft.put(crate::at::grant(token.id), &grant);
        }
        let member = Member { joined_at: self.now, ..member.clone() };
        self.draft.put(crate::at::member(member.node), &member);
        Ok(())
    }

    fn replace_credentials(
        &mut self,
        records: &dyn Records,
        credentials: &CredentialHandling,
    ) -> Result<(), ApplyError> {
        let bootstrap = match credentials {
            CredentialHandling::Kept => return Ok(()),
            CredentialHandling::Dropped { bootstrap } => {
                self.drop_requests(records)?;
                self.drop_credentials()?;
                self.drop_table(records, tables::TOKEN_USE)?;
                self.drop_acme_bindings()?;
                bootstrap
            }
            CredentialHandling::Suspended { bootstrap } => {
                self.drop_requests(records)?;
                self.suspend_credentials()?;
                self.suspend_acme_accounts()?;
                bootstrap
            }
        };
        self.put_token(bootstrap);
        self.migrate_legacy_token(bootstrap)?;
        self.requeue_expiries(records)?;
        if access::view::bootstrap_record(records)?.is_some() {
            let bootstrap_record = BootstrapRecord { first_token: bootstrap.id, used: false };
            self.draft.put(crate::at::bootstrap_record(), &bootstrap_record);
        }
        Ok(())
    }

    /// Forgets the old cluster's requests, of which [`InheritedRecords`] omits the large tables.
    fn drop_requests(&mut self, records: &dyn Records) -> Result<(), ApplyError> {
        for table in [
            tables::IDEMPOTENCY_COUNT,
            // The backup may be older than the execution of a request. Approval rules stay.
            tables::APPROVAL,
            tables::APPROVAL_PART,
            tables::CURRENT_APPROVAL,
        ] {
            self.drop_table(records, table)?;
        }
        Ok(())
    }

    /// During a restore or recovery, records the new cluster's first member as the only holder of
    /// every KEK still in use. A new KEK that was still being distributed is abandoned.
    fn hand_over_epochs(
        &mut self,
        node: NodeId,
        active: Epoch,
        shares: &BTreeMap<Epoch, Vec<u8>>,
    ) -> Result<(), SuccessionError> {
        for mut epoch in kek::view::epochs(&self.draft)? {
            let version_count = kek::view::count_under_epoch(&self.draft, epoch.epoch)?;
            epoch.shares.clear();
            epoch.acknowledged.clear();
            epoch.forgotten.clear();
            // After a restore or recovery, the node that generated this KEK is no longer a member.
            // Name the new cluster's first member as its creator instead.
            epoch.made_by = node;
            if epoch.epoch == active || version_count > 0 {
                let share = shares.get(&epoch.epoch);
                let share = share.ok_or(SuccessionError::MissingShare(epoch.epoch))?;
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

    fn drop_table(&mut self, records: &dyn Records, table: u8) -> Result<(), ApplyError> {
        for page in pages(records, vec![table]) {
            for (record, _) in page? {
                self.draft.remove(record);
            }
        }
        Ok(())
    }

    /// Rotates a batch of keys after a restore or recovery. Keys that were rotated in the meantime
    /// are skipped.
    fn rotate_inherited_keys(
        &mut self,
        upto: Option<KeyId>,
        passed: u64,
        items: &[NextVersion],
    ) -> Result<Receipt, ApplyError> {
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
            let message = format!(
                "KEK epoch {active} was in HSMs of the old cluster: the KEK must be rotated first"
            );
            return Err(Reject::WrongState(message).into());
        }
        self.rotate_batch(active, items)?;
        let since = succession.at;
        self.record_skipped_rotations(&succession.rotation, (upto, passed), |context, key| {
            let primary = keys::view::version(&context.draft, key.id, key.primary)?;
            Ok(primary.is_some_and(|primary| primary.created_at <= since))
        })?;
        succession.rotation.advance(upto, passed, self.now);
        self.draft.put(record, &succession);
        Ok(Receipt::Done)
    }
}

fn count(records: &dyn Records, table: u8) -> Result<u64, ApplyError> {
    let mut actual = 0;
    for page in pages(records, vec![table]) {
        actual += page?.len() as u64;
    }
    Ok(actual)
}
