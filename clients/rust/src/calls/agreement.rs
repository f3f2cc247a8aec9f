//! Secrets that are agreed on, encapsulated or derived, and key pairs for callers.

use wire::{
    Agree, DataKeyPair, DataKeyPairRequest, Decapsulate, Derive, Derived, Encapsulate, SharedSecret,
};

use super::{Call, using};
use crate::{Answered, Client};

impl Client {
    pub fn agree(&self, key: &str, body: &Agree) -> Call<'_, Answered<SharedSecret>> {
        self.answered(using(key, "/agree", body))
    }

    pub fn encapsulate(&self, key: &str, body: &Encapsulate) -> Call<'_, Answered<SharedSecret>> {
        self.answered(using(key, "/encapsulate", body))
    }

    pub fn decapsulate(&self, key: &str, body: &Decapsulate) -> Call<'_, Answered<SharedSecret>> {
        self.answered(using(key, "/decapsulate", body))
    }

    pub fn derive(&self, key: &str, body: &Derive) -> Call<'_, Answered<Derived>> {
        self.answered(using(key, "/derive", body))
    }

    pub fn data_key_pair(
        &self,
        key: &str,
        body: &DataKeyPairRequest,
    ) -> Call<'_, Answered<DataKeyPair>> {
        self.answered(using(key, "/data-key-pair", body))
    }
}
