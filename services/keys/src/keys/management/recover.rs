//! Returns destroyed or damaged versions to a key, from material that the operators have signed.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures_util::future::try_join_all;
use model::{Key, KeyVersion, Records, RecoverKey, RecoveredMaterial, Reject, view};
use model_types::limits::{KEY_BACKUP_MAX, KEY_BACKUP_VERSIONS_MAX};
use model_types::{KeyName, Purpose, Version};
use pipeline::{
    AuthorizationContext, ChangeKeys, ChangeResponse, Error, OperatorConsent, ReadResponse,
    RequestContext, active_epoch,
};
use trust::{KeyRecoveryRequest, SafeguardOverride, SettingsStatement, TrustRoot};
use values::{KeyRecovery, LostVersion};
use wrapping::KeyBinding;

use super::change::target;
use crate::keys::{KeyDetails, KeyService, check, load_key};

/// How many versions the HSM examines at a time.
const CONCURRENT_CALLS: usize = 16;

impl KeyService {
    /// Lists the versions that can be recovered. It unwraps the others to find the damaged ones.
    pub async fn show_recovery(
        &self,
        request: &mut RequestContext,
        name: &KeyName,
        only: Option<Version>,
    ) -> Result<ReadResponse<KeyRecovery>, Error> {
        let read = |authz: &AuthorizationContext<'_>| {
            let key = load_key(authz, name)?;
            let mut versions = view::versions(authz, key.id, None, usize::MAX)?;
            versions.retain(|stored| only.is_none_or(|only| only == stored.version));
            Ok((key, versions))
        };
        let ReadResponse { value: (key, versions), index } =
            self.requests.read::<ChangeKeys, _>(request, read).await?;
        let damaged = self.find_damaged(&key, &versions).await?;
        let recipient = self.lineage_key(request.deadline).await?.recipient()?.public();
        let value = self.local.read(|view| describe(view, &key, &versions, &damaged, recipient))?;
        Ok(ReadResponse { value, index })
    }

    /// Verifies the operators' signatures, and returns the material in their statement to the key.
    pub async fn recover(
        &self,
        request: &mut RequestContext,
        name: &KeyName,
        consent: &OperatorConsent,
        operators: Arc<TrustRoot>,
    ) -> Result<ChangeResponse<KeyDetails>, Error> {
        let read = |authz: &AuthorizationContext<'_>| {
            let cluster = view::cluster(authz)?.ok_or(Reject::Uninitialised)?;
            let by = authz.caller().principal.clone();
            Ok((load_key(authz, name)?, active_epoch(authz)?, cluster.id, authz.now(), by))
        };
        let (permit, (key, epoch, cluster, now, by)) =
            self.requests.decide_change::<ChangeKeys, _>(request, read).await?;
        let signed = signed_request(consent, &key);
        let allowed = [SafeguardOverride::RecoverKey(signed.clone())];
        request.progress.signers =
            OperatorConsent::check(Some(consent), &allowed, &operators, cluster, now)?;
        check::length("statement", signed.sealed.len(), KEY_BACKUP_MAX)?;
        let recipient = self.lineage_key(request.deadline).await?.recipient()?;
        let (saved, secrets) = wrapping::open_saved_key(&recipient, &signed.sealed)
            .filter(|(saved, _)| saved.id == key.id && saved.version_numbers() == signed.versions)
            .filter(|(saved, _)| saved.versions.len() <= KEY_BACKUP_VERSIONS_MAX as usize)
            .ok_or(Error::Invalid("the material is not for this key and cluster".into()))?;
        let mut versions =
            self.local.read(|view| view::versions(view, key.id, None, usize::MAX))?;
        versions.retain(|stored| signed.versions.contains(&stored.version));
        let damaged = self.find_damaged(&key, &versions).await?;
        let mut change = RecoverKey {
            target: target(request, name),
            number: signed.number,
            saved,
            material: Vec::new(),
        };
        for (version, secret) in signed.versions.iter().zip(secrets) {
            let binding = KeyBinding::for_version(self.local.lineage(), &key, *version);
            let wrapped = self.unwrapper.wrap_saved(&epoch, &binding, secret).await?;
            let replaces_damaged = damaged.contains(version);
            change.material.push(RecoveredMaterial { wrapped, replaces_damaged });
        }
        // Even a rejected command stays in the logs of members that have confirmed a purge. It must
        // still be proposed, because it may be the retry of one that succeeded.
        if self.local.read(|view| change.would_fail(view, &by))? {
            change.material.iter_mut().for_each(|material| material.wrapped.blob.clear());
        }
        match self.requests.propose(request, permit, change).await? {
            Ok(response) => self.changed_key(response),
            Err(reject) => Err(request.handle_rejection(reject)),
        }
    }

    async fn find_damaged(
        &self,
        key: &Key,
        versions: &[KeyVersion],
    ) -> Result<BTreeSet<Version>, Error> {
        self.unwrapper.check()?;
        let check = async |stored: &KeyVersion| {
            let Some(wrapped) = &stored.wrapped else { return Ok(None) };
            let epoch = self.local.read(|view| view::epoch(view, wrapped.epoch))?;
            let kek = epoch.ok_or_else(|| Error::Internal("a KEK epoch is missing".into()))?.kek;
            let binding = KeyBinding::for_version(self.local.lineage(), key, stored.version);
            let is_damaged =
                wrapping::is_damaged(self.unwrapper.slot(), kek, &binding, wrapped).await?;
            Ok::<_, Error>(is_damaged.then_some(stored.version))
        };
        let mut damaged = BTreeSet::new();
        for batch in versions.chunks(CONCURRENT_CALLS) {
            let mut calls = Vec::new();
            for stored in batch {
                calls.push(check(stored));
            }
            damaged.extend(try_join_all(calls).await?.into_iter().flatten());
        }
        Ok(damaged)
    }
}

/// Returns what the operators must have signed to recover `key`. Only the key comes from the cluster,
/// so a statement about anything else fails the comparison with this.
fn signed_request(consent: &OperatorConsent, key: &Key) -> KeyRecoveryRequest {
    let statement = trust::decode::<SettingsStatement>(&consent.statement);
    let first = statement.ok().and_then(|statement| statement.allows.into_iter().next());
    match first {
        Some(SafeguardOverride::RecoverKey(signed)) => KeyRecoveryRequest { key: key.id, ..signed },
        _ => KeyRecoveryRequest {
            key: key.id,
            name: String::new(),
            number: 0,
            versions: Vec::new(),
            sealed: Vec::new(),
        },
    }
}

fn describe(
    records: &dyn Records,
    key: &Key,
    versions: &[KeyVersion],
    damaged: &BTreeSet<Version>,
    recipient: [u8; 32],
) -> Result<KeyRecovery, Error> {
    let cluster = view::cluster(records)?.ok_or(Reject::Uninitialised)?;
    let predecessors = view::successions(records)?.into_iter().rev().map(|earlier| earlier.from);
    let history = view::transitions(records, key)?;
    let lost = |stored: &KeyVersion| {
        let damaged = damaged.contains(&stored.version);
        (damaged || stored.has_lost_material()).then_some(LostVersion {
            version: stored.version.0,
            created_at: values::Time(stored.created_at.0),
            damaged,
            erased_at: stored.erased_at(&history).filter(|_| !damaged).map(|at| values::Time(at.0)),
        })
    };
    let recoveries = view::key_recoveries(records, key.id)?.len();
    let keks = view::epochs(records)?.into_iter().map(|epoch| crypto::sha256(&epoch.canary));
    Ok(KeyRecovery {
        key_id: key.id.to_string(),
        name: format!("{}/{}", key.namespace, key.name),
        lineage_id: cluster.lineage.to_string(),
        cluster_ids: [cluster.id]
            .into_iter()
            .chain(predecessors)
            .map(|id| id.to_string())
            .collect(),
        number: u32::try_from(recoveries + 1).unwrap_or(u32::MAX),
        recipient: values::Bytes64(recipient.to_vec()),
        versions: versions.iter().filter_map(lost).collect(),
        keks: keks.map(|hash| values::Bytes64(hash.to_vec())).collect(),
        needs_revocations: key.purpose == Purpose::CertificateAuthority
            && key.state.destroyed_at().is_some()
            && !view::has_kept_revocations(records, key.id)?,
    })
}
