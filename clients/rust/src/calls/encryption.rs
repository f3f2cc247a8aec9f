//! API calls for encryption, decryption, data keys and random bytes.

use wire::recipient::{self, Sealed};
use wire::{
    Ciphertext, DataKey, DataKeyRequest, Decrypt, Encrypt, Plaintext, Random, RandomRequest,
    Reencrypt,
};

use super::{Results, key_path};
use crate::request::Answered;
use crate::{Client, Error, Request};

impl Client {
    pub async fn encrypt(&self, key: &str, item: &Encrypt) -> Result<Ciphertext, Error> {
        self.usage(&key_path(key, "/encrypt"), item).await
    }

    pub async fn encrypt_batch(
        &self,
        key: &str,
        batch: Vec<Encrypt>,
    ) -> Result<Results<Ciphertext>, Error> {
        self.batch(&key_path(key, "/encrypt"), batch).await
    }

    pub async fn decrypt(&self, key: &str, item: &Decrypt) -> Result<Plaintext, Error> {
        self.usage(&key_path(key, "/decrypt"), item).await
    }

    pub async fn decrypt_batch(
        &self,
        key: &str,
        batch: Vec<Decrypt>,
    ) -> Result<Results<Plaintext>, Error> {
        self.batch(&key_path(key, "/decrypt"), batch).await
    }

    /// Decrypts with the key identified in the ciphertext's header.
    pub async fn decrypt_any(&self, item: &Decrypt) -> Result<Plaintext, Error> {
        self.usage("/v1/decrypt", item).await
    }

    pub async fn reencrypt(&self, key: &str, item: &Reencrypt) -> Result<Ciphertext, Error> {
        self.usage(&key_path(key, "/reencrypt"), item).await
    }

    pub async fn reencrypt_batch(
        &self,
        key: &str,
        batch: Vec<Reencrypt>,
    ) -> Result<Results<Ciphertext>, Error> {
        self.batch(&key_path(key, "/reencrypt"), batch).await
    }

    /// Generates a data key and encrypts it under `key`.
    pub async fn data_key(&self, key: &str, body: &DataKeyRequest) -> Result<DataKey, Error> {
        self.usage(&key_path(key, "/data-key"), body).await
    }

    pub async fn random(&self, bytes: u32) -> Result<Random, Error> {
        self.usage("/v1/random", &RandomRequest { bytes }).await
    }

    /// Decrypts, and seals the plaintext to the recipient in `item`. To open it, the recipient
    /// needs [`Sealed::info`] with the response's request id.
    pub async fn decrypt_sealed(
        &self,
        key: &str,
        item: &recipient::Decrypt,
    ) -> Result<Answered<Sealed>, Error> {
        self.call(Request::usage(key_path(key, "/decrypt")).json(item)?).await
    }

    /// A data key, sealed to the recipient in `body`.
    pub async fn data_key_sealed(
        &self,
        key: &str,
        body: &recipient::DataKeyRequest,
    ) -> Result<Answered<Sealed>, Error> {
        self.call(Request::usage(key_path(key, "/data-key")).json(body)?).await
    }

    /// Random bytes, sealed to the recipient in `body`.
    pub async fn random_sealed(
        &self,
        body: &recipient::RandomRequest,
    ) -> Result<Answered<Sealed>, Error> {
        self.call(Request::usage("/v1/random").json(body)?).await
    }
}
