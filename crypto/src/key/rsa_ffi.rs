//! The RSA operations that `aws-lc-rs` does not offer: any salt length, and any hash functions.

#![expect(unsafe_code, reason = "only AWS-LC's C interface has these parameters")]

use std::ffi::{c_int, c_uint};
use std::ptr::{self, NonNull};

use aws_lc_sys as ffi;
use model_types::{HashFunction, SaltLength};
use zeroize::Zeroizing;

use super::{OaepOptions, secret};
use crate::SecretBytes;
use crate::evp::{md, succeeded};

/// AWS-LC's values for [`SaltLength::Hash`] and [`SaltLength::Auto`].
const SALT_AS_DIGEST: c_int = -1;
const SALT_AUTO: c_int = -2;

/// The two steps of AWS-LC's encryption or decryption.
type Init = unsafe extern "C" fn(*mut ffi::EVP_PKEY_CTX) -> c_int;
type Run =
    unsafe extern "C" fn(*mut ffi::EVP_PKEY_CTX, *mut u8, *mut usize, *const u8, usize) -> c_int;

/// How a digest is padded for an RSA signature.
#[derive(Clone, Copy, Debug)]
pub(super) enum Padding {
    Pss(HashFunction, SaltLength),
    Pkcs1(HashFunction),
    /// PKCS#1 v1.5, of input that already is a `DigestInfo`.
    Pkcs1Encoded,
}

/// Owns a parsed key. AWS-LC zeroizes the key when it is freed.
pub(super) struct RsaHandle(NonNull<ffi::RSA>);

// SAFETY: AWS-LC locks the cached values of a key, and allows any thread to use or free it.
unsafe impl Send for RsaHandle {}
// SAFETY: as for `Send`.
unsafe impl Sync for RsaHandle {}

impl RsaHandle {
    pub(super) fn private(pkcs1: &[u8]) -> Option<Self> {
        // SAFETY: the pointer and the length are those of one slice, which AWS-LC only reads.
        Self::new(unsafe { ffi::RSA_private_key_from_bytes(pkcs1.as_ptr(), pkcs1.len()) })
    }

    pub(super) fn public(pkcs1: &[u8]) -> Option<Self> {
        // SAFETY: as in `private`.
        Self::new(unsafe { ffi::RSA_public_key_from_bytes(pkcs1.as_ptr(), pkcs1.len()) })
    }

    fn new(key: *mut ffi::RSA) -> Option<Self> {
        succeeded(!key.is_null());
        NonNull::new(key).map(Self)
    }

    pub(super) fn size(&self) -> usize {
        // SAFETY: the key is live.
        unsafe { ffi::RSA_size(self.0.as_ptr()) as usize }
    }

    pub(super) fn sign(&self, padding: Padding, digest: &[u8]) -> Option<Vec<u8>> {
        let key = self.0.as_ptr();
        let size = self.size();
        let input = digest.as_ptr();
        let mut signature = vec![0; size];
        let mut length = 0;
        let mut short_length = c_uint::MIN;
        let output = signature.as_mut_ptr();
        let written = &raw mut length;
        // SAFETY: the key is live, the digest is passed with its own length, and the output has the
        // size of the modulus. A null MGF1 hash selects the digest's.
        let status = unsafe {
            match padding {
                Padding::Pss(hash, salt) => ffi::RSA_sign_pss_mgf1(
                    key,
                    written,
                    output,
                    size,
                    input,
                    digest.len(),
                    md(hash),
                    ptr::null(),
                    salt_argument(salt),
                ),
                Padding::Pkcs1(hash) => {
                    let id = ffi::EVP_MD_type(md(hash));
                    ffi::RSA_sign(id, input, digest.len(), output, &raw mut short_length, key)
                }
                Padding::Pkcs1Encoded => ffi::RSA_sign_raw(
                    key,
                    written,
                    output,
                    size,
                    input,
                    digest.len(),
                    ffi::RSA_PKCS1_PADDING,
                ),
            }
        };
        succeeded(status == 1).then_some(signature)
    }

    pub(super) fn verify(&self, padding: Padding, digest: &[u8], signature: &[u8]) -> bool {
        let key = self.0.as_ptr();
        let input = digest.as_ptr();
        let signed = signature.as_ptr();
        // SAFETY: the key is live, and each buffer is passed with its own length.
        succeeded(unsafe {
            match padding {
                Padding::Pss(hash, salt) => {
                    1 == ffi::RSA_verify_pss_mgf1(
                        key,
                        input,
                        digest.len(),
                        md(hash),
                        ptr::null(),
                        salt_argument(salt),
                        signed,
                        signature.len(),
                    )
                }
                Padding::Pkcs1(hash) => {
                    let id = ffi::EVP_MD_type(md(hash));
                    1 == ffi::RSA_verify(id, input, digest.len(), signed, signature.len(), key)
                }
                Padding::Pkcs1Encoded => {
                    let mut recovered = vec![0; self.size()];
                    let mut length = 0;
                    1 == ffi::RSA_verify_raw(
                        key,
                        &raw mut length,
                        recovered.as_mut_ptr(),
                        recovered.len(),
                        signed,
                        signature.len(),
                        ffi::RSA_PKCS1_PADDING,
                    ) && recovered.get(..length) == Some(digest)
                }
            }
        })
    }

    pub(super) fn encrypt(&self, options: &OaepOptions, plaintext: &[u8]) -> Option<Vec<u8>> {
        let steps = (ffi::EVP_PKEY_encrypt_init as Init, ffi::EVP_PKEY_encrypt as Run);
        self.oaep(steps, options, plaintext).map(|ciphertext| ciphertext.expose(<[u8]>::to_vec))
    }

    pub(super) fn decrypt(&self, options: &OaepOptions, ciphertext: &[u8]) -> Option<SecretBytes> {
        self.oaep((ffi::EVP_PKEY_decrypt_init, ffi::EVP_PKEY_decrypt), options, ciphertext)
    }

    fn oaep(
        &self,
        (init, run): (Init, Run),
        OaepOptions { hash, mask_hash, label }: &OaepOptions,
        input: &[u8],
    ) -> Option<SecretBytes> {
        let mut block = Zeroizing::new(vec![0; self.size()]);
        let mut length = block.len();
        // SAFETY: each pointer is checked before it is used, and both are freed once; the free
        // functions accept null. Each buffer is passed with its own length.
        let is_ok = unsafe {
            let key = ffi::EVP_PKEY_new();
            let has_key = !key.is_null() && ffi::EVP_PKEY_set1_RSA(key, self.0.as_ptr()) == 1;
            let context =
                if has_key { ffi::EVP_PKEY_CTX_new(key, ptr::null_mut()) } else { ptr::null_mut() };
            let is_ok = !context.is_null()
                && init(context) == 1
                && ffi::EVP_PKEY_CTX_set_rsa_padding(context, ffi::RSA_PKCS1_OAEP_PADDING) == 1
                && ffi::EVP_PKEY_CTX_set_rsa_oaep_md(context, md(*hash)) == 1
                && ffi::EVP_PKEY_CTX_set_rsa_mgf1_md(context, md(*mask_hash)) == 1
                && (label.is_empty() || set_label(context, label))
                && run(context, block.as_mut_ptr(), &raw mut length, input.as_ptr(), input.len())
                    == 1;
            ffi::EVP_PKEY_CTX_free(context);
            ffi::EVP_PKEY_free(key);
            is_ok
        };
        block.get(..length).filter(|_| succeeded(is_ok)).map(secret)
    }
}

/// Gives the context its own copy of an OAEP label.
///
/// # Safety
///
/// `context` must be live.
unsafe fn set_label(context: *mut ffi::EVP_PKEY_CTX, label: &[u8]) -> bool {
    // SAFETY: the copy has the label's length, and the context owns it only if the call succeeds.
    unsafe {
        let copy = ffi::OPENSSL_malloc(label.len()).cast::<u8>();
        if copy.is_null() {
            return false;
        }
        copy.copy_from_nonoverlapping(label.as_ptr(), label.len());
        let is_set = ffi::EVP_PKEY_CTX_set0_rsa_oaep_label(context, copy, label.len()) == 1;
        if !is_set {
            ffi::OPENSSL_free(copy.cast());
        }
        is_set
    }
}

impl Drop for RsaHandle {
    fn drop(&mut self) {
        // SAFETY: AWS-LC allocated the key, and this handle owns one reference to it.
        unsafe { ffi::RSA_free(self.0.as_ptr()) }
    }
}

fn salt_argument(salt: SaltLength) -> c_int {
    match salt {
        SaltLength::Hash => SALT_AS_DIGEST,
        SaltLength::Auto => SALT_AUTO,
        SaltLength::Bytes(bytes) => bytes.into(),
    }
}
