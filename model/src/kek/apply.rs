//! Applies the steps of a KEK rotation. A new KEK is proposed with a wrapped copy for every member,
//! acknowledged by the members, and activated. Keys are then re-wrapped under it, and the old KEK
//! is retired.

use std::collections::{BTreeMap, BTreeSet};

use model_types::{Epoch, KitId, NodeId};

use super::change::{KekChange, NewEpoch, ProposeTwiceEscrowedEpoch, RewrappedVersion};
use super::count::EpochIndexUpdate;
use super::record_keys as at;
use super::state::{EpochState, KekEpoch, WrapCounts};
use crate::cluster::{Cluster, FORMAT_7, KEK_POLICY_FORMAT};
use crate::keys::KeyVersion;
use crate::machine::records::read;
use crate::machine::{ApplyContext, ApplyError, Receipt, Records, Reject};
use crate::members::{Member, MembershipState};

/// The maximum size of a wrapped KEK: a ciphertext for the largest supported RSA key (8192 bits),
/// plus a header.
const SHARE_BYTES_MAX: usize = 1_100;

impl ApplyContext<'_> {
    pub(crate) fn change_kek(&mut self, change: &KekChange) -> Result<Receipt, ApplyError> {
        match change {
            KekChange::ProposeEpoch(new) => self.propose_escrowed_epoch(&new.0, &BTreeMap::new()),
            KekChange::ProposeEscrowedEpoch(it) => {
                self.propose_escrowed_epoch(&it.epoch, &it.escrow)
            }
            KekChange::ProposeTwiceEscrowedEpoch(new) => self.propose_twice_escrowed_epoch(new),
            KekChange::AcknowledgeEpoch(it) => self.acknowledge_epoch(it.epoch, it.node),
            KekChange::Rewrap(it) => self.rewrap(it.from, &it.items),
            KekChange::RetireEpoch(it) => self.retire_epoch(it.epoch),
            KekChange::ForgetEpoch(it) => self.forget_epoch(it.epoch, it.node),
        }
    }

    fn propose_epoch(&mut self, new: &NewEpoch) -> Result<Receipt, ApplyError> {
        let mut cluster = self.cluster()?;
        let expected = Epoch(cluster.latest_epoch.0.saturating_add(1));
        if new.epoch != expected {
            let actual = new.epoch;
            return Err(
                Reject::WrongState(format!("expected epoch {expected}, got {actual}")).into()
            );
        }
        if cluster.format >= FORMAT_7 {
            self.check_no_removed_recipient(new)?;
        }
        if let Some(mut earlier) = read::<KekEpoch>(&self.draft, &at::epoch(cluster.latest_epoch))?
            && earlier.state == EpochState::Distributing
        {
            earlier.state = EpochState::Abandoned;
            self.draft.put(at::epoch(earlier.epoch), &earlier);
            self.drop_escrow(earlier.epoch)?;
        }
        let epoch = self.put_epoch(new, EpochState::Distributing, BTreeSet::new());
        cluster.latest_epoch = new.epoch;
        cluster.revision = self.revision;
        self.draft.put(crate::at::cluster(), &cluster);
        Ok(Receipt::Epoch(Box::new(epoch.without_shares())))
    }

    /// A member can be removed while the leader's HSM generates a KEK. If that member's HSM was
    /// reported lost, the keys under this KEK would be exposed without being recorded as such.
    fn check_no_removed_recipient(&self, new: &NewEpoch) -> Result<(), ApplyError> {
        for Member { node, standing, .. } in crate::view::members(&self.draft)? {
            if standing == MembershipState::Removed && new.shares.contains_key(&node) {
                let message =
                    format!("node {node} was removed while the KEK was generated: rotate it again");
                return Err(Reject::WrongState(message).into());
            }
        }
        Ok(())
    }

    fn propose_escrowed_epoch(
        &mut self,
        new: &NewEpoch,
        escrow: &BTreeMap<KitId, Vec<u8>>,
    ) -> Result<Receipt, ApplyError> {
        if escrow.is_empty() {
            self.check_may_omit_escrow()?;
        }
        for (kit, share) in escrow {
            if self.draft.get(&crate::at::kit(*kit))?.is_none() {
                return Err(Reject::NotFound(format!("the kit {kit}")).into());
            }
            check_share_size(share)?;
        }
        let receipt = self.propose_epoch(new)?;
        for (kit, share) in escrow {
            self.draft.put(crate::at::escrow(new.epoch, *kit), share);
        }
        Ok(receipt)
    }

    fn propose_twice_escrowed_epoch(
        &mut self,
        ProposeTwiceEscrowedEpoch { epoch, escrow }: &ProposeTwiceEscrowedEpoch,
    ) -> Result<Receipt, ApplyError> {
        escrow.values().try_for_each(|(_, second)| check_share_size(second))?;
        let first = escrow.iter().map(|(kit, (first, _))| (*kit, first.clone())).collect();
        let receipt = self.propose_escrowed_epoch(epoch, &first)?;
        for (kit, (_, second)) in escrow {
            self.draft.put(crate::at::second_escrow(epoch.epoch, *kit), second);
        }
        Ok(receipt)
    }

    pub(crate) fn put_epoch(
        &mut self,
        new: &NewEpoch,
        state: EpochState,
        acknowledged: BTreeSet<NodeId>,
    ) -> KekEpoch {
        let epoch = KekEpoch {
            epoch: new.epoch,
            kek: new.kek,
            state,
            shares: new.shares.clone(),
            canary: new.canary.clone(),
            acknowledged,
            forgotten: BTreeSet::new(),
            made_by: new.made_by,
            made_at: self.now,
        };
        self.draft.put(at::epoch(new.epoch), &epoch);
        epoch
    }

    /// Records that a member's HSM holds the epoch's KEK. The epoch becomes active once a majority
    /// of the recorded voters hold it.
    ///
    /// Raft may not have promoted all of those yet, so a Raft quorum can lack a holder. It can still
    /// import the KEK, because every voter with an HSM has a share until the epoch is retired.
    fn acknowledge_epoch(&mut self, epoch: Epoch, node: NodeId) -> Result<Receipt, ApplyError> {
        let mut stored = self.epoch(epoch)?;
        let has_no_hsm =
            crate::view::member(&self.draft, node)?.is_some_and(|member| !member.role.holds_keks());
        if has_no_hsm || !stored.shares.contains_key(&node) {
            return Err(
                Reject::WrongState(format!("node {node} has no share of this KEK epoch")).into()
            );
        }
        match stored.state {
            EpochState::Distributing | EpochState::Active | EpochState::Draining => {}
            EpochState::Retired | EpochState::Abandoned => {
                return Err(
                    Reject::WrongState(format!("epoch {epoch} is retired or abandoned")).into()
                );
            }
        }
        stored.acknowledged.insert(node);
        if stored.state == EpochState::Distributing {
            let voters = self.voters()?;
            let holding = voters.iter().filter(|node| stored.acknowledged.contains(node)).count();
            if holding > voters.len() / 2 {
                let mut cluster = self.cluster()?;
                let mut outgoing = self.epoch(cluster.active_epoch)?;
                outgoing.state = EpochState::Draining;
                self.draft.put(at::epoch(outgoing.epoch), &outgoing);
                stored.state = EpochState::Active;
                cluster.active_epoch = epoch;
                cluster.revision = self.revision;
                self.draft.put(crate::at::cluster(), &cluster);
            }
        }
        self.draft.put(at::epoch(epoch), &stored);
        Ok(Receipt::Epoch(Box::new(stored.without_shares())))
    }

    /// Stores key versions that were re-wrapped under the active KEK, skipping any that are no
    /// longer wrapped under the old KEK epoch `from`. The keys' revisions and lifecycle states do
    /// not change.
    fn rewrap(&mut self, from: Epoch, items: &[RewrappedVersion]) -> Result<Receipt, ApplyError> {
        let Cluster { active_epoch: active, format, .. } = self.cluster()?;
        if from == active && format >= KEK_POLICY_FORMAT {
            return Err(Reject::WrongState(format!("epoch {active} is the active one")).into());
        }
        let exposures = crate::exposures::view::exposures(&self.draft)?;
        let mut moved = 0;
        for RewrappedVersion { key, version, wrapped } in items {
            if wrapped.epoch != active {
                return Err(Reject::StaleEpoch { active }.into());
            }
            let record = crate::at::version(*key, *version);
            let Some(mut stored) = read::<KeyVersion>(&self.draft, &record)? else { continue };
            let Some(outgoing) = &mut stored.wrapped else {
                self.record_late_copy(*key)?;
                continue;
            };
            if outgoing.epoch != from {
                continue;
            }
            outgoing.clone_from(wrapped);
            self.draft.put(record, &stored);
            self.update_epoch_index(from, *key, *version, EpochIndexUpdate::Remove)?;
            self.update_epoch_index(active, *key, *version, EpochIndexUpdate::Add)?;
            self.mark_exposed(&exposures, (from, active), *key, *version)?;
            moved += 1;
        }
        let wraps = u64::from(moved);
        self.count_wraps(active, WrapCounts { all: wraps, moved: wraps })?;
        Ok(Receipt::Rewrapped(moved))
    }

    fn retire_epoch(&mut self, epoch: Epoch) -> Result<Receipt, ApplyError> {
        let mut stored = self.epoch(epoch)?;
        if stored.state == EpochState::Retired {
            return Ok(Receipt::Epoch(Box::new(stored.without_shares())));
        }
        let left = read::<u64>(&self.draft, &at::under_count(epoch))?.unwrap_or(0);
        if stored.state != EpochState::Draining || left > 0 {
            return Err(
                Reject::WrongState(format!("{left} versions are under epoch {epoch}")).into()
            );
        }
        stored.state = EpochState::Retired;
        stored.shares.clear();
        self.draft.put(at::epoch(epoch), &stored);
        if self.cluster()?.format >= KEK_POLICY_FORMAT {
            self.draft.remove(at::wraps(epoch));
            self.draft.put(at::retired(epoch), &self.revision);
        }
        self.drop_escrow(epoch)?;
        Ok(Receipt::Epoch(Box::new(stored.without_shares())))
    }

    fn forget_epoch(&mut self, epoch: Epoch, node: NodeId) -> Result<Receipt, ApplyError> {
        let mut stored = self.epoch(epoch)?;
        match stored.state {
            EpochState::Retired | EpochState::Abandoned => {
                stored.forgotten.insert(node);
                self.draft.put(at::epoch(epoch), &stored);
                Ok(Receipt::Epoch(Box::new(stored.without_shares())))
            }
            EpochState::Distributing | EpochState::Active | EpochState::Draining => {
                Err(Reject::WrongState(format!("epoch {epoch} is in use")).into())
            }
        }
    }

    fn epoch(&self, epoch: Epoch) -> Result<KekEpoch, ApplyError> {
        Ok(read(&self.draft, &at::epoch(epoch))?
            .ok_or_else(|| Reject::NotFound(format!("epoch {epoch}")))?)
    }
}

fn check_share_size(share: &[u8]) -> Result<(), Reject> {
    let actual = share.len();
    if actual > SHARE_BYTES_MAX {
        return Err(Reject::Invalid(format!(
            "a recovery kit's KEK share has {actual} bytes, but must have at most {SHARE_BYTES_MAX}"
        )));
    }
    Ok(())
}
