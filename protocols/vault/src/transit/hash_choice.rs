//! Reads which hash function a request names.
//!
//! The path, `hash_algorithm` and `algorithm` can each name it, but Vault reads only one of the two
//! fields when it makes or verifies a signature, and when it makes an HMAC. Release 0.3 always read
//! both. Its key versions still do, so that their signatures and HMACs stay the same.

use model_types::Version;

use crate::call::{Call, NamedKey};
use crate::error::VaultError;

const DEFAULT: &str = "sha2-256";

/// The hash function that a request names, as Vault reads its fields and as release 0.3 read them.
pub(super) struct HashChoice {
    pub(super) by_vault: String,
    /// From whichever field is set. Vault too reads the fields this way when it verifies an HMAC.
    pub(super) by_either_field: String,
}

impl HashChoice {
    pub(super) fn for_signature(call: &Call<'_>) -> Result<Self, VaultError> {
        // `hash_algorithm` has a default, so Vault reads `algorithm` only if the former is empty.
        let field = call.fields.optional_text("hash_algorithm")?;
        let is_empty = field.is_some_and(|name| name.is_empty());
        Self::read(call, if is_empty { "algorithm" } else { "hash_algorithm" })
    }

    pub(super) fn for_hmac(call: &Call<'_>) -> Result<Self, VaultError> {
        Self::read(call, "algorithm")
    }

    fn read(call: &Call<'_>, vault_field: &str) -> Result<Self, VaultError> {
        let first_set = |fields: &[&str]| {
            let mut name = call.parameter(1).unwrap_or_default().to_owned();
            for field in fields {
                let value = call.fields.text(field)?;
                if name.is_empty() {
                    name = value.into_owned();
                }
            }
            Ok::<_, VaultError>(if name.is_empty() { DEFAULT.to_owned() } else { name })
        };
        Ok(Self {
            by_vault: first_set(&[vault_field])?,
            by_either_field: first_set(&["hash_algorithm", "algorithm"])?,
        })
    }

    pub(super) fn depends_on_version(&self) -> bool {
        self.by_vault != self.by_either_field
    }

    /// Looks up the request's key, and chooses the hash function and the version for a new signature
    /// or HMAC. If the hash function depends on the version, that version is named explicitly, so
    /// that a concurrent rotation cannot pair the new version with the old rule.
    pub(super) async fn resolve(
        self,
        call: &Call<'_>,
    ) -> Result<(NamedKey, Option<Version>, String), VaultError> {
        let version = call.fields.key_version()?;
        if !self.depends_on_version() {
            return Ok((call.named_key().await?, version, self.by_vault));
        }
        call.gateway.dispatcher().wait_until_current(&call.request).await?;
        let named = call.named_key().await?;
        let version = version.or(named.key.as_ref().map(|key| key.primary));
        let is_old = reads_either_field(&named, version);
        Ok((named, version, if is_old { self.by_either_field } else { self.by_vault }))
    }
}

/// Whether `version` of the key predates state format 6, and so reads the hash function from either
/// field. Returns `false` if the key or the version is unknown.
pub(super) fn reads_either_field(named: &NamedKey, version: Option<Version>) -> bool {
    named.key.as_ref().zip(version).is_some_and(|(key, version)| !key.follows_vault(version))
}
