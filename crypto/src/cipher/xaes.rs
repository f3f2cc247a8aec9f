//! XAES-256-GCM (C2SP): AES-256-GCM under a key derived per message, with a 192-bit nonce.
//!
//! The nonce may be drawn at random for 2^80 messages under one key, where plain AES-GCM allows
//! 2^32. The derivation is two blocks of CMAC; the inner AEAD is AWS-LC's, about ten times as fast
//! on 64 KiB as the portable one.
//!
//! Source: <https://c2sp.org/XAES-256-GCM>

use aes::Aes256;
use aes::cipher::{BlockCipherEncrypt, KeyInit};
use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use zeroize::{Zeroize, Zeroizing};

use crate::CryptographicFailure;

pub(crate) const KEY_LEN: usize = 32;
pub(crate) const NONCE_LEN: usize = 24;
pub(crate) const TAG_LEN: usize = 16;

/// Encrypts in place and returns the tag.
pub(crate) fn seal(
    key: &[u8; KEY_LEN],
    nonce: &[u8; NONCE_LEN],
    aad: &[u8],
    bytes: &mut [u8],
) -> Result<[u8; TAG_LEN], CryptographicFailure> {
    let (inner, nonce) = derive(key, nonce)?;
    let tag = inner
        .seal_in_place_separate_tag(nonce, Aad::from(aad), bytes)
        .map_err(|_| CryptographicFailure)?;
    Ok(tag.as_ref().try_into().expect("an AES-GCM tag has 16 bytes"))
}

/// Decrypts from one buffer into another of the same length.
pub(crate) fn open(
    key: &[u8; KEY_LEN],
    nonce: &[u8; NONCE_LEN],
    aad: &[u8],
    ciphertext: &[u8],
    tag: &[u8],
    plaintext: &mut [u8],
) -> Result<(), CryptographicFailure> {
    let (inner, nonce) = derive(key, nonce)?;
    inner
        .open_separate_gather(nonce, Aad::from(aad), ciphertext, tag, plaintext)
        .map_err(|_| CryptographicFailure)
}

fn derive(
    key: &[u8; KEY_LEN],
    nonce: &[u8; NONCE_LEN],
) -> Result<(LessSafeKey, Nonce), CryptographicFailure> {
    let cipher = Aes256::new(key.into());
    let mut subkey = [0; 16];
    cipher.encrypt_block((&mut subkey).into());
    double(&mut subkey);

    let mut derived = Zeroizing::new([0; KEY_LEN]);
    for (index, half) in (1u8..).zip(derived.as_chunks_mut::<16>().0) {
        half[1] = index;
        half[2] = b'X';
        half[4..].copy_from_slice(&nonce[..12]);
        for (byte, mask) in half.iter_mut().zip(subkey) {
            *byte ^= mask;
        }
        cipher.encrypt_block(half.into());
    }
    subkey.zeroize();

    let inner = UnboundKey::new(&AES_256_GCM, &*derived).map_err(|_| CryptographicFailure)?;
    let nonce = Nonce::try_assume_unique_for_key(&nonce[12..]).map_err(|_| CryptographicFailure)?;
    Ok((LessSafeKey::new(inner), nonce))
}

/// Multiplies by x in GF(2^128), as CMAC does for its first subkey, without a branch on the secret.
fn double(block: &mut [u8; 16]) {
    let value = u128::from_be_bytes(*block);
    let carry = (value >> 127).wrapping_neg() & 0b1000_0111;
    *block = ((value << 1) ^ carry).to_be_bytes();
}

#[cfg(test)]
mod tests {
    use super::*;

    fn known_answer(key: u8, aad: &[u8], expected: &str) {
        let mut bytes = *b"XAES-256-GCM";
        let nonce = b"ABCDEFGHIJKLMNOPQRSTUVWX";
        let tag = seal(&[key; 32], nonce, aad, &mut bytes).unwrap();
        assert_eq!(hex::encode([&bytes[..], &tag[..]].concat()), expected);
        let mut plaintext = [0; 12];
        open(&[key; 32], nonce, aad, &bytes, &tag, &mut plaintext).unwrap();
        assert_eq!(&plaintext, b"XAES-256-GCM");
    }

    /// The two test vectors cover both values of the carry bit in the CMAC subkey derivation.
    #[test]
    fn matches_c2sp_test_vectors() {
        known_answer(1, b"", "ce546ef63c9cc60765923609b33a9a1974e96e52daf2fcf7075e2271");
        known_answer(
            3,
            b"c2sp.org/XAES-256-GCM",
            "986ec1832593df5443a179437fd083bf3fdb41abd740a21f71eb769d",
        );
    }

    /// The "accumulated" test vector from the XAES-256-GCM specification. It encrypts many inputs
    /// generated with SHAKE128, and checks one hash of all the ciphertexts.
    #[test]
    fn ten_thousand_random_messages_accumulate_to_the_hash_of_c2sp() {
        let mut source = Shake128::default();
        let mut sum = Shake128::default();
        for _ in 0..10_000 {
            let key: [u8; KEY_LEN] = source.read_array();
            let nonce: [u8; NONCE_LEN] = source.read_array();
            let mut draw = || {
                let [length] = source.read_array();
                (0..length).map(|_| source.read_byte()).collect::<Vec<u8>>()
            };
            let plaintext = draw();
            let aad = draw();

            let mut bytes = plaintext.clone();
            let tag = seal(&key, &nonce, &aad, &mut bytes).unwrap();
            sum.absorb(&bytes);
            sum.absorb(&tag);
            let mut opened = vec![0; bytes.len()];
            open(&key, &nonce, &aad, &bytes, &tag, &mut opened).unwrap();
            assert_eq!(opened, plaintext);
        }
        assert_eq!(
            hex::encode(sum.read_array::<32>()),
            "e6b9edf2df6cec60c8cbd864e2211b597fb69a529160cd040d56c0c210081939"
        );
    }

    /// A minimal SHAKE128 (FIPS 202) for the C2SP accumulated test.
    #[derive(Default)]
    struct Shake128 {
        state: [u64; 25],
        position: usize,
        squeezing: bool,
    }

    impl Shake128 {
        const RATE: usize = 168;

        fn absorb(&mut self, bytes: &[u8]) {
            for &byte in bytes {
                self.mix(byte);
                self.position += 1;
                if self.position == Self::RATE {
                    self.permute();
                }
            }
        }

        fn read_array<const N: usize>(&mut self) -> [u8; N] {
            std::array::from_fn(|_| self.read_byte())
        }

        fn read_byte(&mut self) -> u8 {
            if !self.squeezing {
                self.squeezing = true;
                self.mix(0x1f);
                self.position = Self::RATE - 1;
                self.mix(0x80);
                self.permute();
            } else if self.position == Self::RATE {
                self.permute();
            }
            let byte = self.state[self.position / 8].to_le_bytes()[self.position % 8];
            self.position += 1;
            byte
        }

        fn mix(&mut self, byte: u8) {
            self.state[self.position / 8] ^= u64::from(byte) << (8 * (self.position % 8));
        }

        fn permute(&mut self) {
            self.position = 0;
            let a = &mut self.state;
            let mut lfsr = 1u8;
            for _ in 0..24 {
                let c: [u64; 5] = std::array::from_fn(|x| (0..5).fold(0, |c, y| c ^ a[x + 5 * y]));
                for (i, lane) in a.iter_mut().enumerate() {
                    *lane ^= c[(i + 4) % 5] ^ c[(i % 5 + 1) % 5].rotate_left(1);
                }
                let mut x = 1;
                let mut y = 0;
                let mut moved = a[1];
                for t in 0..24u32 {
                    (x, y) = (y, (2 * x + 3 * y) % 5);
                    let turned = moved.rotate_left((t + 1) * (t + 2) / 2 % 64);
                    moved = std::mem::replace(&mut a[x + 5 * y], turned);
                }
                for row in a.as_chunks_mut::<5>().0 {
                    let old = *row;
                    for x in 0..5 {
                        row[x] = old[x] ^ (!old[(x + 1) % 5] & old[(x + 2) % 5]);
                    }
                }
                for j in 0..7 {
                    if lfsr & 1 == 1 {
                        a[0] ^= 1 << ((1 << j) - 1);
                    }
                    lfsr = (lfsr << 1) ^ if lfsr & 0x80 == 0 { 0 } else { 0x71 };
                }
            }
        }
    }
}
