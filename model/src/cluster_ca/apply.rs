//! Applies CA rotation: a new CA is announced, starts issuing, and the previous CA is dropped.

use model_types::{Namespace, Span};

use super::change::ClusterCaChange;
use super::state::{ClusterCa, FormerClusterCa, NextClusterCa};
use super::{record_keys as at, view};
use crate::keys::{self, CreateKey};
use crate::machine::records::read;
use crate::machine::{ApplyContext, ApplyError, Receipt, Records, Reject};

/// The longest allowed delay between announcing a new CA and issuing certificates with it.
const ACTIVATION_DELAY_MAX: Span = Span::from_hours(24 * 90);

impl ApplyContext<'_> {
    pub(crate) fn change_cluster_ca(
        &mut self,
        change: &ClusterCaChange,
    ) -> Result<Receipt, ApplyError> {
        match change {
            ClusterCaChange::RotateAuthority(it) => {
                self.rotate_authority(&it.authority, &it.key, it.after)
            }
            ClusterCaChange::AdvanceAuthority(_) => self.advance_authority(),
            ClusterCaChange::DropFormerAuthority(_) => self.drop_former_authority(),
        }
    }

    /// Starts a CA rotation. Only one may run at a time, so clients never need to trust more than
    /// two CAs.
    fn rotate_authority(
        &mut self,
        authority: &ClusterCa,
        key: &CreateKey,
        after: Span,
    ) -> Result<Receipt, ApplyError> {
        self.cluster()?;
        let in_progress = self.draft.get(&at::next_cluster_ca())?.is_some()
            || self.draft.get(&at::former_cluster_ca())?.is_some();
        if in_progress {
            return Err(Reject::WrongState(
                "another rotation of the CA is still in progress".into(),
            )
            .into());
        }
        if after > ACTIVATION_DELAY_MAX {
            return Err(
                Reject::Invalid("the new CA must start issuing within 90 days".into()).into()
            );
        }
        if key.name != authority.key || key.namespace != Namespace::system() {
            return Err(Reject::Invalid("the key does not belong to the new CA".into()).into());
        }
        self.create_key(key)?;
        let next =
            NextClusterCa { authority: authority.clone(), issues_from: self.now.plus(after) };
        self.draft.put(at::next_cluster_ca(), &next);
        Ok(Receipt::Done)
    }

    /// Performs the CA rotation steps that are due: activates the next CA, and drops the previous
    /// one when its trust period ends.
    fn advance_authority(&mut self) -> Result<Receipt, ApplyError> {
        let next = read::<NextClusterCa>(&self.draft, &at::next_cluster_ca())?;
        if let Some(next) = next.filter(|next| next.issues_from <= self.now) {
            let outgoing =
                view::cluster_ca(&self.draft)?.ok_or_else(|| Reject::NotFound("the CA".into()))?;
            let until = self.now.plus(FormerClusterCa::TRUST_PERIOD);
            let former = FormerClusterCa { authority: outgoing, until };
            self.draft.put(at::cluster_ca(), &next.authority);
            self.draft.put(at::former_cluster_ca(), &former);
            self.draft.remove(at::next_cluster_ca());
        }
        let former = read::<FormerClusterCa>(&self.draft, &at::former_cluster_ca())?;
        if former.is_some_and(|former| former.until <= self.now) {
            self.drop_former_authority()?;
        }
        Ok(Receipt::Done)
    }

    /// Stops trusting the previous CA and destroys its key.
    fn drop_former_authority(&mut self) -> Result<Receipt, ApplyError> {
        let former = read::<FormerClusterCa>(&self.draft, &at::former_cluster_ca())?
            .ok_or_else(|| Reject::WrongState("no CA was rotated out".into()))?;
        let key = keys::view::key(&self.draft, &Namespace::system(), &former.authority.key)?;
        if let Some(key) = key {
            self.destroy_key(key.id)?;
        }
        self.draft.remove(at::former_cluster_ca());
        Ok(Receipt::Done)
    }
}
