//! Exports a key version's material, if the key's `export` setting allows it.

use model::Key;
use model_types::{Export, KeyFormat, KeyName, KeyUse, Right, Scheme, Version};
use pipeline::{
    AuthorizationContext, Error, ExportKeys, OperationInput, PendingResult, Permit, RequestContext,
};
use serde::{Deserialize, Serialize};

use super::mac::transit_mac_key;
use super::perform::{OperationItem, OperationOutput, VersionedOutput};
use super::restrictions::export_limit;
use super::select_versions::{CandidateVersions, VersionFinder, VersionSelector};
use super::wrap::{WrapItem, scheme_of};
use crate::keys::{KeyService, load_other_key, load_shared_key};

/// Selects the key version to export, and its encoding.
#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ExportItem {
    pub version: Option<Version>,
    pub format: Option<KeyFormat>,
    pub accept_compromised: bool,
    /// Exports the version's HMAC key in Vault's API instead of its material.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_transit_mac_key: bool,
}

impl ExportItem {
    fn approval_details(&self, protection: ExportProtection<'_>) -> Vec<(String, String)> {
        let protection = match protection {
            ExportProtection::Plaintext => "plaintext".to_owned(),
            ExportProtection::Sealed => "sealed".to_owned(),
            ExportProtection::Wrapped(key, _) => format!("wrapped under {key}"),
        };
        let version = self.version.map_or("primary".to_owned(), |version| version.to_string());
        let material = if self.is_transit_mac_key { "HMAC key" } else { "key" };
        vec![
            ("version".into(), version),
            ("material".into(), material.into()),
            ("protection".into(), protection),
        ]
    }
}

/// How exported key material is protected.
#[derive(Clone, Copy, Debug)]
pub(crate) enum ExportProtection<'a> {
    Plaintext,
    /// The gateway encrypts the material to a recipient's public key.
    Sealed,
    /// The material is wrapped under another key of the cluster, which the response names.
    Wrapped(&'a KeyName, Option<Scheme>),
}

impl KeyService {
    /// Exports a key version's material, wrapped under `wrapping_key` if one is given. If
    /// `has_recipient` is set, the gateway must seal the returned secret to that recipient.
    pub async fn export(
        &self,
        request: &mut RequestContext,
        name: &KeyName,
        item: &ExportItem,
        wrapping_key: Option<&(KeyName, Option<Scheme>)>,
        has_recipient: bool,
    ) -> Result<VersionedOutput, Error> {
        let protection = match wrapping_key {
            Some((key, scheme)) => ExportProtection::Wrapped(key, *scheme),
            None if has_recipient => ExportProtection::Sealed,
            None => ExportProtection::Plaintext,
        };
        request.progress.approval.details = item.approval_details(protection);
        let read = |authz: &AuthorizationContext<'_>| {
            let key = load_shared_key(authz, name)?;
            let finder = VersionFinder::new(authz);
            check_export(authz, &key, protection)?;
            let selector = VersionSelector {
                accepts_compromised: item.accept_compromised,
                ..VersionSelector::exact_or_primary(item.version)
            };
            let candidates =
                finder.find(&key, KeyUse::Export, selector, (Right::ExportKey, &[]))?;
            let ExportProtection::Wrapped(under, scheme) = protection else {
                return Ok((candidates, None));
            };
            let under = load_other_key(authz, under, (Right::Wrap, &[]))?;
            // Approvers agree to one recipient, whose key must not be replaced afterwards.
            authz.add_approval_target(&under);
            let wrapping = finder.find(
                &under,
                KeyUse::Wrap,
                VersionSelector::default(),
                (Right::Wrap, &[]),
            )?;
            Ok((candidates, Some((wrapping, scheme_of(&under, scheme)?))))
        };
        let deadline = request.deadline;
        let compute = |permit: Permit<ExportKeys>,
                       (candidates, under): (
            CandidateVersions,
            Option<(CandidateVersions, Scheme)>,
        )| async move {
            let mut key_access = self.key_access(permit, deadline);
            let mut pending = PendingResult::with_capacity(1);
            let usable = &candidates[0];
            let algorithm = candidates[0].key.algorithm;
            let default_format =
                if algorithm.has_public_key() { KeyFormat::Pkcs8 } else { KeyFormat::Raw };
            let format = item.format.unwrap_or(default_format);
            let key = key_access.material(usable).await?;
            let material = if item.is_transit_mac_key {
                Some(transit_mac_key(&key)?)
            } else {
                key.export(format)
            };
            let material = material.ok_or_else(|| {
                Error::UnsupportedForKey(format!(
                    "`format`: {algorithm} keys cannot be exported as {format}"
                ))
            })?;
            let bytes = material.len();
            match under {
                None => pending.push(
                    Ok(OperationOutput::secret(material).with_version(usable)),
                    Some(usable.id()),
                    None,
                    bytes,
                ),
                Some((under, scheme)) => {
                    let under = &under[0];
                    let job = WrapItem { material, scheme: Some(scheme) };
                    let wrapped = job.run(under, &*key_access.material(under).await?);
                    pending.push(
                        wrapped.map(|it| it.with_version(under)),
                        Some(usable.id()),
                        Some(under.id()),
                        bytes,
                    );
                }
            }
            Ok(pending)
        };
        let input = OperationInput::default();
        self.operations.perform(request, input, read, compute).await?.remove(0)
    }
}

pub(crate) fn check_export(
    authz: &AuthorizationContext<'_>,
    key: &Key,
    protection: ExportProtection<'_>,
) -> Result<(), Error> {
    if key.traits.is_linked() {
        return Err(super::select_versions::needs_material(key));
    }
    match (export_limit(authz, key)?, protection) {
        (limit @ Export::None, _) | (limit @ Export::Sealed, ExportProtection::Plaintext) => {
            Err(Error::export_not_allowed(&key.name, limit))
        }
        (Export::Sealed, ExportProtection::Sealed | ExportProtection::Wrapped(..))
        | (Export::Plaintext, _) => Ok(()),
    }
}
