//! Re-encrypts a ciphertext under another key or version, without returning the plaintext.

use std::sync::Arc;

use model::Key;
use model_types::limits::AAD_MAX;
use model_types::{KeyName, KeyUse, Right};
use pipeline::{Error, Held, Invocation, OperationInput, Permit, Sight, UseKeys};
use serde::{Deserialize, Serialize};

use super::decrypt::DecryptItem;
use super::encrypt::encrypt_under;
use super::key_access::Uses;
use super::perform::{Job, Output, Performed, Results, each};
use super::select_versions::{Choice, Finder, Found, Usable};
use crate::keys::{Keys, check, named, second};

#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ReencryptItem {
    pub from: DecryptItem,
    /// The key to encrypt under. Defaults to the primary version of the source key.
    pub to_key: Option<String>,
    /// The AAD for the new ciphertext. Defaults to the AAD of the old one.
    pub to_aad: Option<Vec<u8>>,
}

impl Keys {
    pub async fn reencrypt(
        &self,
        invocation: &mut Invocation,
        name: &KeyName,
        items: &[ReencryptItem],
    ) -> Results {
        check::batch(items.len())?;
        let aad = items.iter().flat_map(|item| [&item.from.aad[..], item.aad()]).collect();
        let bytes = items.iter().map(|item| item.from.ciphertext.len()).sum();
        let look = |sight: &Sight<'_>| {
            let invocation = sight.request();
            let (key, finder) = (Arc::new(named(sight, name)?), Finder::new(sight));
            each(invocation, items.iter().map(|item| item.way(&finder, invocation, &key)))
        };
        let deadline = invocation.deadline;
        let compute = |permit: Permit<UseKeys>, found: Vec<Result<(Found, Found), Error>>| async move {
            let (mut uses, mut held) = (self.uses(permit, deadline), Held::for_items(items.len()));
            for (item, found) in items.iter().zip(found) {
                match found {
                    Ok((from, to)) => {
                        let (from, opened) = uses.run(&item.from, &from).await?;
                        let moved = uses.moved(item, opened, from, &to[0]).await;
                        held.push(moved, Some(from.id()), Some(to[0].id()), item.from.bytes());
                    }
                    Err(refusal) => held.push(Err(refusal), None, None, 0),
                }
            }
            Ok(held)
        };
        self.operations.perform(invocation, OperationInput { aad, bytes }, look, compute).await
    }
}

impl ReencryptItem {
    fn aad(&self) -> &[u8] {
        self.to_aad.as_ref().unwrap_or(&self.from.aad)
    }

    /// Finds the key versions that may decrypt the item, and the version that will encrypt it.
    fn way(
        &self,
        finder: &Finder<'_>,
        invocation: &Invocation,
        key: &Arc<Key>,
    ) -> Result<(Found, Found), Error> {
        let from = self.from.find(finder, invocation, Some(key))?;
        let asked = (Right::ReencryptTo, self.aad());
        let to = match self.to_key.as_deref().map(KeyName::new) {
            Some(Ok(to)) => second(finder.sight, &to, asked)?,
            Some(Err(_)) => {
                return Err(Error::invalid_field("to_key", "`to_key` must be a valid key name"));
            }
            None => Arc::clone(key),
        };
        let found = finder.find(&to, KeyUse::Encrypt, Choice::default(), asked)?;
        check::length("to_aad", self.aad().len(), AAD_MAX)?;
        check::encryption_scheme(&to, None, self.aad())?;
        Ok((from, found))
    }
}

impl Uses<'_> {
    async fn moved(
        &mut self,
        item: &ReencryptItem,
        opened: Result<Output, Error>,
        from: &Usable,
        to: &Usable,
    ) -> Result<Performed, Error> {
        let plaintext = opened?.secret.ok_or(Error::Cryptographic)?;
        let key = self.unwrapped(to).await?;
        let moved = Output::public(encrypt_under(to, &key, None, item.aad(), &plaintext)?);
        Ok(Performed { is_compromised: from.is_compromised, ..moved.by(to) })
    }
}
