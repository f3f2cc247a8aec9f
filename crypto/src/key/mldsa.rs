//! ML-DSA signatures (FIPS 204), randomized ("hedged") and without pre-hashing ("pure").
//!
//! `aws-lc-rs` does not support context strings, so signatures with a context use the `ml-dsa`
//! crate. All others use AWS-LC.

use std::sync::OnceLock;

use aws_lc_rs::encoding::AsRawBytes;
use aws_lc_rs::signature::{
    self, KeyPair, PqdsaKeyPair, PqdsaSigningAlgorithm, PqdsaVerificationAlgorithm,
    UnparsedPublicKey,
};
use getrandom::SysRng;
use ml_dsa::{MlDsa44, MlDsa65, MlDsa87, MlDsaParams, Signature, SigningKey, VerifyingKey};
use model_types::Algorithm;

use super::{PublicKey, SigningInput, lookup, secret};
use crate::SecretBytes;

/// A function that signs a message with an ML-DSA context string.
type Signer = Box<dyn Fn(&[u8], &[u8]) -> Option<Vec<u8>> + Send + Sync>;
/// Verifies a signature, given the public key, message, context and signature.
type Verify = fn(&PublicKey, &[u8], &[u8], &[u8]) -> Option<()>;

/// The AWS-LC and `ml-dsa` implementations of one ML-DSA parameter set.
#[derive(Clone, Copy)]
pub(super) struct Parameters {
    signing: &'static PqdsaSigningAlgorithm,
    verification: &'static PqdsaVerificationAlgorithm,
    signer: fn(&[u8]) -> Option<Signer>,
    pub(super) verify_with_context: Verify,
}

impl Parameters {
    pub(super) fn for_algorithm(algorithm: Algorithm) -> Option<Self> {
        lookup(&PARAMETERS, &algorithm)
    }
}

const PARAMETERS: [(Algorithm, Parameters); 3] = [
    (
        Algorithm::MlDsa44,
        parameters::<MlDsa44>(&signature::ML_DSA_44_SIGNING, &signature::ML_DSA_44),
    ),
    (
        Algorithm::MlDsa65,
        parameters::<MlDsa65>(&signature::ML_DSA_65_SIGNING, &signature::ML_DSA_65),
    ),
    (
        Algorithm::MlDsa87,
        parameters::<MlDsa87>(&signature::ML_DSA_87_SIGNING, &signature::ML_DSA_87),
    ),
];

const fn parameters<P: MlDsaParams + 'static>(
    signing: &'static PqdsaSigningAlgorithm,
    verification: &'static PqdsaVerificationAlgorithm,
) -> Parameters
where
    SigningKey<P>: Send + Sync,
{
    Parameters {
        signing,
        verification,
        signer: signer::<P>,
        verify_with_context: verify_with_context::<P>,
    }
}

pub(super) struct MlDsaKey {
    parameters: Parameters,
    pair: PqdsaKeyPair,
    /// The signer for messages with a context. It is created lazily, because it takes tens of
    /// kilobytes and is rarely needed.
    with_context: OnceLock<Option<Signer>>,
}

impl MlDsaKey {
    pub(super) fn new(algorithm: Algorithm, seed: &[u8]) -> Option<Self> {
        let parameters = Parameters::for_algorithm(algorithm)?;
        let pair = PqdsaKeyPair::from_seed(parameters.signing, seed).ok()?;
        Some(Self { parameters, pair, with_context: OnceLock::new() })
    }

    pub(super) fn public(&self) -> &[u8] {
        self.pair.public_key().as_ref()
    }

    pub(super) fn sign(
        &self,
        seed: &SecretBytes,
        input: SigningInput<'_>,
        context: &[u8],
    ) -> Option<Vec<u8>> {
        let message = input.message()?;
        if !context.is_empty() {
            let sign = self.with_context.get_or_init(|| seed.expose(self.parameters.signer));
            return sign.as_ref()?(message, context);
        }
        let mut signature = vec![0; self.parameters.signing.signature_len()];
        self.pair.sign(message, &mut signature).ok()?;
        Some(signature)
    }
}

/// Expands a seed into the FIPS 204 private key encoding.
pub(super) fn expanded(algorithm: Algorithm, seed: &[u8]) -> Option<SecretBytes> {
    Some(secret(MlDsaKey::new(algorithm, seed)?.pair.private_key().as_raw_bytes().ok()?.as_ref()))
}

pub(super) fn verify(
    public: &PublicKey,
    input: SigningInput<'_>,
    context: &[u8],
    signature: &[u8],
) -> Option<()> {
    let parameters = Parameters::for_algorithm(public.algorithm)?;
    let message = input.message()?;
    if context.is_empty() {
        UnparsedPublicKey::new(parameters.verification, public.raw())
            .verify(message, signature)
            .ok()
    } else {
        (parameters.verify_with_context)(public, message, context, signature)
    }
}

fn signer<P: MlDsaParams + 'static>(seed: &[u8]) -> Option<Signer>
where
    SigningKey<P>: Send + Sync,
{
    let key = SigningKey::<P>::from_seed(seed.try_into().ok()?);
    Some(Box::new(move |message, context| {
        let signature = key.expanded_key().sign_randomized(message, context, &mut SysRng).ok()?;
        Some(signature.encode().to_vec())
    }))
}

fn verify_with_context<P: MlDsaParams>(
    public: &PublicKey,
    message: &[u8],
    context: &[u8],
    signature: &[u8],
) -> Option<()> {
    let signature = Signature::<P>::decode(signature.try_into().ok()?)?;
    let public = VerifyingKey::<P>::decode(public.raw().try_into().ok()?);
    public.verify_with_context(message, context, &signature).then_some(())
}
