//! API calls that encrypt and decrypt with raw AES keys.

use wire::{RawCiphertext, RawDecrypt, RawEncrypt, RawPlaintext};

use super::{Call, key_operation};
use crate::{Answered, Client};

impl Client {
    /// Encrypts with a raw AES key, in a block cipher mode of your choice.
    pub fn raw_encrypt(&self, key: &str, body: &RawEncrypt) -> Call<'_, Answered<RawCiphertext>> {
        self.value_with_head(key_operation(key, "/raw-encrypt", body))
    }

    /// Decrypts with a raw AES key.
    pub fn raw_decrypt(&self, key: &str, body: &RawDecrypt) -> Call<'_, Answered<RawPlaintext>> {
        self.value_with_head(key_operation(key, "/raw-decrypt", body))
    }
}
