//! Signatures under checkpoints (c2sp.org/signed-note): Ed25519 of the log key, ECDSA of members.

use audit::Checkpoint;
use aws_lc_rs::signature::{ECDSA_P256_SHA256_ASN1, UnparsedPublicKey};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ed25519_dalek::{Signature, Signer, SigningKey, VerifyingKey};

use crate::{SecretBytes, sha256};

const ED25519: u8 = 1;
/// An uncompressed point of P-256, with which its `SubjectPublicKeyInfo` ends.
const POINT_BYTES: usize = 65;

/// The private half of a log key. It is wiped when it is dropped.
#[derive(Debug)]
pub struct LogSigner(SigningKey);

impl LogSigner {
    pub fn new(seed: &SecretBytes) -> Option<Self> {
        seed.expose(|seed| SigningKey::try_from(seed).ok()).map(Self)
    }

    pub fn vkey(&self, origin: &str) -> String {
        let public = self.0.verifying_key();
        let id = hex::encode(Verifier::of_log(origin, public).id);
        format!("{origin}+{id}+{}", STANDARD.encode([&[ED25519][..], public.as_bytes()].concat()))
    }

    /// Its line under the checkpoint.
    pub fn sign(&self, checkpoint: &Checkpoint) -> String {
        let signature = self.0.sign(checkpoint.to_string().as_bytes());
        Verifier::of_log(&checkpoint.origin, self.0.verifying_key()).line(&signature.to_bytes())
    }
}

/// A public key with its name.
#[derive(Clone, Debug)]
pub struct Verifier {
    name: String,
    id: [u8; 4],
    key: PublicKey,
}

#[derive(Clone, Debug)]
enum PublicKey {
    Log(VerifyingKey),
    Member(Vec<u8>),
}

impl Verifier {
    /// Reads the verifier key of a log: `name+id+key`.
    pub fn parse(vkey: &str) -> Option<Self> {
        let (name, rest) = vkey.split_once('+')?;
        let (id, key) = rest.split_once('+')?;
        let key =
            VerifyingKey::try_from(STANDARD.decode(key).ok()?.strip_prefix(&[ED25519])?).ok()?;
        Some(Self::of_log(name, key)).filter(|it| hex::encode(it.id) == id)
    }

    fn of_log(name: &str, key: VerifyingKey) -> Self {
        let id = sha256(&[name.as_bytes(), &[b'\n', ED25519], key.as_bytes()].concat());
        Self { name: name.to_owned(), id: id.as_chunks().0[0], key: PublicKey::Log(key) }
    }

    /// `spki` is that of its identity key.
    pub fn of_member(origin: &str, node: u64, spki: &[u8]) -> Self {
        let point = spki[spki.len().saturating_sub(POINT_BYTES)..].to_vec();
        Self {
            name: format!("{origin}/node/{node}"),
            id: sha256(spki).as_chunks().0[0],
            key: PublicKey::Member(point),
        }
    }

    pub fn line(&self, signature: &[u8]) -> String {
        format!("\u{2014} {} {}\n", self.name, STANDARD.encode([&self.id, signature].concat()))
    }

    pub fn verifies(&self, text: &str, signature: &[u8]) -> bool {
        match &self.key {
            PublicKey::Log(key) => Signature::from_slice(signature)
                .and_then(|it| key.verify_strict(text.as_bytes(), &it))
                .is_ok(),
            PublicKey::Member(point) => UnparsedPublicKey::new(&ECDSA_P256_SHA256_ASN1, point)
                .verify(text.as_bytes(), signature)
                .is_ok(),
        }
    }

    /// Whether the first line of this key under the note is good. Lines of other keys are ignored.
    pub fn has_signed(&self, note: &str) -> bool {
        let Some(end) = note.rfind("\n\n") else { return false };
        let prefix = format!("\u{2014} {} ", self.name);
        let mut own = note[end..]
            .lines()
            .filter_map(|line| STANDARD.decode(line.strip_prefix(&prefix)?).ok());
        own.find(|bytes| bytes.starts_with(&self.id))
            .is_some_and(|bytes| self.verifies(&note[..=end], &bytes[4..]))
    }
}
