//! Signs and verifies messages and digests.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use crypto::key::{DigestInput, Key, PublicKey, SigningInput};
use model_types::limits::{CONTEXT_MAX, MESSAGE_MAX};
use model_types::{
    Encoding, Family, HashAlgorithm, HashFunction, KeyUse, SaltLength, Scheme, Version,
};
use pipeline::Error;
use serde::{Deserialize, Serialize};

use super::derivation::check_context;
use super::perform::{LinkedStep, OperationItem, OperationOutput};
use super::select_versions::{UsableVersion, VersionSelector, needs_material};
use crate::keys::check;

/// The data to sign: a whole message, or a digest that the caller computed.
#[derive(Debug, Deserialize, Serialize)]
pub enum Signable {
    Message(Vec<u8>),
    Digest(Vec<u8>),
    /// The input to PKCS#1 v1.5 padding, which normally is a DER `DigestInfo`.
    DigestInfo(Vec<u8>),
    /// The claims of a JWT in JSON. The result is the whole token, whose header names the version.
    JwtClaims(Vec<u8>),
    /// Like `JwtClaims`, with the header's members besides `alg` and `kid`, in JSON without braces.
    JwtWithHeaders {
        headers: String,
        claims: Vec<u8>,
    },
}

impl Signable {
    /// For a JWT, returns its further header members and its claims.
    fn jwt(&self) -> Option<(&str, &[u8])> {
        match self {
            Self::JwtClaims(claims) => Some((r#""typ":"JWT""#, claims)),
            Self::JwtWithHeaders { headers, claims } => Some((headers, claims)),
            Self::Message(_) | Self::Digest(_) | Self::DigestInfo(_) => None,
        }
    }
}

/// One message or digest to sign, with the signature options.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct SignItem {
    pub what: Signable,
    pub scheme: Option<Scheme>,
    pub encoding: Option<Encoding>,
    /// For a derived key, the context that selects the key. Otherwise the signature's context string.
    pub context: Vec<u8>,
    #[serde(default, skip_serializing_if = "SaltLength::is_default")]
    pub salt_length: SaltLength,
    /// For RSA and ECDSA, replaces the hash function of `scheme`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hash: Option<HashFunction>,
    /// The version that signs; the primary one by default. Verification uses [`VerifyItem::version`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<Version>,
}

/// One signature to verify, with the data and options that it was made with.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct VerifyItem {
    pub signed: SignItem,
    pub signature: Vec<u8>,
    pub version: Option<Version>,
    pub accept_compromised: bool,
}

impl SignItem {
    /// Signs with the primary version, and with the algorithm that the key's JWK announces.
    pub fn for_jws(what: Signable) -> Self {
        Self {
            what,
            scheme: None,
            encoding: Some(Encoding::Jws),
            context: Vec::new(),
            salt_length: SaltLength::default(),
            hash: None,
            version: None,
        }
    }

    fn signed(&self) -> SigningInput<'_> {
        match &self.what {
            Signable::Message(message)
            | Signable::JwtClaims(message)
            | Signable::JwtWithHeaders { claims: message, .. } => SigningInput::Message(message),
            Signable::Digest(digest) | Signable::DigestInfo(digest) => SigningInput::Digest(digest),
        }
    }

    fn hash(&self, scheme: Scheme) -> Option<HashFunction> {
        self.hash.or(scheme.digest().map(HashAlgorithm::function))
    }

    /// Calls `operation` with the digest if the item has a parameter that `scheme` does not imply.
    fn with_custom_digest<T>(
        &self,
        (scheme, encoding): (Scheme, Encoding),
        operation: impl FnOnce(DigestInput<'_>) -> T,
    ) -> Result<Option<T>, Error> {
        let is_implied = self.hash.is_none() && self.salt_length.is_default();
        if is_implied && !matches!(self.what, Signable::DigestInfo(_)) {
            return Ok(None);
        }
        self.with_digest((scheme, encoding), operation)
    }

    /// Calls `operation` with the digest, unless `scheme` signs whole messages.
    fn with_digest<T>(
        &self,
        (scheme, encoding): (Scheme, Encoding),
        operation: impl FnOnce(DigestInput<'_>) -> T,
    ) -> Result<Option<T>, Error> {
        let (hash, digest) = match (&self.what, self.hash(scheme)) {
            (Signable::DigestInfo(encoded), _) => (None, encoded.clone()),
            (_, None) => return Ok(None),
            (Signable::Digest(digest), hash) => (hash, digest.clone()),
            (
                Signable::Message(message)
                | Signable::JwtClaims(message)
                | Signable::JwtWithHeaders { claims: message, .. },
                Some(hash),
            ) => (Some(hash), crypto::evp::digest(hash, message).map_err(check::crypto_error)?),
        };
        Ok(Some(operation(DigestInput {
            digest: &digest,
            hash,
            scheme,
            salt: self.salt_length,
            encoding,
        })))
    }

    fn check_sha1(&self, key: &model::Key) -> Result<(), Error> {
        if key.algorithm.family() == Family::Ecdsa
            && self.hash == Some(HashFunction::Sha1)
            && matches!(self.what, Signable::Message(_))
        {
            let message = "ECDSA signs a SHA-1 digest only if it is prehashed";
            return Err(Error::Invalid(message.into()));
        }
        Ok(())
    }

    fn signature_context(&self, key: &model::Key) -> &[u8] {
        if key.traits.is_derived() { &[] } else { &self.context }
    }

    fn scheme_and_encoding(&self, key: &model::Key) -> Result<(Scheme, Encoding), Error> {
        // A JWS must use the algorithm that the key's JWK announces.
        let announced = || key.jws_scheme().filter(|_| self.encoding == Some(Encoding::Jws));
        let scheme = self.scheme.or_else(announced);
        let scheme = check::one_of("scheme", key, key.algorithm.signing_schemes(), scheme)?;
        Ok((scheme, check::one_of("encoding", key, key.algorithm.encodings(), self.encoding)?))
    }
}

impl OperationItem for SignItem {
    fn key_use(&self) -> KeyUse {
        KeyUse::Sign
    }

    fn version_selector(&self) -> VersionSelector {
        VersionSelector::exact_or_primary(self.version)
    }

    fn bytes(&self) -> usize {
        let (Signable::Message(bytes)
        | Signable::Digest(bytes)
        | Signable::DigestInfo(bytes)
        | Signable::JwtClaims(bytes)
        | Signable::JwtWithHeaders { claims: bytes, .. }) = &self.what;
        bytes.len()
    }

    fn check(&self, key: &model::Key) -> Result<(), Error> {
        let (scheme, _) = self.scheme_and_encoding(key)?;
        let is_custom = self.hash.is_some() || matches!(self.what, Signable::DigestInfo(_));
        if is_custom && !matches!(key.algorithm.family(), Family::Rsa | Family::Ecdsa) {
            return Err(Error::UnsupportedForKey(format!(
                "{scheme} has no choice of hash function"
            )));
        }
        match (&self.what, self.hash(scheme)) {
            (Signable::DigestInfo(_), _)
                if key.algorithm.family() != Family::Rsa || scheme.is_pss() =>
            {
                return Err(Error::UnsupportedForKey(format!("{scheme} needs a hash function")));
            }
            (Signable::JwtClaims(_) | Signable::JwtWithHeaders { .. }, _)
                if key.traits.is_derived() =>
            {
                return Err(Error::UnsupportedForKey("a derived key cannot sign a JWT".into()));
            }
            (
                Signable::Message(message)
                | Signable::DigestInfo(message)
                | Signable::JwtClaims(message)
                | Signable::JwtWithHeaders { claims: message, .. },
                _,
            ) => {
                check::length("message", message.len(), MESSAGE_MAX)?;
            }
            (Signable::Digest(_), None) => {
                let tip = if scheme == Scheme::Ed25519 { ", or choose ed25519ph" } else { "" };
                let error =
                    format!("`digest`: {scheme} cannot sign a digest: send the `message`{tip}");
                return Err(Error::UnsupportedForKey(error));
            }
            (Signable::Digest(digest), Some(hash)) if digest.len() != hash.bytes() => {
                let actual = digest.len();
                let expected = hash.bytes();
                let error = format!(
                    "`digest` has {actual} bytes, but {scheme} needs a {hash} digest of \
                         {expected} bytes"
                );
                return Err(Error::invalid_field("digest", error));
            }
            (Signable::Digest(_), Some(_)) => {}
        }
        if !self.salt_length.is_default() && !scheme.is_pss() {
            return Err(Error::UnsupportedForKey(format!(
                "{scheme} has no salt: leave out `salt_length`"
            )));
        }
        if key.traits.is_derived() {
            return check_context("context", key, &self.context);
        }
        if !self.context.is_empty() && !matches!(scheme, Scheme::MlDsa | Scheme::Ed25519Ph) {
            return Err(Error::UnsupportedForKey(format!("`context` must be empty for {scheme}")));
        }
        check::length("context", self.context.len(), CONTEXT_MAX)
    }

    fn run(&self, usable: &UsableVersion, key: &Key) -> Result<OperationOutput, Error> {
        if let Some((headers, claims)) = self.what.jwt() {
            let (item, input) = jwt_input(headers, claims, usable)?;
            return Ok(jwt_output(&input, item.run(usable, key)?));
        }
        let (scheme, encoding) = self.scheme_and_encoding(&usable.key)?;
        self.check_sha1(&usable.key)?;
        usable.with_context(key, &self.context, |key| {
            let custom =
                self.with_custom_digest((scheme, encoding), |input| key.sign_digest(input))?;
            let signature = custom.unwrap_or_else(|| {
                key.sign(scheme, self.signed(), self.signature_context(&usable.key), encoding)
            });
            // The public key of a context is not stored, so only signing and verifying reveal it.
            let public = usable.key.traits.is_derived().then(|| key.public()).transpose();
            let public_key = public.map_err(check::crypto_error)?.map_or_default(|it| it.spki());
            Ok(OperationOutput {
                scheme: Some(scheme),
                public_key,
                ..OperationOutput::public(signature.map_err(check::crypto_error)?)
            })
        })
    }

    fn run_linked(&self, usable: &UsableVersion) -> Result<LinkedStep, Error> {
        let jwt = self.what.jwt().map(|(headers, claims)| jwt_input(headers, claims, usable));
        let jwt = jwt.transpose()?;
        let item = jwt.as_ref().map_or(self, |(item, _)| item);
        let (scheme, encoding) = item.scheme_and_encoding(&usable.key)?;
        item.check_sha1(&usable.key)?;
        let public = usable.public()?;
        let pending =
            item.with_digest((scheme, encoding), |input| public.prepare_signature(input))?;
        let pending = pending.ok_or_else(|| needs_material(&usable.key))?;
        let finish = move |signature| {
            let output =
                OperationOutput { scheme: Some(scheme), ..OperationOutput::public(signature) };
            match jwt {
                Some((_, input)) => jwt_output(&input, output),
                None => output,
            }
        };
        Ok(LinkedStep::Sign(pending.map_err(check::crypto_error)?.into(), Box::new(finish)))
    }
}

/// Returns the item that signs a JWT, and the JWT's header and claims.
fn jwt_input(
    headers: &str,
    claims: &[u8],
    usable: &UsableVersion,
) -> Result<(SignItem, String), Error> {
    let UsableVersion { key: stored, version, .. } = usable;
    let algorithm = Scheme::jws_name(stored.algorithm, stored.jws_scheme())
        .ok_or_else(|| Error::UnsupportedForKey("the key has no JWS algorithm".into()))?;
    // A key's name has no character that JSON escapes.
    let header = format!(r#"{{"alg":"{algorithm}","kid":"{}:{version}",{headers}}}"#, stored.name);
    let input = [header.as_bytes(), claims].map(|part| URL_SAFE_NO_PAD.encode(part)).join(".");
    Ok((SignItem::for_jws(Signable::Message(input.clone().into_bytes())), input))
}

fn jwt_output(input: &str, signed: OperationOutput) -> OperationOutput {
    let jwt = format!("{input}.{}", URL_SAFE_NO_PAD.encode(&signed.bytes));
    OperationOutput { bytes: jwt.into_bytes(), ..signed }
}

impl OperationItem for VerifyItem {
    fn key_use(&self) -> KeyUse {
        KeyUse::Verify
    }

    fn version_selector(&self) -> VersionSelector {
        VersionSelector::any(self.version, self.accept_compromised)
    }

    fn bytes(&self) -> usize {
        self.signed.bytes()
    }

    fn check(&self, key: &model::Key) -> Result<(), Error> {
        self.signed.check(key)
    }

    fn run(&self, usable: &UsableVersion, key: &Key) -> Result<OperationOutput, Error> {
        let public = if usable.key.traits.is_derived() {
            usable.with_context(key, &self.signed.context, |key| {
                key.public().map_err(check::crypto_error)
            })?
        } else {
            usable.public()?
        };
        self.verify(usable, &public)
    }

    fn run_linked(&self, usable: &UsableVersion) -> Result<LinkedStep, Error> {
        self.verify(usable, &usable.public()?).map(LinkedStep::Done)
    }
}

impl VerifyItem {
    fn verify(&self, usable: &UsableVersion, public: &PublicKey) -> Result<OperationOutput, Error> {
        let Self { signed, signature, .. } = self;
        let (scheme, encoding) = signed.scheme_and_encoding(&usable.key)?;
        let custom = signed.with_custom_digest((scheme, encoding), |input| {
            public.verify_digest(input, signature)
        })?;
        let is_valid = custom.unwrap_or_else(|| {
            public.verify(
                scheme,
                signed.signed(),
                signed.signature_context(&usable.key),
                encoding,
                signature,
            )
        });
        let public_key = if usable.key.traits.is_derived() { public.spki() } else { Vec::new() };
        Ok(OperationOutput { public_key, ..OperationOutput::verdict(is_valid) })
    }
}
