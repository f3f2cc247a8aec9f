//! Generates the secrets of access keys, and verifies signatures with them.

use std::sync::Arc;

use crypto::key::Key;
use crypto::sigv4;
use model::{AccessKey, CreateKey, KekEpoch, view};
use model_types::{AccessKeyKind, Algorithm, Namespace, Purpose, TokenId, Version};
use pipeline::{Error, SignedRequest};
use zeroize::Zeroizing;

use super::{KeyService, NewKey};

impl KeyService {
    /// Returns the secret of a new access key, and the change that stores it wrapped.
    pub async fn generate_access_key_secret(
        &self,
        id: TokenId,
        kind: AccessKeyKind,
        epoch: KekEpoch,
    ) -> Result<(CreateKey, Zeroizing<String>), Error> {
        let (id, name) = AccessKey::secret_key(id);
        let new = NewKey::plain(name, Algorithm::HmacSha256, Purpose::Mac);
        let material = self.unwrapper.generate(new.algorithm).await?;
        let secret = sigv4::secret_access_key(&material, kind);
        let wrapped = self.unwrapper.wrap(&epoch, &self.first_binding(id, &new), material).await?;
        Ok((
            CreateKey {
                wrapped,
                ..self.build_key(&Namespace::system(), id, &new, &epoch, false).await?
            },
            secret,
        ))
    }

    /// Whether the access key `id` made a request's signature.
    pub async fn verify_signature(
        &self,
        id: TokenId,
        signed: &SignedRequest,
    ) -> Result<bool, Error> {
        let Some(text) = signed.string_to_sign() else { return Ok(false) };
        let Some(key) = self.access_key_material(id).await? else { return Ok(false) };
        let secret = sigv4::secret_access_key(&key, signed.kind());
        Ok(sigv4::verify(&secret, signed.scope(), &text, &signed.signature))
    }

    async fn access_key_material(&self, id: TokenId) -> Result<Option<Arc<Key>>, Error> {
        let id = model_types::KeyId(id.0);
        self.unwrapper.check()?;
        if let Some(cached) = self.cache.get(id, Version::FIRST) {
            return Ok(Some(cached));
        }
        let generation = self.cache.generation();
        let Some(key) = self.local.read(|view| view::key_by_id(view, id))? else { return Ok(None) };
        let material = match Box::pin(self.unwrap_system_key(&key)).await {
            // The access key was revoked between the two reads.
            Err(Error::Cryptographic) => return Ok(None),
            unwrapped => unwrapped?,
        };
        Ok(Some(self.cache.insert(generation, (id, Version::FIRST), material)))
    }
}
