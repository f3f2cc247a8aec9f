//! Commands that perform cryptographic operations.

pub(crate) mod agreement;
pub(crate) mod ciphertext;
mod ciphertext_list;
mod decrypt_input;
pub(crate) mod file;
pub(crate) mod jwt;
pub(crate) mod random;
pub(crate) mod raw;
pub(crate) mod reencrypt_files;
pub(crate) mod signing;
pub(crate) mod wrapping;
