//! Encrypts small values. Symmetric ciphertexts get a header that names the key and version; RSA
//! ciphertexts have none.

use crypto::key::{Key, OaepOptions};
use crypto::{Header, SecretBytes, Suite};
use model_types::limits::{AAD_MAX, PLAINTEXT_MAX};
use model_types::{KeyDerivation, KeyUse, Scheme, Version};
use pipeline::Error;
use serde::{Deserialize, Serialize};

use super::derivation::check_context;
use super::perform::{OperationItem, OperationOutput};
use super::select_versions::{UsableVersion, VersionSelector};
use crate::keys::check;

/// One plaintext to encrypt.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct EncryptItem {
    #[serde(with = "crypto::between_members")]
    pub plaintext: SecretBytes,
    pub aad: Vec<u8>,
    /// The context, for a derived key.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub context: Vec<u8>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scheme: Option<Scheme>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<Version>,
    /// Accepts `version` for any key, as Vault does.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub allows_old_version: bool,
    /// For an RSA key: parameters that no scheme has. They replace `scheme`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub oaep: Option<Box<OaepOptions>>,
}

impl OperationItem for EncryptItem {
    fn key_use(&self) -> KeyUse {
        KeyUse::Encrypt
    }

    fn version_selector(&self) -> VersionSelector {
        VersionSelector::exact_or_primary(self.version)
    }

    fn bytes(&self) -> usize {
        self.plaintext.len()
    }

    fn aad(&self) -> &[u8] {
        &self.aad
    }

    fn check(&self, key: &model::Key) -> Result<(), Error> {
        if self.plaintext.len() > PLAINTEXT_MAX {
            let actual = self.plaintext.len();
            return Err(check::over_limit(
                "plaintext",
                PLAINTEXT_MAX,
                format!(
                    "`plaintext` has {actual} bytes, at most {PLAINTEXT_MAX} are allowed: encrypt \
                     larger data with a data key"
                ),
            ));
        }
        check::length("aad", self.aad.len(), AAD_MAX)?;
        check_context("context", key, &self.context)?;
        // Callers may choose a key version only for deterministic encryption, where they need it to
        // reproduce an earlier ciphertext. For other algorithms, choosing an old version would only
        // defeat key rotation.
        if self.version.is_some() && !key.is_deterministic() && !self.allows_old_version {
            let message = format!(
                "{} keys always encrypt with their primary version: leave out `version`",
                key.algorithm
            );
            return Err(Error::UnsupportedForKey(message));
        }
        check::encryption_scheme(key, self.scheme, &self.aad).map(drop)
    }

    fn run(&self, usable: &UsableVersion, key: &Key) -> Result<OperationOutput, Error> {
        if let Some(options) = &self.oaep {
            let public = usable.public()?;
            let ciphertext =
                self.plaintext.expose(|bytes| public.encrypt_oaep_with(options, bytes));
            return ciphertext.map(OperationOutput::public).map_err(check::crypto_error);
        }
        encrypt_under(usable, key, self.scheme, (&self.aad, &self.context), &self.plaintext)
            .map(OperationOutput::public)
    }
}

pub(crate) fn encrypt_under(
    usable: &UsableVersion,
    key: &Key,
    scheme: Option<Scheme>,
    (aad, context): (&[u8], &[u8]),
    plaintext: &SecretBytes,
) -> Result<Vec<u8>, Error> {
    let ciphertext = match check::encryption_scheme(&usable.key, scheme, aad)? {
        Some(scheme) => {
            let public = usable.public()?;
            plaintext.expose(|plaintext| public.encrypt_oaep(scheme, plaintext))
        }
        None => {
            let suite = suite(&usable.key, usable.version)
                .ok_or_else(|| Error::Internal("the key has no suite".into()))?;
            let header = Header { suite, key: usable.key.id.0, version: usable.version.0 };
            let is_convergent = usable.key.traits.derivation == KeyDerivation::Convergent;
            if is_convergent && usable.is_migrated() {
                if !aad.is_empty() {
                    let message = "a convergent version from Vault cannot encrypt with associated data, because \
                                   its nonce ignores it: finish the migration and rotate the key";
                    return Err(Error::invalid_field("aad", message));
                }
                check_context("context", &usable.key, context)?;
                plaintext
                    .expose(|plaintext| key.encrypt_convergent_migrated(header, context, plaintext))
            } else if is_convergent {
                let key = usable.context_key(key, context)?;
                plaintext.expose(|plaintext| key.encrypt_convergent(header, aad, plaintext))
            } else {
                usable.with_context(key, context, |key| {
                    Ok(plaintext
                        .expose(|plaintext| crypto::encrypt(header, key.stored(), aad, plaintext)))
                })?
            }
        }
    };
    ciphertext.map_err(check::crypto_error)
}

/// The cipher suite of a key version. RSA keys have none.
pub(crate) fn suite(key: &model::Key, version: Version) -> Option<Suite> {
    let suite = Suite::from_number(key.algorithm.material().suite?)?;
    match (key.migration_of(version), suite) {
        (Some(_), Suite::XAes256Gcm) => Some(Suite::VaultAes256Gcm),
        (Some(_), Suite::Aes128Gcm) => Some(Suite::VaultAes128Gcm),
        (Some(it), Suite::XChaCha20Poly1305) if it.uses_xchacha => {
            Some(Suite::VaultXChaCha20Poly1305)
        }
        (Some(_), Suite::XChaCha20Poly1305) => Some(Suite::VaultChaCha20Poly1305),
        _ if key.traits.derivation == KeyDerivation::Convergent => suite.convergent(),
        _ => Some(suite),
    }
}
