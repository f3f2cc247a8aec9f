//! Signatures on audit log checkpoints (c2sp.org/signed-note). The audit log's own key signs with
//! Ed25519, cluster members sign with ECDSA, and external witnesses add cosignatures
//! (c2sp.org/tlog-cosignature).

use aws_lc_rs::signature::{ECDSA_P256_SHA256_ASN1, ML_DSA_44, UnparsedPublicKey};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ed25519_dalek::{Signature, Signer, SigningKey, VerifyingKey};
use merkle_log::Checkpoint;

use crate::{SecretBytes, sha256};

const ED25519: u8 = 1;
const COSIGNATURE_ED25519: u8 = 4;
const COSIGNATURE_ML_DSA: u8 = 6;
const ML_DSA_KEY_BYTES: usize = 1_312;
/// The length of the uncompressed P-256 point at the end of a `SubjectPublicKeyInfo`.
const POINT_BYTES: usize = 65;

/// The private key that signs audit log checkpoints. It is zeroized on drop.
#[derive(Debug)]
pub struct LogSigner(SigningKey);

impl LogSigner {
    /// Creates a signer from an Ed25519 seed. Returns `None` unless the seed has 32 bytes.
    pub fn new(seed: &SecretBytes) -> Option<Self> {
        seed.expose(|seed| SigningKey::try_from(seed).ok()).map(Self)
    }

    /// Returns the verifier key in the signed-note format, `name+id+key`.
    pub fn vkey(&self, origin: &str) -> String {
        let public = self.0.verifying_key();
        let id = hex::encode(Verifier::for_log(origin, public).id);
        format!("{origin}+{id}+{}", STANDARD.encode([&[ED25519][..], public.as_bytes()].concat()))
    }

    /// Signs a checkpoint and returns the signature line to append to it.
    pub fn sign(&self, checkpoint: &Checkpoint) -> String {
        let signature = self.0.sign(checkpoint.to_string().as_bytes());
        Verifier::for_log(&checkpoint.origin, self.0.verifying_key()).line(&signature.to_bytes())
    }
}

/// A named public key that verifies signatures on checkpoints.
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
    WitnessEd25519(VerifyingKey),
    WitnessMlDsa(Vec<u8>),
}

impl Verifier {
    /// Parses an audit log's public key from the signed-note verifier key format, `name+id+key`.
    pub fn parse(vkey: &str) -> Option<Self> {
        Self::parse_any(vkey).filter(|it| matches!(it.key, PublicKey::Log(_)))
    }

    /// Parses the public key of a witness, an external service that cosigns audit log checkpoints.
    /// The key is first normalized with [`cosigner_vkey`].
    pub fn parse_witness(vkey: &str) -> Option<Self> {
        Self::parse_any(&cosigner_vkey(vkey))
    }

    fn parse_any(vkey: &str) -> Option<Self> {
        let (name, rest) = vkey.split_once('+').filter(|(name, _)| merkle_log::is_name(name))?;
        let (stated_id, typed) = rest.split_once('+')?;
        let typed = STANDARD.decode(typed).ok()?;
        let key = match typed.split_first()? {
            (&ED25519, key) => PublicKey::Log(key.try_into().ok()?),
            (&COSIGNATURE_ED25519, key) => PublicKey::WitnessEd25519(key.try_into().ok()?),
            (&COSIGNATURE_ML_DSA, key) if key.len() == ML_DSA_KEY_BYTES => {
                PublicKey::WitnessMlDsa(key.to_vec())
            }
            _ => return None,
        };
        let id = key_id(name, &typed);
        (hex::encode(id) == stated_id).then(|| Self { name: name.to_owned(), id, key })
    }

    fn for_log(name: &str, key: VerifyingKey) -> Self {
        let id = key_id(name, &[&[ED25519][..], key.as_bytes()].concat());
        Self { name: name.to_owned(), id, key: PublicKey::Log(key) }
    }

    pub fn name(&self) -> &str {
        &self.name
    }

    /// Creates the verifier for a cluster member. `spki` is the member's public identity key.
    pub fn for_member(origin: &str, node: u64, spki: &[u8]) -> Self {
        let point = spki[spki.len().saturating_sub(POINT_BYTES)..].to_vec();
        Self {
            name: format!("{origin}/node/{node}"),
            id: sha256(spki).as_chunks().0[0],
            key: PublicKey::Member(point),
        }
    }

    /// Formats a signature as a signed-note signature line.
    pub fn line(&self, signature: &[u8]) -> String {
        format!("\u{2014} {} {}\n", self.name, STANDARD.encode([&self.id, signature].concat()))
    }

    /// Returns whether `signature` is this key's valid signature or cosignature over the checkpoint
    /// `text`.
    pub fn verifies(&self, text: &str, signature: &[u8]) -> bool {
        let ed25519 = |key: &VerifyingKey, text: &str, signature| {
            Signature::from_slice(signature)
                .and_then(|it| key.verify_strict(text.as_bytes(), &it))
                .is_ok()
        };
        match (&self.key, signature.split_first_chunk()) {
            (PublicKey::Log(key), _) => ed25519(key, text, signature),
            (PublicKey::Member(point), _) => UnparsedPublicKey::new(&ECDSA_P256_SHA256_ASN1, point)
                .verify(text.as_bytes(), signature)
                .is_ok(),
            (PublicKey::WitnessEd25519(key), Some((time, signature))) => ed25519(
                key,
                &format!("cosignature/v1\ntime {}\n{text}", u64::from_be_bytes(*time)),
                signature,
            ),
            (PublicKey::WitnessMlDsa(key), Some((time, signature))) => {
                self.subtree_message(*time, text).is_some_and(|message| {
                    UnparsedPublicKey::new(&ML_DSA_44, key).verify(&message, signature).is_ok()
                })
            }
            (_, None) => false,
        }
    }

    fn subtree_message(&self, time: [u8; 8], text: &str) -> Option<Vec<u8>> {
        let Checkpoint { origin, size, root } = Checkpoint::parse(text)?;
        let length_prefixed =
            |name: &str| Some([&[u8::try_from(name.len()).ok()?], name.as_bytes()].concat());
        let range = [0, size].map(u64::to_be_bytes);
        Some(
            [
                &b"subtree/v1\n\0"[..],
                &length_prefixed(&self.name)?,
                &time,
                &length_prefixed(&origin)?,
                range.as_flattened(),
                &root,
            ]
            .concat(),
        )
    }

    /// Finds this key's first signature among a checkpoint's signature `lines`, and returns it if
    /// it is valid for the checkpoint `text`. Other keys' lines are ignored.
    pub fn find_signature(&self, lines: &str, text: &str) -> Option<Vec<u8>> {
        let prefix = format!("\u{2014} {} ", self.name);
        let mut named =
            lines.lines().filter_map(|line| STANDARD.decode(line.strip_prefix(&prefix)?).ok());
        let own = named.find_map(|bytes| Some(bytes.strip_prefix(&self.id)?.to_vec()));
        own.filter(|signature| self.verifies(text, signature))
    }

    /// Returns whether the signed note contains a valid signature by this key.
    pub fn has_signed(&self, note: &str) -> bool {
        note.rfind("\n\n")
            .and_then(|end| self.find_signature(&note[end..], &note[..=end]))
            .is_some()
    }
}

/// Converts an audit log witness's public key from signed-note type 0x01 (Ed25519) to type 0x04
/// (cosignature). The type affects the key ID, and many witnesses publish a type 0x01 key but label
/// their signatures with the type 0x04 ID. Any other input is returned unchanged.
pub fn cosigner_vkey(vkey: &str) -> String {
    let Some(Verifier { name, key: PublicKey::Log(key), .. }) = Verifier::parse(vkey) else {
        return vkey.to_owned();
    };
    let typed = [&[COSIGNATURE_ED25519][..], key.as_bytes()].concat();
    format!("{name}+{}+{}", hex::encode(key_id(&name, &typed)), STANDARD.encode(&typed))
}

/// Computes a signed-note key ID. `typed` is the signature type byte followed by the public key.
fn key_id(name: &str, typed: &[u8]) -> [u8; 4] {
    sha256(&[name.as_bytes(), b"\n", typed].concat()).as_chunks().0[0]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plain_ed25519_witness_key_verifies_cosignatures() {
        let witness = LogSigner(SigningKey::from_bytes(&[7; 32]));
        let id = sha256(&[&b"w.example\n\x04"[..], witness.0.verifying_key().as_bytes()].concat());
        let signature = witness.0.sign(b"cosignature/v1\ntime 9\nbody\n").to_bytes();
        let encoded = STANDARD.encode([&id[..4], &9_u64.to_be_bytes(), &signature].concat());
        let verifier = Verifier::parse_witness(&witness.vkey("w.example")).unwrap();
        assert!(verifier.has_signed(&format!("body\n\n\u{2014} w.example {encoded}\n")));
        assert!(!verifier.has_signed(&format!("other\n\n\u{2014} w.example {encoded}\n")));
    }
}
