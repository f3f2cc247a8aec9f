//! API calls for key agreement, key encapsulation, key derivation and data key pairs.

use wire::{
    Agree, DataKeyPair, DataKeyPairRequest, Decapsulate, Derive, Derived, Encapsulate, SharedSecret,
};

use super::{Call, key_operation};
use crate::{Answered, Client};

impl Client {
    /// Computes a shared secret from `key` and the other party's public key.
    pub fn agree(&self, key: &str, body: &Agree) -> Call<'_, Answered<SharedSecret>> {
        self.value_with_head(key_operation(key, "/agree", body))
    }

    /// Generates a shared secret and its KEM ciphertext.
    pub fn encapsulate(&self, key: &str, body: &Encapsulate) -> Call<'_, Answered<SharedSecret>> {
        self.value_with_head(key_operation(key, "/encapsulate", body))
    }

    /// Recovers the shared secret from a KEM ciphertext.
    pub fn decapsulate(&self, key: &str, body: &Decapsulate) -> Call<'_, Answered<SharedSecret>> {
        self.value_with_head(key_operation(key, "/decapsulate", body))
    }

    /// Derives a key from `key` and a context.
    pub fn derive(&self, key: &str, body: &Derive) -> Call<'_, Answered<Derived>> {
        self.value_with_head(key_operation(key, "/derive", body))
    }

    /// Generates a key pair and encrypts its private key under `key`.
    pub fn data_key_pair(
        &self,
        key: &str,
        body: &DataKeyPairRequest,
    ) -> Call<'_, Answered<DataKeyPair>> {
        self.value_with_head(key_operation(key, "/data-key-pair", body))
    }
}
