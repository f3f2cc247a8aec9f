//! Signatures and MACs. Messages are hashed here where the scheme allows it, so they can have any length.

use aws_lc_rs::digest::Context;
use model_types::{Encoding, SaltLength, Scheme};
use wire::{Bytes64, Mac, MakeMac, PLAINTEXT_MAX, Sign, Signature, Verified, Verify, VerifyMac};

use crate::cluster::Cluster;
use crate::error::{Result, ensure, error};
use crate::mechanism::{Hash, Kind, Mechanism, Parameters};
use crate::object::KeyVersion;

const ED25519_CONTEXT_MAX: usize = 255;

#[derive(Clone)]
pub(super) struct SignatureOperation {
    key: KeyVersion,
    method: Method,
    input: Input,
    salt: SaltLength,
    context: Bytes64,
}

/// What the cluster signs.
#[derive(Clone, Copy)]
enum Method {
    Digest(Scheme, Hash),
    /// A digest inside a `DigestInfo`, which names its hash function.
    DigestInfo,
    /// A digest of an unknown hash function.
    EcdsaDigest,
    Ed25519Message,
    Hmac,
}

#[derive(Clone)]
enum Input {
    Hashed(Box<Context>),
    Buffered(Vec<u8>),
}

impl SignatureOperation {
    pub(super) fn new(key: KeyVersion, mechanism: Mechanism) -> Result<Self> {
        let mut salt = SaltLength::default();
        let mut context = Bytes64::default();
        let (method, hash) = match (mechanism.kind, mechanism.parameters) {
            (Kind::RsaPkcs1(Some(hash)), _) => (Method::Digest(hash.pkcs1(), hash), Some(hash)),
            (Kind::RsaPkcs1(None), _) => (Method::DigestInfo, None),
            (Kind::Ecdsa(Some(hash)), _) => (Method::Digest(hash.ecdsa(), hash), Some(hash)),
            (Kind::Ecdsa(None), _) => (Method::EcdsaDigest, None),
            (Kind::RsaPss(own), Parameters::Pss { hash, mask, salt_bytes }) => {
                let hash = Hash::with_mask(hash, mask)?;
                let longest = key.bytes() - hash.bytes() - 2;
                let bytes = u16::try_from(salt_bytes).ok();
                let bytes =
                    bytes.filter(|_| salt_bytes <= longest && own.is_none_or(|own| own == hash));
                salt = SaltLength::Bytes(bytes.ok_or_else(|| {
                    error!(
                        CKR_MECHANISM_PARAM_INVALID,
                        "the hash must be that of the mechanism, and the salt must have at most \
                         {longest} bytes"
                    )
                })?);
                (Method::Digest(hash.pss(), hash), own)
            }
            (Kind::EdDsa, Parameters::EdDsa { is_prehashed: true, context: given })
                if given.len() <= ED25519_CONTEXT_MAX =>
            {
                context = given.into();
                (Method::Digest(Scheme::Ed25519Ph, Hash::Sha512), Some(Hash::Sha512))
            }
            (Kind::EdDsa, Parameters::EdDsa { .. }) => {
                return Err(error!(
                    CKR_MECHANISM_PARAM_INVALID,
                    "CK_EDDSA_PARAMS must have phFlag, and a context of at most {ED25519_CONTEXT_MAX} bytes"
                ));
            }
            (Kind::EdDsa, _) => (Method::Ed25519Message, None),
            (Kind::Hmac(_), _) => (Method::Hmac, None),
            _ => return Err(error!(CKR_MECHANISM_INVALID)),
        };
        let input = match hash {
            Some(hash) => Input::Hashed(Box::new(Context::new(hash.function()))),
            None => Input::Buffered(Vec::new()),
        };
        Ok(Self { key, method, input, salt, context })
    }

    /// The length of the signature.
    pub(super) fn length(&self) -> usize {
        match self.key.key_type {
            cryptoki_sys::CKK_EC | cryptoki_sys::CKK_EC_EDWARDS => 2 * self.key.bytes(),
            _ => self.key.bytes(),
        }
    }

    pub(super) fn update(&mut self, part: &[u8]) -> Result<()> {
        match &mut self.input {
            Input::Hashed(context) => context.update(part),
            Input::Buffered(all) => {
                ensure!(
                    part.len() <= PLAINTEXT_MAX - all.len(),
                    CKR_DATA_LEN_RANGE,
                    "the input of this mechanism must have at most {PLAINTEXT_MAX} bytes"
                );
                all.extend(part);
            }
        }
        Ok(())
    }

    pub(super) fn sign(&self, cluster: &Cluster) -> Result<Vec<u8>> {
        let KeyVersion { key, version, .. } = self.key;
        let request = self.request()?;
        if let Method::Hmac = self.method {
            let message = request.message.unwrap_or_default();
            let body = MakeMac { message, version: Some(version) };
            return Ok(cluster.operate::<Mac>(key, "mac", &body)?.mac.0);
        }
        let body = Sign { version: Some(version), ..request };
        let signature = cluster.operate::<Signature>(key, "sign", &body)?.signature;
        let signature = Bytes64::parse(&signature);
        Ok(signature.map_err(|reason| error!(CKR_DEVICE_ERROR, "the signature is {reason}"))?.0)
    }

    pub(super) fn verify(&self, cluster: &Cluster, signature: &[u8]) -> Result<()> {
        let Sign { message, digest, scheme, encoding, context, salt_length, .. } =
            self.request()?;
        ensure!(signature.len() == self.length(), CKR_SIGNATURE_LEN_RANGE);
        let signature = Bytes64(signature.to_vec());
        let version = Some(self.key.version);
        let verified: Verified = if let Method::Hmac = self.method {
            let message = message.unwrap_or_default();
            let body = VerifyMac { message, mac: signature, version, accept_compromised: false };
            cluster.operate(self.key.key, "verify-mac", &body)?
        } else {
            let body = Verify {
                message,
                digest,
                signature: signature.to_string(),
                scheme,
                encoding,
                context,
                version,
                accept_compromised: false,
                salt_length,
            };
            cluster.operate(self.key.key, "verify", &body)?
        };
        ensure!(verified.valid, CKR_SIGNATURE_INVALID);
        Ok(())
    }

    fn request(&self) -> Result<Sign> {
        let input = match &self.input {
            Input::Hashed(context) => context.clone().finish().as_ref().to_vec(),
            Input::Buffered(all) => all.clone(),
        };
        let request = Sign {
            encoding: Some(Encoding::Raw),
            context: self.context.clone(),
            salt_length: self.salt,
            ..Sign::default()
        };
        let (scheme, digest) = match self.method {
            Method::Ed25519Message | Method::Hmac => {
                return Ok(Sign { message: Some(input.into()), ..request });
            }
            Method::Digest(scheme, hash) => {
                let bytes = hash.bytes();
                ensure!(
                    input.len() == bytes,
                    CKR_DATA_LEN_RANGE,
                    "the digest must have {bytes} bytes"
                );
                (scheme, input)
            }
            Method::DigestInfo => {
                ensure!(
                    input.len() <= self.key.bytes() - 11,
                    CKR_DATA_LEN_RANGE,
                    "the input is too long"
                );
                split_digest_info(&input)?
            }
            Method::EcdsaDigest => fit_ecdsa_digest(&input, self.key.bytes())?,
        };
        Ok(Sign { digest: Some(digest.into()), scheme: Some(scheme), ..request })
    }
}

fn split_digest_info(input: &[u8]) -> Result<(Scheme, Vec<u8>)> {
    let split = |hash: Hash| {
        let digest = input.strip_prefix(hash.digest_info_prefix())?;
        (digest.len() == hash.bytes()).then(|| (hash.pkcs1(), digest.to_vec()))
    };
    Hash::ALL.into_iter().find_map(split).ok_or_else(|| {
        error!(
            CKR_DATA_INVALID,
            "CKM_RSA_PKCS needs the DigestInfo of a SHA-256, SHA-384 or SHA-512 digest"
        )
    })
}

/// Converts a digest of any length to one that the API accepts and that has the same signatures.
/// ECDSA reads a digest as a number, after cutting it to the size of the curve.
fn fit_ecdsa_digest(digest: &[u8], curve_bytes: usize) -> Result<(Scheme, Vec<u8>)> {
    let exact = Hash::ALL.into_iter().find(|hash| hash.bytes() == digest.len());
    let largest = Hash::ALL.into_iter().rfind(|hash| hash.bytes() <= curve_bytes);
    let hash = exact.or(largest).unwrap_or(Hash::Sha256);
    let used = if exact.is_some() { digest } else { &digest[..digest.len().min(curve_bytes)] };
    ensure!(
        (1..=hash.bytes()).contains(&used.len()),
        CKR_DATA_LEN_RANGE,
        "the digest must not be empty, and must have at most 64 bytes for P-521"
    );
    Ok((hash.ecdsa(), [&vec![0; hash.bytes() - used.len()], used].concat()))
}
