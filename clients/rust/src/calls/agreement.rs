//! API calls for key agreement, key encapsulation, key derivation and data key pairs.

use wire::{
    Agree, DataKeyPair, DataKeyPairRequest, Decapsulate, Derive, Derived, Encapsulate, SharedSecret,
};

use super::{Call, using};
use crate::{Answered, Client};

impl Client {
    /// Computes a shared secret from `key` and the other party's public key.
    pub fn agree(&self, key: &str, body: &Agree) -> Call<'_, Answered<SharedSecret>> {
        self.answered(using(key, "/agree", body))
    }

    /// Generates a shared secret and its KEM ciphertext.
    pub fn encapsulate(&self, key: &str, body: &Encapsulate) -> Call<'_, Answered<SharedSecret>> {
        self.answered(using(key, "/encapsulate", body))
    }

    /// Recovers the shared secret from a KEM ciphertext.
    pub fn decapsulate(&self, key: &str, body: &Decapsulate) -> Call<'_, Answered<SharedSecret>> {
        self.answered(using(key, "/decapsulate", body))
    }

    /// Derives a key from `key` and a context.
    pub fn derive(&self, key: &str, body: &Derive) -> Call<'_, Answered<Derived>> {
        self.answered(using(key, "/derive", body))
    }

    /// Generates a key pair and encrypts its private key under `key`.
    pub fn data_key_pair(
        &self,
        key: &str,
        body: &DataKeyPairRequest,
    ) -> Call<'_, Answered<DataKeyPair>> {
        self.answered(using(key, "/data-key-pair", body))
    }
}
