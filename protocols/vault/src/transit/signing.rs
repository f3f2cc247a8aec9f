//! Makes and verifies signatures.

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use crypto::key::PublicKey;
use gateway::requests::{Sign, Verify};
use gateway::{OperationResult, SignItem, Signable, VerifyItem};
use model_types::{Algorithm, Encoding, Family, HashFunction, SaltLength, Scheme};

use super::batch::{Batch, run, split_versioned, versioned_in};
use super::hash_choice::{HashChoice, reads_either_field};
use super::tools::hash_function;
use crate::call::{Call, HandlerResult, NamedKey};
use crate::error::{KeyOperation, VaultError};
use crate::fields::{Fields, decode_base64};
use crate::reply::Object;

/// One hash function for each size of digest.
const DIGESTS: [HashFunction; 5] = [
    HashFunction::Sha1,
    HashFunction::Sha224,
    HashFunction::Sha256,
    HashFunction::Sha384,
    HashFunction::Sha512,
];

/// The options of a request, which apply to all its items.
#[derive(Clone, Copy)]
struct SignatureOptions {
    /// `None` if the input is a PKCS#1 `DigestInfo`.
    hash: Option<HashFunction>,
    is_prehashed: bool,
    /// `None` if `signature_algorithm` is unknown, which matters only for an RSA key.
    is_pss: Option<bool>,
    is_jws: bool,
    salt: SaltLength,
}

impl SignatureOptions {
    fn read(call: &Call<'_>, hash: &str) -> Result<Self, VaultError> {
        let fields = &call.fields;
        fields.reject(&["signature_context"])?;
        let hash =
            match hash {
                "none" => None,
                name => Some(hash_function(name).ok_or_else(|| {
                    VaultError::invalid(format!("invalid hash algorithm {name:?}"))
                })?),
            };
        let is_jws = match &*fields.text("marshaling_algorithm")? {
            "" | "asn1" => false,
            "jws" => true,
            other => return Err(VaultError::invalid(format!("invalid marshaling type {other:?}"))),
        };
        let is_pss = match &*fields.text("signature_algorithm")? {
            "" | "pss" => Some(true),
            "pkcs1v15" => Some(false),
            _ => None,
        };
        let salt = match &*fields.text("salt_length")?.to_ascii_lowercase() {
            "" | "auto" | "0" => SaltLength::Auto,
            "hash" | "-1" => SaltLength::Hash,
            other => SaltLength::Bytes(other.parse().map_err(|_| {
                VaultError::invalid(format!(
                    "salt length neither 'auto', 'hash', nor an int from -1 on: {other}"
                ))
            })?),
        };
        let is_prehashed = fields.flag("prehashed")?;
        if hash.is_none() && (!is_prehashed || is_pss != Some(false)) {
            return Err(VaultError::invalid(
                "hash_algorithm=none requires both prehashed=true and signature_algorithm=pkcs1v15",
            ));
        }
        Ok(Self { hash, is_prehashed, is_pss, is_jws, salt })
    }

    /// Rejects the options that the key's type does not support. This reveals that type, so it is
    /// called after the leader has authorized the caller.
    fn check_supported(self, named: &NamedKey) -> Result<(), VaultError> {
        let Some(algorithm) = named.key.as_ref().map(|key| key.algorithm) else { return Ok(()) };
        if self.is_prehashed && algorithm == Algorithm::Ed25519 {
            return Err(VaultError::rejected(
                "only Pure Ed25519 signatures supported, prehashed must be false",
            ));
        }
        if self.is_pss.is_none() && algorithm.family() == Family::Rsa {
            return Err(VaultError::rejected(
                "unsupported rsa signature algorithm: it must be pss or pkcs1v15",
            ));
        }
        Ok(())
    }

    /// Builds an item with the options that apply to the key. Vault ignores the others.
    fn item(self, named: &NamedKey, item: &Fields<'_>) -> Result<SignItem, VaultError> {
        let input = item.bytes("input")?;
        let context = named.derivation_context(item)?;
        let mut signed = SignItem {
            what: Signable::Message(Vec::new()),
            scheme: None,
            encoding: None,
            context,
            salt_length: SaltLength::default(),
            hash: self.hash,
            version: None,
        };
        match named.key.as_ref().map(|key| key.algorithm.family()) {
            Some(Family::Rsa) if self.is_pss != Some(false) => {
                (signed.scheme, signed.salt_length) = (Some(Scheme::RsaPssSha256), self.salt);
            }
            Some(Family::Rsa) => signed.scheme = Some(Scheme::RsaPkcs1Sha256),
            Some(Family::Ecdsa) => {
                signed.encoding = Some(if self.is_jws { Encoding::Raw } else { Encoding::Der });
                if self.is_prehashed {
                    // An ECDSA signature does not say which hash function made the digest.
                    signed.hash = DIGESTS.into_iter().find(|digest| digest.bytes() == input.len());
                    signed.hash = signed.hash.or(self.hash).or(Some(HashFunction::Sha256));
                }
            }
            _ => return Ok(SignItem { what: Signable::Message(input), hash: None, ..signed }),
        }
        signed.what = match (signed.hash, self.is_prehashed) {
            (None, _) => Signable::DigestInfo(input),
            (Some(_), true) => Signable::Digest(input),
            (Some(_), false) => Signable::Message(input),
        };
        Ok(signed)
    }
}

pub(crate) async fn sign(call: &Call<'_>) -> HandlerResult {
    let batch = Batch::read(&call.fields)?;
    let (named, version, hash) = HashChoice::for_signature(call)?.resolve(call).await?;
    let options = SignatureOptions::read(call, &hash)?;
    let parsed = batch.parse(|item| {
        require_input(&batch, item)?;
        Ok((SignItem { version, ..options.item(&named, item)? }, version))
    })?;
    let render = |_, result: OperationResult| {
        options.check_supported(&named)?;
        let encoding = if options.is_jws { &URL_SAFE_NO_PAD } else { &STANDARD };
        let signature = versioned_in(encoding, result.version, &result.bytes);
        let object =
            Object::default().with("signature", signature).with("key_version", result.version.0);
        Ok(match PublicKey::from_spki(Algorithm::Ed25519, &result.public_key) {
            Some(derived) => {
                let text = STANDARD.encode(derived.raw());
                // Vault spells this field differently in a batch.
                let object =
                    if batch.is_list() { object.with("publickey", &text[..]) } else { object };
                object.with("public_key", text)
            }
            None => object,
        })
    };
    let request = |items| Sign { name: named.name.clone(), items };
    batch.reply(run(call, named.context(KeyOperation::Sign), parsed, request, render).await?)
}

pub(crate) async fn verify(call: &Call<'_>) -> HandlerResult {
    let batch = Batch::read(&call.fields)?;
    let kind_of = |item: &Fields<'_>| {
        Ok::<_, VaultError>((!item.text("signature")?.is_empty(), !item.text("hmac")?.is_empty()))
    };
    let kinds = batch.items().iter().map(kind_of).collect::<Result<Vec<_>, _>>()?;
    match (kinds[0], kinds.iter().all(|kind| *kind == kinds[0])) {
        ((true, false), true) => verify_signatures(call, &batch).await,
        ((false, true), true) => super::hmac::verify(call, &batch).await,
        ((false, false), true) => {
            Err(VaultError::invalid("neither a 'signature' nor an 'hmac' were given to verify"))
        }
        ((true, true), true) => Err(VaultError::invalid("provide one of 'signature' or 'hmac'")),
        (_, false) => Err(VaultError::invalid(
            "elements of batch_input must all provide 'signature' or all provide 'hmac'",
        )),
    }
}

async fn verify_signatures(call: &Call<'_>, batch: &Batch<'_>) -> HandlerResult {
    let choice = HashChoice::for_signature(call)?;
    let named = call.named_key().await?;
    let mut verdicts = verify_with(call, batch, &named, &choice.by_vault).await?;

    // A version from release 0.3 may have signed under either rule, if it was migrated from Vault.
    let is_old = |item: &Fields<'_>| {
        let version = item.text("signature").and_then(|text| Ok(split_versioned(&text, "")?.0));
        reads_either_field(&named, version.ok())
    };
    if choice.depends_on_version() && batch.items().iter().any(is_old) {
        let by_old_rule = verify_with(call, batch, &named, &choice.by_either_field).await?;
        for ((verdict, old), item) in verdicts.iter_mut().zip(by_old_rule).zip(batch.items()) {
            if is_old(item) && *verdict != Ok(true) {
                *verdict = old;
            }
        }
    }
    batch.reply(with_verdicts(verdicts, batch))
}

async fn verify_with(
    call: &Call<'_>,
    batch: &Batch<'_>,
    named: &NamedKey,
    hash: &str,
) -> Result<Vec<Result<bool, VaultError>>, VaultError> {
    let options = SignatureOptions::read(call, hash)?;
    let parsed = batch.parse(|item| {
        require_input(batch, item)?;
        let text = item.text("signature")?;
        let (version, base64) = split_versioned(&text, "signature")?;
        let signature = if options.is_jws {
            URL_SAFE_NO_PAD.decode(base64).ok()
        } else {
            decode_base64(base64).map(|bytes| bytes.to_vec())
        };
        let signature =
            signature.ok_or_else(|| VaultError::invalid("invalid base64 signature value"))?;
        let signed = options.item(named, item)?;
        Ok((
            VerifyItem { signed, signature, version: Some(version), accept_compromised: false },
            Some(version),
        ))
    })?;
    let is_unreadable = |item: &VerifyItem| {
        item.signed.encoding == Some(Encoding::Der)
            && !crypto::key::is_der_signature(&item.signature)
    };
    // This depends on the key's type, so it is reported only after the leader has authorized the caller.
    let unreadable: Vec<_> = parsed
        .iter()
        .map(|result| result.as_ref().is_ok_and(|(item, _)| is_unreadable(item)))
        .collect();
    let render = |position: usize, result: OperationResult| {
        options.check_supported(named)?;
        if unreadable[position] {
            return Err(VaultError::rejected("supplied signature is invalid"));
        }
        Ok(!result.is_invalid)
    };
    let request = |items| Verify { name: named.name.clone(), items };
    run(call, named.context(KeyOperation::Verify), parsed, request, render).await
}

/// Vault's items of a batch have `valid` even if they have an error.
pub(super) fn with_verdicts(
    results: Vec<Result<bool, VaultError>>,
    batch: &Batch<'_>,
) -> super::batch::ItemResults {
    let is_item_error =
        |error: &VaultError| batch.is_list() && error.status() != axum::http::StatusCode::FORBIDDEN;
    let add = |error: VaultError| {
        if is_item_error(&error) {
            Ok(Object::default().with("valid", false).with("error", error.parts().1))
        } else {
            Err(error)
        }
    };
    let render = |is_valid: bool| Object::default().with("valid", is_valid);
    results.into_iter().map(|result| result.map(render).or_else(add)).collect()
}

/// A request's only item may lack its input, which is then empty.
fn require_input(batch: &Batch<'_>, item: &Fields<'_>) -> Result<(), VaultError> {
    if batch.is_list() && !item.has("input") {
        Err(VaultError::invalid("missing input"))
    } else {
        Ok(())
    }
}
