//! Applies a derived key's `context` to an operation.

use crypto::derived::ContextKey;
use crypto::key::Key;
use model_types::limits::AAD_MAX;
use pipeline::Error;

use super::select_versions::UsableVersion;
use crate::keys::check;

/// Checks that a derived key gets a context, and that no other key does.
pub(super) fn check_context(field: &str, key: &model::Key, context: &[u8]) -> Result<(), Error> {
    match (key.traits.is_derived(), context.is_empty()) {
        (true, true) => Err(Error::invalid_field(
            field,
            format!("`{field}` is required, because {} is a derived key", key.name),
        )),
        (false, false) => Err(Error::UnsupportedForKey(format!(
            "`{field}` must be empty, because {} is not a derived key",
            key.name
        ))),
        (true, false) | (false, true) => check::length(field, context.len(), AAD_MAX),
    }
}

impl UsableVersion {
    pub(super) fn context_key<'a>(
        &self,
        key: &'a Key,
        context: &'a [u8],
    ) -> Result<ContextKey<'a>, Error> {
        check_context("context", &self.key, context)?;
        Ok(ContextKey {
            material: key.stored(),
            key: self.key.id.0,
            version: self.version.0,
            context,
        })
    }

    /// Runs `operation` with the context's key if the key is derived, and otherwise with `key` itself.
    pub(super) fn with_context<T>(
        &self,
        key: &Key,
        context: &[u8],
        operation: impl FnOnce(&Key) -> Result<T, Error>,
    ) -> Result<T, Error> {
        if !self.key.traits.is_derived() {
            return operation(key);
        }
        let native = self.context_key(key, context)?;
        let derived = if self.key.derives_as_vault(self.version) {
            key.derive_as_vault(context)
        } else {
            native.derive()
        };
        let derived = derived.map_err(check::crypto_error)?;
        operation(&Key::new(key.algorithm(), derived))
    }
}
