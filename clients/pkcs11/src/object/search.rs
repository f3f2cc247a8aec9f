//! Finds the objects that may match a template, with as few requests and permissions as possible.

use std::collections::BTreeSet;

use cryptoki_sys::*;
use model_types::KeyName;
use wire::{Code, Key, KeyState, VersionState};

use super::certificate::Certificate;
use super::key::ID_LABEL;
use super::{Attributes, KeySelector, KeyVersion, Object};
use crate::cluster::Cluster;
use crate::error::Result;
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
            // An issuer's certificate belongs to no key, so its label or id does not say which chain
            // contains it. All chains must be searched.
            let issuers_only = is_named && versions.is_empty();
            if issuers_only {
                versions = self.all()?;
            }
            for (version, chain) in self.chains(&versions)? {
                let chain = chain.iter().enumerate().skip(issuers_only.into());
                objects.extend(chain.map(|(position, found)| found.object(version, position)));
            }
        }
        Ok(objects)
    }

    /// Returns the version that the template's id selects, or else the one that its label selects.
    fn selected(&self, template: &Attributes) -> Result<Vec<KeyVersion>> {
        if let Some(id) = template.get(CKA_ID) {
            return self.by_id(id, name(template));
        }
        let Some(key) = self.load(name(template).map(KeySelector::Name).as_ref())? else {
            return Ok(Vec::new());
        };
        let mut versions = self.usable_versions(&key, Some(key.primary_version))?;
        // A raw ciphertext does not name its version, so after a rotation it would be decrypted
        // with the wrong one.
        if key.latest_version > 1 && versions.iter().any(|found| !found.algorithm.has_public_key())
        {
            log::write(format_args!("{} has several versions: search for one by its id", key.name));
            versions.clear();
        }
        Ok(versions)
    }

    /// Returns the version that the template's id selects, or else all versions with its label.
    pub(super) fn named(&self, template: &Attributes) -> Result<Vec<KeyVersion>> {
        let by_id = self.by_id(template.get(CKA_ID).unwrap_or_default(), name(template))?;
        match name(template) {
            Some(name) if by_id.is_empty() => self.versions_of(&KeySelector::Name(name)),
            _ => Ok(by_id),
        }
    }

    fn by_id(&self, id: &[u8], name: Option<KeyName>) -> Result<Vec<KeyVersion>> {
        let selector = KeySelector::from_object_id(id);
        if let Some(key) = self.load(selector.as_ref())? {
            return self.usable_versions(&key, selector.as_ref().and_then(only_version));
        }
        // Otherwise an application may have chosen the id when it generated the key.
        let mut versions = match name {
            _ if id.is_empty() => Vec::new(),
            Some(name) => self.versions_of(&KeySelector::Name(name))?,
            None => self.list(Some(&format!("{ID_LABEL}:{}", hex::encode(id))))?,
        };
        versions.retain(|version| version.id == id);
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

    /// Returns the versions that can at least verify or decrypt, with the primary version last.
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
        let mut numbers: Vec<_> = match if_visible(self.cluster.versions(first.key))? {
            Some(versions) => versions
                .iter()
                .filter(|version| matches!(version.state, Enabled | Suspended | Deactivated))
                .filter(|version| version.backed_up != Some(false))
                .map(|version| version.version)
                .collect(),
            // A grant cannot include `list_versions`. The cluster still rejects an unusable version.
            None => (1..=key.latest_version).collect(),
        };
        numbers.retain(|number| {
            *number >= key.decrypt_from && only.is_none_or(|only| only == *number)
        });
        numbers.sort_by_key(|number| (*number == key.primary_version, *number));
        Ok(numbers.into_iter().filter_map(|number| KeyVersion::new(key, number)).collect())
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

fn only_version(selector: &KeySelector) -> Option<u32> {
    match selector {
        KeySelector::Name(_) => None,
        KeySelector::Version(_, version) => Some(*version),
    }
}

/// A search does not fail because of an object that is missing, or that the caller may not see.
fn if_visible<T>(result: Result<T>) -> Result<Option<T>> {
    match result {
        Err(error) if matches!(error.problem, Some(Code::NotFound | Code::Forbidden)) => {
            log::write(format_args!("the search continues without {}", error.cause));
            Ok(None)
        }
        result => result.map(Some),
    }
}
