//! Decrypts the embedded token of a test node, so that P5 knows the node's keys.
//!
//! `crypto/hsm/src/embedded/format.rs` describes the file. The server has no way to export its keys.

use std::collections::{BTreeMap, HashMap};
use std::path::PathBuf;
use std::sync::Mutex;
use std::{fs, io};

use argon2::{Algorithm, Argon2, Params, Version};
use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use serde::Deserialize;

use crate::sync::lock;

const SALT: std::ops::Range<usize> = 20..36;
const NONCE_OFFSET: usize = 52;
const HEADER_BYTES: usize = 64;
const DIGEST_BYTES: usize = 32;

/// A token file that its node may create or change at any time.
pub(crate) struct EmbeddedToken {
    file: PathBuf,
    pin_file: PathBuf,
    /// The result of Argon2 for each salt, because it is slow to compute.
    pin_hashes: Mutex<HashMap<Vec<u8>, [u8; 48]>>,
}

#[derive(Deserialize)]
struct Contents {
    _serial: [u8; 16],
    nodes: BTreeMap<String, NodeKeys>,
    keks: BTreeMap<[u8; 16], Vec<u8>>,
}

#[derive(Deserialize)]
struct NodeKeys {
    _enrolment: Vec<u8>,
    identity: Vec<u8>,
}

impl EmbeddedToken {
    pub(crate) fn new(file: PathBuf, pin_file: PathBuf) -> Self {
        Self { file, pin_file, pin_hashes: Mutex::default() }
    }

    pub(crate) fn keks(&self) -> io::Result<Vec<Vec<u8>>> {
        Ok(self.contents()?.keks.into_values().collect())
    }

    /// The node's private identity key in PKCS#8.
    pub(crate) fn identity_key(&self) -> io::Result<Vec<u8>> {
        let keys = self.contents()?.nodes.into_values().next();
        Ok(keys.ok_or_else(|| self.unreadable())?.identity)
    }

    fn contents(&self) -> io::Result<Contents> {
        postcard::from_bytes(&self.decrypt()?).map_err(|_| self.unreadable())
    }

    /// Returns the plaintext of the file.
    pub(crate) fn decrypt(&self) -> io::Result<Vec<u8>> {
        let pin = fs::read(&self.pin_file)?;
        self.unseal(fs::read(&self.file)?, pin.trim_ascii()).ok_or_else(|| self.unreadable())
    }

    fn unseal(&self, mut bytes: Vec<u8>, pin: &[u8]) -> Option<Vec<u8>> {
        bytes.truncate(bytes.len().checked_sub(DIGEST_BYTES)?);
        let (header, sealed) = bytes.split_at_mut_checked(HEADER_BYTES)?;
        let mut hashes = lock(&self.pin_hashes);
        if !hashes.contains_key(&header[SALT]) {
            let number = |at: usize| header[at..].first_chunk().copied().map(u32::from_be_bytes);
            let mut hash = [0; 48];
            let cost = Params::new(number(8)?, number(12)?, number(16)?, Some(hash.len())).ok()?;
            let argon2 = Argon2::new(Algorithm::Argon2id, Version::V0x13, cost);
            argon2.hash_password_into(pin, &header[SALT], &mut hash).ok()?;
            hashes.insert(header[SALT].to_vec(), hash);
        }
        let key = UnboundKey::new(&AES_256_GCM, &hashes[&header[SALT]][..32]).ok()?;
        let nonce = Nonce::try_assume_unique_for_key(&header[NONCE_OFFSET..]).ok()?;
        Some(LessSafeKey::new(key).open_in_place(nonce, Aad::from(header), sealed).ok()?.to_vec())
    }

    fn unreadable(&self) -> io::Error {
        io::Error::other(format!("{} is not a token that the tool can read", self.file.display()))
    }
}
