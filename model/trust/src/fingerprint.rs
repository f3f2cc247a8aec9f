//! Human-readable fingerprints, which operators compare before they sign.

use sha2::{Digest, Sha256};

/// The fingerprint of a node's two public keys, as the node itself shows it.
pub fn fingerprint(enrolment: &[u8], identity: &[u8]) -> String {
    grouped_digest(b"strongroom.enrol.v1", &[enrolment, identity])
}

/// Hashes a label and length-prefixed parts with SHA-256, and formats the first 250 bits as ten
/// groups of five base-32 digits.
pub(crate) fn grouped_digest(label: &[u8], parts: &[&[u8]]) -> String {
    const DIGITS: &[u8; 32] = b"abcdefghijklmnopqrstuvwxyz234567";
    let digest = digest(label, parts);
    let mut text = String::new();
    let mut bits = 0u32;
    let mut bit_count = 0u32;
    for byte in digest {
        bits = (bits << 8) | u32::from(byte);
        bit_count += 8;
        while bit_count >= 5 && text.len() < 59 {
            bit_count -= 5;
            if text.len() % 6 == 5 {
                text.push('-');
            }
            text.push(char::from(DIGITS[(bits >> bit_count) as usize & 31]));
        }
        bits &= (1 << bit_count) - 1;
    }
    text
}

/// Returns the SHA-256 of a label and parts. Each part is length-prefixed, so the encoding is
/// unambiguous.
pub(crate) fn digest(label: &[u8], parts: &[&[u8]]) -> [u8; 32] {
    let mut hash = Sha256::new();
    hash.update(label);
    for part in parts {
        hash.update((part.len() as u64).to_be_bytes());
        hash.update(part);
    }
    hash.finalize().into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_key_has_another_fingerprint() {
        let text = fingerprint(&[1; 128], &[9; 3]);
        assert_eq!(text.split('-').filter(|group| group.len() == 5).count(), 10);
        assert_eq!(text.len(), 59);
        assert_ne!(text, fingerprint(&[1; 128], &[9, 9, 8]));
        assert_ne!(text, fingerprint(&[1; 127], &[1, 9, 9, 9]), "lengths are part of it");
    }
}
