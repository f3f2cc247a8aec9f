//! From one version, or key, to another, without the plaintext leaving.

use decision::{Asking, Error, Held, Invocation, Sight};
use domain::Key;
use serde::{Deserialize, Serialize};
use terms::KeyName;
use tokio::time::Instant;

use super::decrypt::{DecryptItem, decrypt_with, each, version_of};
use super::encrypt::{Encrypted, check_batch, encrypt_under};
use super::unwrapped::{Usable, Uses, primary};
use super::{Keys, named};

#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ReencryptItem {
    pub ciphertext: Vec<u8>,
    pub aad: Vec<u8>,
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
    ) -> Result<Vec<Result<Encrypted, Error>>, Error> {
        check_batch(items.len())?;
        let aad = items
            .iter()
            .flat_map(|item| [&item.aad[..], item.to_aad.as_deref().unwrap_or_default()])
            .collect();
        let bytes = items.iter().map(|item| item.ciphertext.len()).sum();
        let look = |view: &Sight<'_>| {
            let key = named(view, invocation, name)?;
            each(invocation, items.iter().map(|item| way(view, invocation, &key, item)))
        };
        let compute = |permit, found: Vec<Result<Way, Error>>| async move {
            let (uses, mut held) = (self.uses(permit), Held::for_items(items.len()));
            for (item, found) in items.iter().zip(found) {
                // Each item may name keys of its own, and so take the slot's time.
                if Instant::now() >= invocation.deadline {
                    return Err(Error::HsmUnavailable);
                }
                match found {
                    Ok((from_item, from, to)) => {
                        held.push(
                            uses.moved(item, &from_item, &from, &to).await,
                            Some(from.id()),
                            Some(to.id()),
                        );
                    }
                    Err(refusal) => held.push(Err(refusal), None, None),
                }
            }
            Ok(held)
        };
        self.lane.release(invocation, Asking { key: Some(name), aad, bytes }, look, compute).await
    }
}

/// What is opened, with which version, and the version that it goes to.
type Way = (DecryptItem, Usable, Usable);

fn way(
    view: &Sight<'_>,
    invocation: &Invocation,
    key: &Key,
    item: &ReencryptItem,
) -> Result<Way, Error> {
    let opened = DecryptItem { ciphertext: item.ciphertext.clone(), aad: item.aad.clone() };
    let from = version_of(view, invocation, Some(key), &opened)?;
    let to = match item.to_key.as_deref().map(KeyName::new) {
        Some(Ok(to)) => named(view, invocation, &to)?,
        Some(Err(_)) => return Err(Error::Invalid("`to_key` is no name of a key".into())),
        None => key.clone(),
    };
    Ok((opened, from, primary(view, to)?))
}

impl Uses<'_> {
    async fn moved(
        &self,
        item: &ReencryptItem,
        from_item: &DecryptItem,
        from: &Usable,
        to: &Usable,
    ) -> Result<Encrypted, Error> {
        let key = self.unwrapped(from).await?;
        let opened = decrypt_with(from, &key, from_item)?;
        let key = self.unwrapped(to).await?;
        let aad = item.to_aad.as_ref().unwrap_or(&item.aad);
        opened.plaintext.expose(|plaintext| encrypt_under(to, &key, aad, plaintext))
    }
}
