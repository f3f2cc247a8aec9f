//! Exports a key version's material, if the key's `export` setting allows it.

use std::sync::Arc;

use model::Key;
use model_types::{Export, KeyFormat, KeyName, KeyUse, Right, Scheme, Version};
use pipeline::{Error, ExportKeys, Held, Invocation, OperationInput, Permit, Sight};
use serde::{Deserialize, Serialize};

use super::perform::{Job, Output, Performed};
use super::select_versions::{Choice, Finder, Found};
use super::wrap::{WrapItem, scheme_of};
use crate::keys::{Keys, named, second};

#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ExportItem {
    pub version: Option<Version>,
    pub format: Option<KeyFormat>,
    pub accept_compromised: bool,
}

/// How exported key material is protected.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Way<'a> {
    Clear,
    /// The gateway encrypts the material to a recipient's public key.
    Sealed,
    /// The material is wrapped under another key of the cluster, which the response names.
    Wrapped(&'a KeyName, Option<Scheme>),
}

impl Keys {
    /// Exports a key version's material, wrapped under `wrapping_key` if one is given. If
    /// `has_recipient` is set, the gateway must seal the returned secret to that recipient.
    pub async fn export(
        &self,
        invocation: &mut Invocation,
        name: &KeyName,
        item: &ExportItem,
        wrapping_key: Option<&(KeyName, Option<Scheme>)>,
        has_recipient: bool,
    ) -> Result<Performed, Error> {
        let way = match wrapping_key {
            Some((key, scheme)) => Way::Wrapped(key, *scheme),
            None if has_recipient => Way::Sealed,
            None => Way::Clear,
        };
        let look = |sight: &Sight<'_>| {
            let (key, finder) = (Arc::new(named(sight, name)?), Finder::new(sight));
            check_export(&key, way)?;
            let choice =
                Choice { accepts_compromised: item.accept_compromised, ..Choice::of(item.version) };
            let found = finder.find(&key, KeyUse::Export, choice, (Right::ExportKey, &[]))?;
            let Way::Wrapped(under, scheme) = way else { return Ok((found, None)) };
            let under = second(sight, under, (Right::Wrap, &[]))?;
            let wrapping =
                finder.find(&under, KeyUse::Wrap, Choice::default(), (Right::Wrap, &[]))?;
            Ok((found, Some((wrapping, scheme_of(&under, scheme)?))))
        };
        let deadline = invocation.deadline;
        let compute = |permit: Permit<ExportKeys>,
                       (found, under): (Found, Option<(Found, Scheme)>)| async move {
            let (mut uses, mut held) = (self.uses(permit, deadline), Held::for_items(1));
            let (usable, algorithm) = (&found[0], found[0].key.algorithm);
            let natural =
                if algorithm.has_public_key() { KeyFormat::Pkcs8 } else { KeyFormat::Raw };
            let format = item.format.unwrap_or(natural);
            let material = uses.unwrapped(usable).await?.export(format).ok_or_else(|| {
                Error::UnsupportedForKey(format!(
                    "`format`: {algorithm} keys cannot be exported as {format}"
                ))
            })?;
            let bytes = material.len();
            match under {
                None => held.push(
                    Ok(Output::secret(material).by(usable)),
                    Some(usable.id()),
                    None,
                    bytes,
                ),
                Some((under, scheme)) => {
                    let (under, job) = (&under[0], WrapItem { material, scheme: Some(scheme) });
                    let wrapped = job.run(under, &*uses.unwrapped(under).await?);
                    held.push(
                        wrapped.map(|it| it.by(under)),
                        Some(usable.id()),
                        Some(under.id()),
                        bytes,
                    );
                }
            }
            Ok(held)
        };
        let input = OperationInput::default();
        self.operations.perform(invocation, input, look, compute).await?.remove(0)
    }
}

pub(crate) fn check_export(key: &Key, way: Way<'_>) -> Result<(), Error> {
    let why = match (key.traits.export, way) {
        (Export::None, _) => "none, which cannot be changed",
        (Export::Sealed, Way::Clear) => "sealed: name a `recipient`",
        (Export::Sealed, Way::Sealed | Way::Wrapped(..)) | (Export::Plaintext, _) => return Ok(()),
    };
    Err(Error::UnsupportedForKey(format!("`export` of the key {} is {why}", key.name)))
}
