//! Hashes and HMACs with every [`HashFunction`]. `aws-lc-rs` lacks SHA3-224 and HMAC with SHA-3.

#![expect(unsafe_code, reason = "only AWS-LC's C interface has all of these functions")]

use std::ptr;

use aws_lc_sys as ffi;
use model_types::HashFunction;

use crate::{CryptoError, SecretBytes};

/// Returns the digest of `message`.
pub fn digest(hash: HashFunction, message: &[u8]) -> Result<Vec<u8>, CryptoError> {
    let mut digest = vec![0; ffi::EVP_MAX_MD_SIZE as usize];
    // SAFETY: the message is passed with its own length, and any digest fits into the output.
    let status = unsafe {
        let input = message.as_ptr().cast();
        let output = digest.as_mut_ptr();
        ffi::EVP_Digest(input, message.len(), output, ptr::null_mut(), md(hash), ptr::null_mut())
    };
    digest.truncate(hash.bytes());
    succeeded(status == 1).then_some(digest).ok_or(CryptoError::Library("hash"))
}

/// Returns the HMAC of `message`.
pub fn hmac(hash: HashFunction, key: &SecretBytes, message: &[u8]) -> Result<Vec<u8>, CryptoError> {
    let mut mac = vec![0; ffi::EVP_MAX_MD_SIZE as usize];
    let mut length = 0;
    // SAFETY: the key and the message are passed with their own lengths, and any MAC fits into the output.
    let result = key.expose(|key| unsafe {
        let input = message.as_ptr();
        let output = mac.as_mut_ptr();
        ffi::HMAC(
            md(hash),
            key.as_ptr().cast(),
            key.len(),
            input,
            message.len(),
            output,
            &raw mut length,
        )
    });
    mac.truncate(hash.bytes());
    succeeded(!result.is_null()).then_some(mac).ok_or(CryptoError::Library("make a MAC"))
}

/// Returns AWS-LC's description of a hash function, which is static.
pub(crate) fn md(hash: HashFunction) -> *const ffi::EVP_MD {
    // SAFETY: these functions have no preconditions.
    unsafe {
        match hash {
            HashFunction::Sha1 => ffi::EVP_sha1(),
            HashFunction::Sha224 => ffi::EVP_sha224(),
            HashFunction::Sha256 => ffi::EVP_sha256(),
            HashFunction::Sha384 => ffi::EVP_sha384(),
            HashFunction::Sha512 => ffi::EVP_sha512(),
            HashFunction::Sha3_224 => ffi::EVP_sha3_224(),
            HashFunction::Sha3_256 => ffi::EVP_sha3_256(),
            HashFunction::Sha3_384 => ffi::EVP_sha3_384(),
            HashFunction::Sha3_512 => ffi::EVP_sha3_512(),
        }
    }
}

/// After a failure, empties this thread's error queue, which other users of AWS-LC share.
pub(crate) fn succeeded(is_ok: bool) -> bool {
    if !is_ok {
        // SAFETY: the function has no preconditions.
        unsafe { ffi::ERR_clear_error() }
    }
    is_ok
}
