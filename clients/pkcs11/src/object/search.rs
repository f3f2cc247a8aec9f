//! Finds the objects that may match a template, with as few requests and permissions as possible.

use std::collections::BTreeSet;

use cryptoki_sys::*;
use model_types::limits::LABEL_MAX;
use model_types::{KeyId, KeyName};
use wire::{Code, Key, KeyState, VersionState, Word};

use super::annotation::Annotation;
use super::certificate::Certificate;
use super::key::{ID_LABEL, PUBLIC_ID_LABEL, PUBLIC_NAME_LABEL};
use super::{Attributes, KeySelector, KeyVersion, Object};
use crate::cluster::Cluster;
use crate::error::{Result, ensure};
use crate::log;

pub(crate) struct Search<'a> {
    pub(crate) cluster: &'a Cluster,
    /// The keys that earlier searches found. A caller who may not list keys still finds these, and
    /// so can follow a certificate to its issuers.
    pub(crate) known: BTreeSet<KeySelector>,
    pub(crate) is_logged_in: bool,
}

impl Search<'_> {
    /// Returns a superset of the token objects that match the template.
    pub(crate) fn candidates(&self, template: &Attributes) -> Result<Vec<Object>> {
        let wants = |class: CK_OBJECT_CLASS| {
            template.get(CKA_CLASS).is_none_or(|wanted| wanted == class.to_ne_bytes())
                && (self.is_logged_in || matches!(class, CKO_PUBLIC_KEY | CKO_CERTIFICATE))
        };
        let classes = [CKO_PRIVATE_KEY, CKO_PUBLIC_KEY, CKO_SECRET_KEY, CKO_CERTIFICATE];
        if template.get(CKA_TOKEN) == Some(&[CK_FALSE]) || !classes.into_iter().any(wants) {
            return Ok(Vec::new());
        }
        let is_named = template.get(CKA_ID).or(template.get(CKA_LABEL)).is_some();
        let mut versions = if is_named { self.selected(template)? } else { self.all()? };
        let mut objects = Vec::new();
        for version in &versions {
            let classes = version.classes().iter().filter(|class| wants(**class));
            objects.extend(classes.map(|class| version.object(*class)));
        }
        if wants(CKO_CERTIFICATE) {
            // The label or id of an issuer, or one that an application chose, does not say which chain
            // has the certificate. All chains must be searched.
            let names_no_key = is_named && versions.is_empty();
            if names_no_key {
                versions = self.all()?;
            }
            objects.extend(self.certificates(&versions, template, names_no_key)?);
        }
        Ok(objects)
    }

    fn certificates(
        &self,
        versions: &[KeyVersion],
        template: &Attributes,
        names_no_key: bool,
    ) -> Result<Vec<Object>> {
        let mut objects = Vec::new();
        let mut annotated_issuers = Vec::new();
        let mut chains = self.chains(versions)?;
        chains.retain(|(_, chain)| !chain.is_empty());
        for chains in chains.chunk_by(|(one, _), (other, _)| one.key == other.key) {
            let stored = if_visible(self.cluster.attributes(chains[0].0.key))?;
            let stored = stored.map_or_default(|stored| stored.attributes);
            for (version, chain) in chains {
                for (position, found) in chain.iter().enumerate() {
                    let annotation =
                        Annotation::find(&stored, &found.place(version.version, position));
                    let object = found.object(version, position, &annotation);
                    if position == 0 {
                        objects.extend(
                            (!names_no_key || annotation.is_named_by(template)).then_some(object),
                        );
                    } else if object.matches(template, |_| true) {
                        let is_plain = annotation == Annotation::default();
                        if is_plain { &mut objects } else { &mut annotated_issuers }.push(object);
                    }
                }
            }
        }
        // An issuer in several chains has one handle, which gets the attributes of its last copy.
        objects.extend(annotated_issuers);
        Ok(objects)
    }

    /// Returns the version that the template's id selects, or else the one that its label selects.
    fn selected(&self, template: &Attributes) -> Result<Vec<KeyVersion>> {
        if let Some(id) = template.get(CKA_ID) {
            return self.by_id(id, name(template));
        }
        let label = String::from_utf8_lossy(template.get(CKA_LABEL).unwrap_or_default());
        let Some(key) = self.load(name(template).map(KeySelector::Name).as_ref())? else {
            if label.is_empty() || label.len() > LABEL_MAX || !wants_public_key(template) {
                return Ok(Vec::new());
            }
            let mut versions = self.list(Some(&format!("{PUBLIC_NAME_LABEL}:{label}")))?;
            versions.retain(|version| {
                version.is_selected_by_label && version.public_label.as_deref() == Some(&label)
            });
            return Ok(versions);
        };
        let Some(version) = self.version_for_label(&key) else {
            log::write(format_args!(
                "{label} has several versions: search for one by its id, or put one id in `keys`"
            ));
            return Ok(Vec::new());
        };
        self.usable_versions(&key, Some(version))
    }

    /// Returns the version that the key's label selects: one that `keys` pins, or else the primary one.
    fn version_for_label(&self, key: &Key) -> Option<u32> {
        let configured = self.cluster.config.keys.iter().flatten();
        let pinned: BTreeSet<_> = configured
            .filter_map(|selector| match selector {
                KeySelector::Version(id, version) if KeyId::parse(&key.id) == Some(*id) => {
                    Some(*version)
                }
                KeySelector::Version(..) | KeySelector::Name(_) => None,
            })
            .collect();
        // A raw ciphertext does not name its version, so a secret key's label must never move to
        // another one.
        let is_secret = matches!(key.algorithm, Word::Known(known) if !known.has_public_key());
        match pinned.len() {
            1 => pinned.first().copied(),
            _ if is_secret && key.latest_version > 1 => None,
            _ if pinned.is_empty() || pinned.contains(&key.primary_version) => {
                Some(key.primary_version)
            }
            _ => pinned.last().copied(),
        }
    }

    /// Returns the version that the template's id selects, or else all versions with its label.
    pub(super) fn named(&self, template: &Attributes) -> Result<Vec<KeyVersion>> {
        let by_id = self.by_id(template.get(CKA_ID).unwrap_or_default(), name(template))?;
        let Some(name) = name(template) else { return Ok(by_id) };
        let by_label = self.versions_of(&KeySelector::Name(name))?;
        ensure!(
            by_id.is_empty()
                || by_label.iter().all(|one| by_id.iter().any(|other| one.key == other.key)),
            CKR_TEMPLATE_INCONSISTENT,
            "CKA_ID and CKA_LABEL must not belong to different keys"
        );
        Ok(if by_id.is_empty() { by_label } else { by_id })
    }

    fn by_id(&self, id: &[u8], name: Option<KeyName>) -> Result<Vec<KeyVersion>> {
        let selector = KeySelector::from_object_id(id);
        if let Some(key) = self.load(selector.as_ref())? {
            return self.usable_versions(&key, selector.as_ref().and_then(only_version));
        }
        // Otherwise an application may have chosen the id when it generated the key.
        if id.is_empty() {
            return Ok(Vec::new());
        }
        let has_id =
            |version: &KeyVersion| version.id == id || version.public_id.as_deref() == Some(id);
        let mut versions = match name {
            Some(name) => self.versions_of(&KeySelector::Name(name))?,
            None => Vec::new(),
        };
        for label in [ID_LABEL, PUBLIC_ID_LABEL] {
            if versions.is_empty() && id.len() <= LABEL_MAX / 2 {
                versions = self.list(Some(&format!("{label}:{}", hex::encode(id))))?;
                versions.retain(has_id);
            }
        }
        versions.retain(has_id);
        Ok(versions)
    }

    /// Returns every usable version of the keys that can be listed.
    pub(super) fn all(&self) -> Result<Vec<KeyVersion>> {
        self.list(None)
    }

    /// Lists the usable key versions. `label` only reduces the work: the result can include keys
    /// without it.
    fn list(&self, label: Option<&str>) -> Result<Vec<KeyVersion>> {
        let configured = self.cluster.config.keys.as_ref();
        let listed = match configured {
            Some(_) => None,
            None => if_visible(self.cluster.keys(label))?,
        };
        let mut versions = Vec::new();
        if let Some(keys) = listed {
            for key in &keys {
                versions.extend(self.usable_versions(key, None)?);
            }
        } else {
            for selector in configured.into_iter().flatten().chain(&self.known) {
                versions.extend(self.versions_of(selector)?);
            }
            let mut seen = BTreeSet::new();
            versions.retain(|version| seen.insert(version.standard_id()));
        }
        Ok(versions)
    }

    fn versions_of(&self, selector: &KeySelector) -> Result<Vec<KeyVersion>> {
        match self.load(Some(selector))? {
            Some(key) => self.usable_versions(&key, only_version(selector)),
            None => Ok(Vec::new()),
        }
    }

    fn load(&self, selector: Option<&KeySelector>) -> Result<Option<Key>> {
        match selector {
            Some(KeySelector::Name(name)) => if_visible(self.cluster.key_by_name(name)),
            Some(KeySelector::Version(key, _)) => if_visible(self.cluster.key_by_id(*key)),
            None => Ok(None),
        }
    }

    /// Returns the versions that can at least verify or decrypt, with the label's version last.
    /// OpenSSL's engine lists all keys, and then uses the last one that has the right label.
    fn usable_versions(&self, key: &Key, only: Option<u32>) -> Result<Vec<KeyVersion>> {
        use VersionState::{Deactivated, Enabled, Suspended};
        let is_usable =
            matches!(key.state, KeyState::Enabled | KeyState::Suspended | KeyState::Deactivated);
        let Some(first) = KeyVersion::new(key, 1).filter(|_| is_usable) else {
            if only.is_some() {
                let Key { name, algorithm, purpose, state, .. } = key;
                log::write(format_args!("{name} is not usable: {algorithm}, {purpose}, {state}"));
            }
            return Ok(Vec::new());
        };
        let mut states: Vec<_> = match if_visible(self.cluster.versions(first.key))? {
            Some(versions) => versions
                .iter()
                .filter(|version| matches!(version.state, Enabled | Suspended | Deactivated))
                .filter(|version| version.backed_up != Some(false))
                .map(|version| (version.version, version.state == Enabled))
                .collect(),
            // A grant cannot include `list_versions`. The cluster still rejects an unusable version.
            None => (1..=key.latest_version).map(|number| (number, true)).collect(),
        };
        states.retain(|(number, _)| {
            *number >= key.decrypt_from && only.is_none_or(|only| only == *number)
        });
        let selected = self.version_for_label(key);
        states.sort_by_key(|(number, _)| (Some(*number) == selected, *number));
        let describe = |(number, is_enabled)| {
            let mut version = KeyVersion::new(key, number)?;
            version.can_protect &= is_enabled;
            version.is_selected_by_label = Some(number) == selected;
            Some(version)
        };
        Ok(states.into_iter().filter_map(describe).collect())
    }

    /// Returns each version of a key pair with its chain, which may be empty.
    pub(super) fn chains<'v>(
        &self,
        versions: &'v [KeyVersion],
    ) -> Result<Vec<(&'v KeyVersion, Vec<Certificate>)>> {
        let mut chains = Vec::new();
        let keys = versions.chunk_by(|one, other| one.key == other.key);
        for versions in keys.filter(|versions| versions[0].algorithm.has_public_key()) {
            let stored = if_visible(self.cluster.chains(versions[0].key))?.unwrap_or_default();
            for version in versions {
                let chain = stored.iter().find(|chain| chain.version == version.version);
                let chain = chain.map(|chain| Certificate::parse_chain(&chain.certificate));
                chains.push((version, chain.unwrap_or_default()));
            }
        }
        Ok(chains)
    }
}

fn name(template: &Attributes) -> Option<KeyName> {
    KeyName::new(str::from_utf8(template.get(CKA_LABEL)?).ok()?).ok()
}

fn wants_public_key(template: &Attributes) -> bool {
    template.get(CKA_CLASS).is_none_or(|class| class == CKO_PUBLIC_KEY.to_ne_bytes())
}

fn only_version(selector: &KeySelector) -> Option<u32> {
    match selector {
        KeySelector::Name(_) => None,
        KeySelector::Version(_, version) => Some(*version),
    }
}

/// A search does not fail because of an object that is missing or has just been disabled, or that the
/// caller may not see.
pub(crate) fn if_visible<T>(result: Result<T>) -> Result<Option<T>> {
    match result {
        Err(error)
            if matches!(
                error.problem,
                Some(Code::NotFound | Code::Forbidden | Code::WrongState)
            ) =>
        {
            log::write(format_args!("the search continues without {}", error.cause));
            Ok(None)
        }
        result => result.map(Some),
    }
}
