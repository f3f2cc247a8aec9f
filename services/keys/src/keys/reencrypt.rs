//! From one version, or key, to another, without the plaintext leaving.

use std::sync::Arc;

use model::Key;
use model_types::limits::AAD_MAX;
use model_types::{KeyName, KeyUse, Right};
use pipeline::{Asking, Error, Held, Invocation, Permit, Sight, UseKeys};
use serde::{Deserialize, Serialize};

use super::decrypt::DecryptItem;
use super::encrypt::encrypt_under;
use super::find::{Choice, Finder, Found, Usable};
use super::perform::{Job, Output, Performed, Results, each};
use super::unwrapped::Uses;
use super::{Keys, check, named, second};

#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ReencryptItem {
    pub from: DecryptItem,
    /// Another key; the same one, at its primary version, where there is none.
    pub to_key: Option<String>,
    /// Other additional data; the same where there is none.
    pub to_aad: Option<Vec<u8>>,
}

impl Keys {
    pub async fn reencrypt(
        &self,
        invocation: &Invocation,
        name: &KeyName,
        items: &[ReencryptItem],
    ) -> Results {
        check::batch(items.len())?;
        let aad = items.iter().flat_map(|item| [&item.from.aad[..], item.aad()]).collect();
        let bytes = items.iter().map(|item| item.from.ciphertext.len()).sum();
        let look = |sight: &Sight<'_>| {
            let (key, finder) = (Arc::new(named(sight, name)?), Finder::new(sight));
            each(invocation, items.iter().map(|item| item.way(&finder, invocation, &key)))
        };
        let compute = |permit: Permit<UseKeys>, found: Vec<Result<(Found, Found), Error>>| async move {
            let (mut uses, mut held) =
                (self.uses(permit, invocation), Held::for_items(items.len()));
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
        self.lane.release(invocation, Asking { aad, bytes }, look, compute).await
    }
}

impl ReencryptItem {
    fn aad(&self) -> &[u8] {
        self.to_aad.as_ref().unwrap_or(&self.from.aad)
    }

    /// The versions that may open it, and the one that it goes to.
    fn way(
        &self,
        finder: &Finder<'_>,
        invocation: &Invocation,
        key: &Arc<Key>,
    ) -> Result<(Found, Found), Error> {
        let from = self.from.find(finder, invocation, Some(key))?;
        let asked = (Right::ReencryptTo, self.aad());
        let to = match self.to_key.as_deref().map(KeyName::new) {
            Some(Ok(to)) => second(finder.sight, invocation, &to, asked)?,
            Some(Err(_)) => return Err(Error::Invalid("`to_key` is no name of a key".into())),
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
