//! The format of the token file, and its encryption under the PIN.
//!
//! ```text
//! magic "SRTOKEN" | format u8 = 1 | argon2 memory KiB u32 | passes u32 | lanes u32 | salt 16
//!   | verifier 16 | nonce 12 | sealed contents | tag 16 | SHA-256 of all before it
//! ```
//!
//! Argon2id derives 48 bytes from the PIN: an AES-256-GCM key, which encrypts the contents and
//! authenticates the header, and a PIN verifier. The trailing digest detects accidental corruption,
//! and the verifier distinguishes a wrong PIN from tampering. A rollback to an older file is not
//! detected here. The cluster detects it, because the token then lacks the current KEK.

use std::io;
use std::path::Path;

use aes_gcm::Aes256Gcm;
use aes_gcm::aead::{AeadInOut, KeyInit};
use crypto::{digest, sha256};
use secrecy::SecretString;
use zeroize::Zeroizing;

use super::contents::TokenContents;
use crate::error::OpenError;
use crate::slow_hash::{Argon2Cost, slow_hash};

const MAGIC: &[u8; 8] = b"SRTOKEN\x01";
const SALT_LEN: usize = 16;
const VERIFIER_LEN: usize = 16;
const NONCE_LEN: usize = 12;
const TAG_LEN: usize = 16;
const DIGEST_LEN: usize = 32;
const SALT_OFFSET: usize = 8 + 12;
const VERIFIER_OFFSET: usize = SALT_OFFSET + SALT_LEN;
const NONCE_OFFSET: usize = VERIFIER_OFFSET + VERIFIER_LEN;
const CIPHERTEXT_OFFSET: usize = NONCE_OFFSET + NONCE_LEN;

/// The Argon2id parameters for deriving the file encryption key from the PIN. One derivation takes
/// 60 to 100 ms in a release build. A node pays that once at startup, and an attacker for every PIN
/// guess.
const COST: Argon2Cost = Argon2Cost { memory_kib: 64 * 1024, passes: 2, lanes: 1 };

/// The lowest cost that Argon2 allows, for the tokens of tests. Every release can open such a
/// token, because the header holds the cost.
const TEST_COST: Argon2Cost = Argon2Cost { memory_kib: 8, passes: 1, lanes: 1 };

/// The encryption key derived from the PIN, and the file header that holds the derivation
/// parameters.
pub(super) struct FileKey {
    /// The file header up to the nonce. It changes only when the PIN does.
    header: Vec<u8>,
    key: Zeroizing<[u8; 32]>,
}

impl FileKey {
    /// Derives the key for a new token file, using a fresh salt.
    pub(super) fn new(pin: &SecretString) -> Result<Self, OpenError> {
        let unusable =
            |error: &dyn std::fmt::Display| OpenError::Unusable { reason: error.to_string() };
        let mut salt = [0; SALT_LEN];
        crypto::random(&mut salt).map_err(|error| unusable(&error))?;
        // Tests start hundreds of nodes. Release builds ignore the variable.
        let is_cheap = cfg!(debug_assertions) && std::env::var_os("CHAOS_CHEAP_TOKENS").is_some();
        let cost = if is_cheap { TEST_COST } else { COST };
        let (key, verifier) = derive(pin, &salt, cost).map_err(|error| unusable(&error))?;
        let mut header = MAGIC.to_vec();
        for number in [cost.memory_kib, cost.passes, cost.lanes] {
            header.extend_from_slice(&number.to_be_bytes());
        }
        header.extend_from_slice(&salt);
        header.extend_from_slice(&verifier);
        Ok(Self { header, key })
    }

    /// Encrypts `contents` and returns the bytes of the complete token file.
    pub(super) fn seal(&self, contents: &TokenContents) -> io::Result<Vec<u8>> {
        // The size is computed first, because a buffer that grows leaves copies of keys in memory.
        let size = postcard::serialized_size(contents).map_err(io::Error::other)?;
        let mut plaintext = Zeroizing::new(vec![0; size]);
        postcard::to_slice(contents, &mut plaintext).map_err(io::Error::other)?;

        let mut nonce = [0; NONCE_LEN];
        crypto::random(&mut nonce).map_err(io::Error::other)?;
        let mut file = self.header.clone();
        file.extend_from_slice(&nonce);
        let tag = Aes256Gcm::new((&*self.key).into())
            .encrypt_inout_detached((&nonce).into(), &file, plaintext.as_mut_slice().into())
            .map_err(|_| io::Error::other("AES-GCM failed"))?;
        file.extend_from_slice(&plaintext);
        file.extend_from_slice(&tag);
        file.extend_from_slice(&sha256(&file));
        Ok(file)
    }
}

/// Decrypts a token file. `path` is used only in error messages.
pub(super) fn unseal(
    path: &Path,
    bytes: &[u8],
    pin: &SecretString,
) -> Result<(FileKey, TokenContents), OpenError> {
    let damaged =
        |reason: &str| OpenError::Damaged { path: path.to_owned(), reason: reason.to_owned() };
    let body = verify_checksum(bytes).map_err(damaged)?;
    let number = |at: usize| u32::from_be_bytes(body[at..at + 4].try_into().expect("four bytes"));
    let cost = Argon2Cost { memory_kib: number(8), passes: number(12), lanes: number(16) };
    // Cap the Argon2 cost, so that a tampered token file cannot exhaust this machine's memory.
    if cost.memory_kib > 1024 * 1024 || cost.passes > 64 || cost.lanes > 64 {
        return Err(damaged("its Argon2 cost is too high"));
    }
    let salt = &body[SALT_OFFSET..VERIFIER_OFFSET];
    let (key, verifier) = derive(pin, salt, cost).map_err(|error| damaged(&error.to_string()))?;
    if !digest::equal(&verifier, &body[VERIFIER_OFFSET..NONCE_OFFSET]) {
        return Err(OpenError::WrongPin);
    }
    let plaintext = decrypt(&key, body).ok_or_else(|| damaged("it was modified"))?;
    match postcard::take_from_bytes::<TokenContents>(&plaintext) {
        Ok((contents, [])) => {
            Ok((FileKey { header: body[..NONCE_OFFSET].to_vec(), key }, contents))
        }
        Ok(_) | Err(_) => Err(damaged("its contents are not valid for format 1")),
    }
}

/// Checks the token file's magic, length, checksum and version, and returns the bytes without the
/// checksum.
fn verify_checksum(bytes: &[u8]) -> Result<&[u8], &'static str> {
    if !bytes.starts_with(&MAGIC[..7]) {
        return Err("it is not a Strongroom token file");
    }
    if bytes.len() < CIPHERTEXT_OFFSET + TAG_LEN + DIGEST_LEN {
        return Err("it is too short");
    }
    let (body, sum) = bytes.split_at(bytes.len() - DIGEST_LEN);
    if sha256(body) != sum {
        return Err("its digest is wrong; restore it, or join this node again");
    }
    if body[7] != MAGIC[7] {
        return Err("it has a format this program does not know");
    }
    Ok(body)
}

fn decrypt(key: &[u8; 32], body: &[u8]) -> Option<Zeroizing<Vec<u8>>> {
    let (header, sealed) = body.split_at(CIPHERTEXT_OFFSET);
    let nonce: [u8; NONCE_LEN] = header[NONCE_OFFSET..].try_into().expect("twelve bytes");
    let (ciphertext, tag) = sealed.split_at(sealed.len() - TAG_LEN);
    let tag: [u8; TAG_LEN] = tag.try_into().expect("sixteen bytes");
    let mut plaintext = Zeroizing::new(ciphertext.to_vec());
    Aes256Gcm::new(key.into())
        .decrypt_inout_detached(
            (&nonce).into(),
            header,
            plaintext.as_mut_slice().into(),
            (&tag).into(),
        )
        .ok()?;
    Some(plaintext)
}

type KeyAndVerifier = (Zeroizing<[u8; 32]>, [u8; VERIFIER_LEN]);

fn derive(
    pin: &SecretString,
    salt: &[u8],
    cost: Argon2Cost,
) -> Result<KeyAndVerifier, argon2::Error> {
    let output = slow_hash::<48>(pin, salt, cost)?;
    let mut key = Zeroizing::new([0; 32]);
    key.copy_from_slice(&output[..32]);
    let verifier = output[32..].try_into().expect("sixteen bytes are left");
    Ok((key, verifier))
}
