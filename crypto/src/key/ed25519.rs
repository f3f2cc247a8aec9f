//! Ed25519 using AWS-LC, and Ed25519ph using `ed25519-dalek` (RFC 8032).

use aws_lc_rs::signature::{ED25519, Ed25519KeyPair, KeyPair, UnparsedPublicKey};
use ed25519_dalek::{Signature, SigningKey, VerifyingKey};
use model_types::Scheme;
use sha2::digest::consts::U64;
use sha2::digest::{FixedOutput, HashMarker, Output, OutputSizeUser, Update};

use super::SigningInput;

pub(super) struct Ed25519Key {
    pure: Ed25519KeyPair,
    prehashed: SigningKey,
}

impl Ed25519Key {
    pub(super) fn new(seed: &[u8]) -> Option<Self> {
        let prehashed = SigningKey::from_bytes(seed.try_into().ok()?);
        Some(Self { pure: Ed25519KeyPair::from_seed_unchecked(seed).ok()?, prehashed })
    }

    pub(super) fn public(&self) -> &[u8] {
        self.pure.public_key().as_ref()
    }

    pub(super) fn sign(
        &self,
        scheme: Scheme,
        input: SigningInput<'_>,
        context: &[u8],
    ) -> Option<Vec<u8>> {
        if scheme == Scheme::Ed25519 {
            return Some(self.pure.try_sign(input.message()?).ok()?.as_ref().to_vec());
        }
        let signature = self
            .prehashed
            .sign_prehashed(PrecomputedDigest::from_input(input)?, Some(context))
            .ok()?;
        Some(signature.to_bytes().to_vec())
    }
}

pub(super) fn verify(
    public: &[u8],
    scheme: Scheme,
    input: SigningInput<'_>,
    context: &[u8],
    signature: &[u8],
) -> Option<()> {
    if scheme == Scheme::Ed25519 {
        return UnparsedPublicKey::new(&ED25519, public).verify(input.message()?, signature).ok();
    }
    let signature = Signature::from_slice(signature).ok()?;
    let public = VerifyingKey::try_from(public).ok()?;
    public
        .verify_prehashed_strict(PrecomputedDigest::from_input(input)?, Some(context), &signature)
        .ok()
}

/// Presents a precomputed SHA-512 digest as a hasher. `ed25519-dalek` accepts only a hasher, which
/// it finalizes without adding data.
#[derive(Default)]
struct PrecomputedDigest(Output<sha2::Sha512>);

impl PrecomputedDigest {
    fn from_input(input: SigningInput<'_>) -> Option<Self> {
        input.digest(Scheme::Ed25519Ph)?.as_ref().try_into().ok().map(Self)
    }
}

impl HashMarker for PrecomputedDigest {}

impl OutputSizeUser for PrecomputedDigest {
    type OutputSize = U64;
}

impl Update for PrecomputedDigest {
    fn update(&mut self, _: &[u8]) {
        unreachable!("nothing is added to a finished digest");
    }
}

impl FixedOutput for PrecomputedDigest {
    fn finalize_into(self, digest: &mut Output<Self>) {
        *digest = self.0;
    }
}
