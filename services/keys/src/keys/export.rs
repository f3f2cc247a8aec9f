//! Takes the material of a version out of the cluster, as far as its key was made to allow that.

use std::sync::Arc;

use model::Key;
use model_types::{Export, KeyFormat, KeyName, KeyUse, Right, Scheme, Version};
use pipeline::{Asking, Error, ExportKeys, Held, Invocation, Permit, Sight};
use serde::{Deserialize, Serialize};

use super::find::{Choice, Finder, Found};
use super::perform::{Job, Output, Performed};
use super::wrap::{WrapItem, scheme_of};
use super::{Keys, named, second};

#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ExportItem {
    pub version: Option<Version>,
    pub format: Option<KeyFormat>,
    pub accept_compromised: bool,
}

/// How the material leaves.
#[derive(Clone, Copy, Debug)]
pub enum Way<'a> {
    Clear,
    /// Whoever asks seals it to a recipient.
    Sealed,
    /// Under another key, which the answer names.
    Wrapped(&'a KeyName, Option<Scheme>),
}

impl Keys {
    pub async fn export(
        &self,
        invocation: &Invocation,
        name: &KeyName,
        item: &ExportItem,
        way: Way<'_>,
    ) -> Result<Performed, Error> {
        let look = |sight: &Sight<'_>| {
            let (key, finder) = (Arc::new(named(sight, name)?), Finder::new(sight));
            check_export(&key, way)?;
            let choice =
                Choice { accepts_compromised: item.accept_compromised, ..Choice::of(item.version) };
            let found = finder.find(&key, KeyUse::Export, choice, (Right::ExportKey, &[]))?;
            let Way::Wrapped(under, scheme) = way else { return Ok((found, None)) };
            let under = second(sight, invocation, under, (Right::Wrap, &[]))?;
            let wrapping =
                finder.find(&under, KeyUse::Wrap, Choice::default(), (Right::Wrap, &[]))?;
            Ok((found, Some((wrapping, scheme_of(&under, scheme)?))))
        };
        let compute = |permit: Permit<ExportKeys>,
                       (found, under): (Found, Option<(Found, Scheme)>)| async move {
            let (mut uses, mut held) = (self.uses(permit, invocation), Held::for_items(1));
            let (usable, algorithm) = (&found[0], found[0].key.algorithm);
            let natural =
                if algorithm.has_public_key() { KeyFormat::Pkcs8 } else { KeyFormat::Raw };
            let format = item.format.unwrap_or(natural);
            let material = uses.unwrapped(usable).await?.export(format).ok_or_else(|| {
                Error::UnsupportedForKey(format!("`format`: {algorithm} has no form {format}"))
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
        let asking = Asking::default();
        self.lane.release(invocation, asking, look, compute).await?.remove(0)
    }
}

pub(super) fn check_export(key: &Key, way: Way<'_>) -> Result<(), Error> {
    let why = match (key.traits.export, way) {
        (Export::None, _) => "none, which can not be changed",
        (Export::Sealed, Way::Clear) => "sealed: name a `recipient`",
        (Export::Sealed, Way::Sealed | Way::Wrapped(..)) | (Export::Plaintext, _) => return Ok(()),
    };
    Err(Error::UnsupportedForKey(format!("`export` of the key {} is {why}", key.name)))
}
