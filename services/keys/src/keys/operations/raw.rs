//! Encrypts and decrypts with raw AES keys, in the block cipher mode that the caller chooses.

use std::sync::OnceLock;

use crypto::SecretBytes;
use crypto::key::Key;
use crypto::raw_aes::{Cipher, CipherError};
use model::view;
use model_types::limits::{AAD_MAX, PLAINTEXT_MAX};
use model_types::{CipherMode, KeyName, KeyUse, Right, Scope, Version};
use pipeline::{AuthorizationContext, Context, Error, RequestContext};
use serde::{Deserialize, Serialize};
use wrapping::internal;

use super::perform::{OperationItem, OperationOutput, VersionedOutput};
use super::select_versions::{UsableVersion, VersionSelector};
use crate::keys::{KeyService, check};

/// The most bytes that padding and a tag add to a plaintext.
const OVERHEAD_MAX: usize = 16;

/// The result of a raw encryption. The caller must keep all of it, because a raw ciphertext has no
/// header.
#[derive(Debug, Deserialize, Serialize)]
pub struct RawCiphertext {
    /// In `gcm`, it ends with the tag.
    pub ciphertext: Vec<u8>,
    pub iv: Vec<u8>,
    pub version: Version,
}

/// One raw ciphertext to decrypt.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct RawDecryptItem {
    pub ciphertext: Vec<u8>,
    pub cipher: Cipher,
    /// The primary version by default.
    pub version: Option<Version>,
    pub accept_compromised: bool,
}

pub(crate) struct RawEncryption<'a> {
    pub(crate) plaintext: &'a SecretBytes,
    pub(crate) cipher: &'a Cipher,
    pub(crate) version: Option<Version>,
}

struct RawDecryption<'a> {
    item: &'a RawDecryptItem,
    key_use: KeyUse,
    tries_all: bool,
}

impl KeyService {
    /// Encrypts with `version`, or else with the primary one. Generates a random IV if `cipher` has none.
    pub async fn raw_encrypt(
        &self,
        request: &mut RequestContext,
        name: &KeyName,
        plaintext: &SecretBytes,
        mut cipher: Cipher,
        version: Option<Version>,
    ) -> Result<RawCiphertext, Error> {
        let requested = cipher.clone();
        cipher.ensure_iv().map_err(|error| internal(error.into()))?;
        let item = RawEncryption { plaintext, cipher: &cipher, version };
        let condition = |authz: &AuthorizationContext<'_>, key: &model::Key| {
            check_encryption(authz, key, version.unwrap_or(key.primary), &requested)
        };
        let done = self.perform_if(request, name, &[&item], &condition).await?.remove(0)?;
        Ok(RawCiphertext { ciphertext: done.output.bytes, iv: cipher.iv, version: done.version })
    }

    /// Decrypts data, or key material if `key_use` is [`KeyUse::RawUnwrap`].
    pub async fn raw_decrypt(
        &self,
        request: &mut RequestContext,
        name: &KeyName,
        item: &RawDecryptItem,
        key_use: KeyUse,
    ) -> Result<VersionedOutput, Error> {
        let caller_and_key = OnceLock::new();
        let condition = |authz: &AuthorizationContext<'_>, key: &model::Key| {
            check_mode(authz, item.cipher.mode)?;
            let caller_and_key =
                caller_and_key.get_or_init(|| (authz.caller().principal.clone(), key.id));
            self.decrypt_failures.check(caller_and_key, self.local.now())
        };
        // Only these modes can tell a wrong key version from the right one.
        let is_authenticated =
            matches!(item.cipher.mode, CipherMode::Gcm | CipherMode::Kw | CipherMode::Kwp);
        let tries_all = is_authenticated && request.origin.hints.omits_version;
        let decryption = RawDecryption { item, key_use, tries_all };
        let results = self.perform_if(request, name, &[&decryption], &condition).await;
        let result = results.and_then(|mut results| results.remove(0));
        // A follower forwards a failed decryption to the leader with `NotLeader`, so count that
        // error too.
        if let (Err(Error::Cryptographic | Error::NotLeader { .. }), Some(it)) =
            (&result, caller_and_key.into_inner())
        {
            self.decrypt_failures.count(it, self.local.now());
        }
        result
    }
}

/// Checks that the caller may encrypt with `cipher`, which has an IV only if the
/// caller chose one.
///
/// A caller who chooses the block cipher's input can compute the key stream of any `ctr` or `gcm`
/// ciphertext, and so decrypt it.
pub(crate) fn check_encryption(
    authz: &AuthorizationContext<'_>,
    key: &model::Key,
    version: Version,
    cipher: &Cipher,
) -> Result<(), Error> {
    check_mode(authz, cipher.mode)?;
    if cipher.iv.is_empty() && cipher.mode != CipherMode::Ecb {
        return Ok(());
    }
    let scope = Scope::Key(key.namespace.clone(), key.name.clone());
    // The key stream does not depend on the AAD, so a permission for one AAD is not enough.
    let context = Context { version: version.0, ..authz.policy_context() };
    authz.require(Right::Decrypt, &scope, context)
}

/// Rejects ECB, which reveals equal blocks, unless the cluster allows it.
fn check_mode(authz: &AuthorizationContext<'_>, mode: CipherMode) -> Result<(), Error> {
    if mode != CipherMode::Ecb || view::protocol_settings(authz)?.allows_ecb {
        return Ok(());
    }
    Err(Error::invalid_field("mode", "the mode `ecb` needs the cluster setting `kmip.ecb`"))
}

fn check_cipher(cipher: &Cipher, key: &model::Key) -> Result<(), Error> {
    check::length("aad", cipher.aad.len(), AAD_MAX)?;
    cipher.check(key.algorithm.material().bytes.into()).map_err(invalid)
}

fn invalid(error: CipherError) -> Error {
    let field = match error {
        CipherError::Iv { .. } => "iv",
        CipherError::Aad => "aad",
        CipherError::Tag(_) | CipherError::KeySize => "mode",
        CipherError::Plaintext { .. } => "plaintext",
    };
    Error::invalid_field(field, error.to_string())
}

impl OperationItem for RawEncryption<'_> {
    fn audit_detail(&self) -> Option<(String, String)> {
        let (name, value) = model::RAW_GCM_DETAIL;
        (self.cipher.mode == CipherMode::Gcm).then(|| (name.to_owned(), value.to_owned()))
    }

    fn key_use(&self) -> KeyUse {
        KeyUse::RawEncrypt
    }

    fn version_selector(&self) -> VersionSelector {
        VersionSelector::exact_or_primary(self.version)
    }

    fn bytes(&self) -> usize {
        self.plaintext.len()
    }

    fn aad(&self) -> &[u8] {
        &self.cipher.aad
    }

    fn check(&self, key: &model::Key) -> Result<(), Error> {
        check::length("plaintext", self.plaintext.len(), PLAINTEXT_MAX)?;
        check_cipher(self.cipher, key)?;
        self.cipher.check_plaintext(self.plaintext.len()).map_err(invalid)
    }

    fn run(&self, _: &UsableVersion, key: &Key) -> Result<OperationOutput, Error> {
        let ciphertext = self.cipher.encrypt(key.stored(), self.plaintext);
        ciphertext.map(OperationOutput::public).map_err(|error| Error::Internal(error.to_string()))
    }
}

impl OperationItem for RawDecryption<'_> {
    fn key_use(&self) -> KeyUse {
        self.key_use
    }

    fn version_selector(&self) -> VersionSelector {
        VersionSelector {
            version: self.item.version,
            tries_all: self.tries_all,
            accepts_compromised: self.item.accept_compromised,
        }
    }

    fn bytes(&self) -> usize {
        self.item.ciphertext.len()
    }

    fn aad(&self) -> &[u8] {
        &self.item.cipher.aad
    }

    fn check(&self, key: &model::Key) -> Result<(), Error> {
        check::length("ciphertext", self.item.ciphertext.len(), PLAINTEXT_MAX + OVERHEAD_MAX)?;
        check_cipher(&self.item.cipher, key)
    }

    fn run(&self, _: &UsableVersion, key: &Key) -> Result<OperationOutput, Error> {
        let plaintext = self.item.cipher.decrypt(key.stored(), &self.item.ciphertext);
        plaintext.map(OperationOutput::secret).map_err(|_| Error::Cryptographic)
    }
}
