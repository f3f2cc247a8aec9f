//! The backup of one key, with all its versions and counts, and its way back.
//!
//! ```text
//! "SRKEY" | 1 | 1 | a ciphertext under the key of the lineage
//! "SRKEY" | 1 | 2 | HPKE to the backup recipient of another lineage
//! ```
//!
//! Inside is [`Contents`] as the state encodes records, then the material of the versions.

use std::sync::Arc;

use crypto::key::Key as Material;
use crypto::{Header, SecretBytes, Suite};
use model::{KekEpoch, Key, KeyVersion, RestoreKey, Usage, view};
use model_types::limits::{KEY_BACKUP_MAX, KEY_BACKUP_VERSIONS_MAX, REASON_MAX};
use model_types::text::is_plain_line;
use model_types::{KeyName, Label, Operation, Right, Scope, Version};
use pipeline::{
    Asking, ChangeKeys, Changed, Context, Error, ExportKeys, Held, Invocation, Permit, ReadKeys,
    Seen, Sight, TRIES, active_epoch,
};
use serde::{Deserialize, Serialize};
use wrapping::{Bound, internal};
use zeroize::Zeroizing;

use super::change::again;
use super::export::{Way, check_export};
use super::find::{Usable, version_of};
use super::lineage::LineageKey;
use super::unwrapped::Uses;
use super::{Keys, SeenKey, check, named};

const OF_LINEAGE: &[u8; 7] = b"SRKEY\x01\x01";
const FOR_RECIPIENT: &[u8; 7] = b"SRKEY\x01\x02";

#[derive(Deserialize, Serialize)]
struct Contents {
    key: Key,
    usage: Usage,
    /// Without wrapped bytes, and with the length of the material of each: 0 for none.
    versions: Vec<(KeyVersion, Usage, usize)>,
}

impl Keys {
    pub async fn back_up(
        &self,
        invocation: &Invocation,
        name: &KeyName,
        recipient: Option<&[u8]>,
    ) -> Result<Vec<u8>, Error> {
        let look = |sight: &Sight<'_>| {
            let key = named(sight, name)?;
            if recipient.is_some() {
                check_export(&key, Way::Sealed)?;
            }
            if !key.state.word().allows(Operation::Maintain) {
                return Err(Error::of_key_state(key.state));
            }
            let latest = key.latest().0;
            if latest > KEY_BACKUP_VERSIONS_MAX {
                let why = format!(
                    "the key has {latest} versions, a backup holds {KEY_BACKUP_VERSIONS_MAX}"
                );
                return Err(Error::Invalid(why));
            }
            let whole = Arc::new(key.clone());
            let versions = (1..=latest).map(Version).map(|version| {
                sight.permit_use(Right::BackUpKey, &whole, version, &[])?;
                version_of(sight, &key, version)
            });
            Ok((versions.collect::<Result<Vec<_>, _>>()?, key))
        };
        let compute = |permit: Permit<ExportKeys>, (versions, key): (Vec<KeyVersion>, Key)| async move {
            let plain = self.contents(self.uses(permit, invocation), key, versions).await?;
            let (head, body) = match recipient {
                Some(recipient) => {
                    let sealed = crypto::seal::seal(recipient, FOR_RECIPIENT, &plain);
                    (
                        FOR_RECIPIENT,
                        sealed.map_err(|_| {
                            Error::Invalid("`recipient` is no valid public key".into())
                        })?,
                    )
                }
                None => {
                    let key = self.lineage_key(invocation.deadline).await?.backup_key()?;
                    let header =
                        Header { suite: Suite::XAes256Gcm, key: self.lane.lineage().0, version: 1 };
                    (
                        OF_LINEAGE,
                        crypto::encrypt(header, &key, OF_LINEAGE, &plain).map_err(internal)?,
                    )
                }
            };
            let (backup, mut held) = ([&head[..], &body].concat(), Held::for_items(1));
            check::length("backup", backup.len(), KEY_BACKUP_MAX)?;
            held.push(Ok(backup), None, None, 0);
            Ok(held)
        };
        let asking = Asking::default();
        self.lane.release(invocation, asking, look, compute).await?.remove(0)
    }

    async fn contents(
        &self,
        mut uses: Uses<'_>,
        key: Key,
        held: Vec<KeyVersion>,
    ) -> Result<Zeroizing<Vec<u8>>, Error> {
        let (shared, replica) = (Arc::new(key.clone()), self.lane.replica());
        let (mut versions, mut materials) = (Vec::new(), Vec::new());
        for mut held in held {
            let (version, mut length) = (held.version, 0);
            if let Some(wrapped) = held.wrapped.take() {
                let usable =
                    Usable { key: Arc::clone(&shared), version, wrapped, is_compromised: false };
                length = materials.push_mut(uses.uncached(&usable).await?).len();
            }
            versions.push((held, replica.read(|view| view::usage(view, key.id, version))?, length));
        }
        let usage = replica.read(|view| view::key_usage(view, key.id))?;
        let head = trust::encode(&Contents { key, usage, versions });
        // Reserved in full: a buffer that grows would leave copies behind.
        let length = head.len() + materials.iter().map(SecretBytes::len).sum::<usize>();
        let mut plain = Zeroizing::new(Vec::with_capacity(length));
        plain.extend(head);
        for material in materials {
            material.expose(|bytes| plain.extend_from_slice(bytes));
        }
        Ok(plain)
    }

    /// The public key with which other lineages make backups for this one.
    pub async fn backup_recipient(&self, invocation: &Invocation) -> Result<Seen<Vec<u8>>, Error> {
        let Seen { index, .. } = self.lane.look::<ReadKeys, _>(invocation, |_| Ok(())).await?;
        let value = self.lineage_key(invocation.deadline).await?.recipient()?.public().to_vec();
        Ok(Seen { value, index })
    }

    pub async fn restore(
        &self,
        invocation: &Invocation,
        backup: &[u8],
        name: Option<&KeyName>,
    ) -> Result<Changed<SeenKey>, Error> {
        check::length("backup", backup.len(), KEY_BACKUP_MAX)?;
        let mut last = Error::OutcomeUnknown;
        for _ in 0..TRIES {
            let (_, epoch) =
                self.lane.facts::<ChangeKeys, _>(invocation, |sight| active_epoch(sight)).await?;
            let lineage = self.lineage_key(invocation.deadline).await?;
            let mut change = self.opened(&lineage, backup, &epoch.value).await?;
            change.key.namespace = invocation.namespace.clone();
            if let Some(name) = name {
                change.key.name = name.clone();
            }
            let look = |sight: &Sight<'_>| permit_restored(sight, &change.key);
            let (permit, _) = self.lane.facts::<ChangeKeys, _>(invocation, look).await?;
            match self.lane.propose(invocation, permit, change).await? {
                Ok(done) => return self.changed_key(done),
                Err(reject) => last = again(invocation, reject, &mut None)?,
            }
        }
        Err(last)
    }

    /// With every version wrapped for this cluster.
    async fn opened(
        &self,
        lineage: &LineageKey,
        backup: &[u8],
        epoch: &KekEpoch,
    ) -> Result<RestoreKey, Error> {
        let (plain, is_of_lineage) = match backup.split_first_chunk() {
            Some((OF_LINEAGE, body)) => {
                (crypto::decrypt(&lineage.backup_key()?, OF_LINEAGE, body), true)
            }
            Some((FOR_RECIPIENT, body)) => (lineage.recipient()?.open(FOR_RECIPIENT, body), false),
            Some(_) | None => return Err(Error::Cryptographic),
        };
        let read = plain.ok().and_then(|plain| plain.expose(parse));
        let (Contents { key, usage, versions: all }, materials) =
            read.ok_or(Error::Cryptographic)?;
        self.check_draft(key.algorithm)?;
        self.lane.replica().read(|view| {
            check::rotation(view, key.rotation.map(|it| it.period), &model::LifePatch::default())
        })?;
        let mut versions = Vec::with_capacity(all.len());
        for ((mut held, usage, _), material) in all.into_iter().zip(materials) {
            held.wrapped = None;
            if let Some(material) = material {
                if let Some(imported) = &mut held.imported {
                    imported.fingerprint = lineage.fingerprint(key.id, &material)?;
                }
                let bound = Bound::of(self.lane.lineage(), &key, held.version);
                held.wrapped = Some(self.unwrapper.wrap(epoch, &bound, material).await?);
            }
            versions.push((held, usage));
        }
        Ok(RestoreKey { key, usage, versions, is_of_lineage })
    }
}

/// Anybody can seal to a recipient, so nothing in it is believed that a caller could not have asked for.
fn parse(plain: &[u8]) -> Option<(Contents, Vec<Option<Material>>)> {
    let (contents, mut rest): (Contents, _) = trust::decode_first(plain).ok()?;
    let Contents { key, versions, .. } = &contents;
    let phases = versions.iter().map(|(held, ..)| &held.phase).chain([&key.life.phase]);
    let reasons: Vec<_> = phases.filter_map(|phase| Some(&phase.compromise()?.reason)).collect();
    let is_label = |(name, value): (&Label, &Label)| {
        Label::name(name.as_str()).is_ok() && Label::value(value.as_str()).is_ok()
    };
    let is_sound = versions.len() <= KEY_BACKUP_VERSIONS_MAX as usize
        && KeyName::new(key.name.as_str()).is_ok()
        && check::description(&key.description).is_ok()
        && check::purpose(key.algorithm, key.purpose).is_ok()
        && key.labels.iter().all(is_label)
        && key.protect_from() <= key.primary
        && key.life.jitter.is_none_or(|jitter| key.rotation.is_some_and(|it| jitter < it.period))
        && reasons.iter().all(|reason| reason.len() <= REASON_MAX && is_plain_line(reason));
    let mut materials = Vec::new();
    for (_, _, length) in versions.iter().filter(|_| is_sound) {
        let bytes = rest.split_off(..*length)?;
        let stored = SecretBytes::from_zeroizing(Zeroizing::new(bytes.to_vec()));
        materials.push(match (bytes.is_empty(), key.algorithm.has_public_key()) {
            (true, _) => None,
            (false, true) => {
                Some(Some(Material::new(key.algorithm, stored)).filter(|it| it.public().is_ok())?)
            }
            (false, false) => Some(Material::import(key.algorithm, &stored).ok()?),
        });
    }
    (is_sound && rest.is_empty()).then_some((contents, materials))
}

/// A restore creates a key, or adds versions to one: what policies say of that holds for it too.
fn permit_restored(sight: &Sight<'_>, key: &Key) -> Result<(), Error> {
    if sight.key(&key.name)?.is_some_and(|present| present.id == key.id) {
        let scope = Scope::Key(key.namespace.clone(), key.name.clone());
        return sight.permit(Right::ImportKey, &scope, sight.context());
    }
    let making = Some((key.algorithm, key.purpose, key.traits.export));
    let scope = Scope::Namespace(key.namespace.clone());
    sight.permit(Right::CreateKey, &scope, Context { making, ..sight.context() })
}
