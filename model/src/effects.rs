//! Determines the effects of a change before it is proposed, for the guards that read them.

mod access;
mod keys;
mod recent_use;
mod settings;

use std::collections::BTreeSet;

use model_types::{Effect, Purpose, Scope, Time, ca_key_name};

use crate::{
    CaChange, Change, Key, Principal, ReadSetEntry, Records, Reject, SetCaCertificate,
    StateReadError, view,
};

/// What a change would do to the current state.
#[derive(Clone, Debug, Default)]
pub struct ChangeEffects {
    /// The last use of material that the change would destroy despite `destruction_unused_for`.
    pub recent_use: Option<Time>,
    /// Until when the certificates of a CA key that the change would destroy can be valid.
    pub certificates_valid_until: Option<Time>,
    /// Each effect, with the cluster, namespace or key that it applies to.
    pub effects: BTreeSet<(Scope, Effect)>,
    /// The key that the change creates, which policies cannot find in the state yet.
    pub new_key: Option<Key>,
    /// The key record from which the effects were computed. It must be unchanged at commit.
    pub basis: Option<ReadSetEntry>,
    /// When the changed key would expire, which approvers of a destruction must know.
    pub expires_at: Option<Time>,
    /// Why the change would be rejected now. Its effects at another time are then unknown.
    pub rejection: Option<Reject>,
}

impl Change {
    /// Whether this changes a key whose destruction may need `force`.
    pub fn may_need_force(&self, records: &dyn Records) -> Result<bool, StateReadError> {
        let Self::Key(change) = self else { return Ok(false) };
        let (namespace, name, _) = change.affected_key();
        let Some(key) = view::key(records, namespace, name)? else { return Ok(false) };
        Ok(key.purpose == Purpose::CertificateAuthority
            || recent_use::required_period(records, &key)?.is_some())
    }

    /// Returns the effects that this change would have if `by` made it at `now`. They may leave out
    /// the [effects of its permission](model_types::Right::effects).
    pub fn effects(
        &self,
        records: &dyn Records,
        by: &Principal,
        now: Time,
    ) -> Result<ChangeEffects, StateReadError> {
        let effects = match self {
            Self::Key(change) => return keys::effects(records, change, by, now),
            Self::Access(change) => access::effects(records, change)?,
            Self::Namespace(change) => access::namespace_effects(change),
            Self::Cluster(change) => return settings::effects(records, change, now),
            Self::Ca(CaChange::SetCaCertificate(change)) => certificate_effects(records, change)?,
            // These changes have no effects besides those of their permissions.
            Self::Policy(_)
            | Self::Issuer(_)
            | Self::Approval(_)
            | Self::Sink(_)
            | Self::Witness(_)
            | Self::Backup(_)
            | Self::Ca(_)
            | Self::CaAccess(_)
            | Self::Acme(_)
            | Self::Audit(_)
            | Self::Use(_)
            | Self::Kek(_)
            | Self::Member(_)
            | Self::Join(_)
            | Self::Kit(_)
            | Self::ClusterCa(_)
            | Self::Exposure(_)
            | Self::Succession(_) => BTreeSet::new(),
        };
        Ok(ChangeEffects { effects, ..ChangeEffects::default() })
    }
}

/// The certificate of a newer version of a CA's key makes that version primary.
fn certificate_effects(
    records: &dyn Records,
    change: &SetCaCertificate,
) -> Result<BTreeSet<(Scope, Effect)>, StateReadError> {
    let namespace = &change.ca.namespace;
    let name = ca_key_name(&change.ca.name);
    let key = view::key(records, namespace, &name)?;
    let promotes = key.is_some_and(|key| change.version > key.primary);
    let rotation = (Scope::Key(namespace.clone(), name), Effect::Rotate);
    Ok(promotes.then_some(rotation).into_iter().collect())
}
