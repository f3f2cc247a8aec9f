//! The API calls used to re-encrypt files. They are blocking, like the file I/O around them.

use client::{Client, Error};
use tokio::runtime::Handle;
use wire::{
    Ciphertext, Decrypt, Encrypt, Key, Keys, ListKeys, PAGE_SIZE_MAX, Plaintext, Problem, Reencrypt,
};

pub(super) type BatchResults<T> = Vec<Result<T, Problem>>;

pub(super) trait KeyApi {
    fn key(&self, name: &str) -> Result<Key, Error>;
    fn keys(&self, page_token: Option<String>) -> Result<Keys, Error>;
    fn reencrypt(
        &self,
        key: &str,
        batch: Vec<Reencrypt>,
    ) -> Result<BatchResults<Ciphertext>, Error>;
    fn decrypt(&self, key: &str, batch: Vec<Decrypt>) -> Result<BatchResults<Plaintext>, Error>;
    fn encrypt(&self, key: &str, batch: Vec<Encrypt>) -> Result<BatchResults<Ciphertext>, Error>;
}

pub(super) struct BlockingClient {
    pub(super) client: Client,
    pub(super) runtime: Handle,
}

impl KeyApi for BlockingClient {
    fn key(&self, name: &str) -> Result<Key, Error> {
        self.runtime.block_on(self.client.key(name))
    }

    fn keys(&self, page_token: Option<String>) -> Result<Keys, Error> {
        let list = ListKeys { page_size: Some(PAGE_SIZE_MAX), page_token, ..ListKeys::default() };
        self.runtime.block_on(self.client.keys(&list))
    }

    fn reencrypt(
        &self,
        key: &str,
        batch: Vec<Reencrypt>,
    ) -> Result<BatchResults<Ciphertext>, Error> {
        self.runtime.block_on(self.client.reencrypt_batch(key, batch))
    }

    fn decrypt(&self, key: &str, batch: Vec<Decrypt>) -> Result<BatchResults<Plaintext>, Error> {
        self.runtime.block_on(self.client.decrypt_batch(key, batch))
    }

    fn encrypt(&self, key: &str, batch: Vec<Encrypt>) -> Result<BatchResults<Ciphertext>, Error> {
        self.runtime.block_on(self.client.encrypt_batch(key, batch))
    }
}
