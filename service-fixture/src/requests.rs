//! Shorthands for the requests that the tests of several services send.

use crypto::SecretBytes;
use decision::{Error, Page, Place};
use edge::{ClusterSettingsPatch, DecryptItem, EncryptItem, NewKey, Secret, SeenKey, Used, asks};
use terms::{Algorithm, KeyName, Name, TokenRole};

use crate::caller::Caller;
use crate::node::TestNode;

/// What [`Caller::encrypt`] encrypts. Its length is also valid for AES key wrap.
pub const PLAINTEXT: &[u8] = b"twenty-four bytes of it.";

impl TestNode {
    pub fn update_settings(&self, patch: ClusterSettingsPatch) {
        self.root().send(&asks::UpdateSettings { patch }).unwrap();
    }
}

impl Caller<'_> {
    pub fn create_key(&self, new: NewKey) -> Result<SeenKey, Error> {
        self.send(&asks::CreateKey { new }).map(|created| created.value)
    }

    pub fn show_key(&self, key: &str) -> Result<SeenKey, Error> {
        self.send(&asks::ShowKey { name: key_name(key) }).map(|seen| seen.value)
    }

    pub fn rotate(&self, key: &str) -> Result<SeenKey, Error> {
        self.send(&asks::RotateKey { name: key_name(key), stage: false })
            .map(|rotated| rotated.value)
    }

    pub fn encrypt(&self, key: &str) -> Result<Used, Error> {
        single(self.send(&asks::Encrypt { name: key_name(key), items: vec![encrypt_item(b"")] }))
    }

    /// Decrypts a result of [`Self::encrypt`], and checks the plaintext.
    pub fn decrypt(&self, key: &str, ciphertext: &[u8]) -> Result<Used, Error> {
        let items = vec![DecryptItem { ciphertext: ciphertext.to_vec(), ..DecryptItem::default() }];
        let request = asks::Decrypt { name: key_name(key), items, recipients: Vec::new() };
        single(self.send(&request)).inspect(|used| assert_eq!(plaintext_of(used), PLAINTEXT))
    }

    /// Creates a namespace, and returns this caller in it.
    #[must_use]
    pub fn create_namespace(&self, namespace: &str) -> Self {
        let new = wire::CreateNamespace { name: namespace.into(), labels: [].into(), quotas: None };
        self.send(&asks::CreateNamespace { new }).unwrap();
        self.in_namespace(namespace)
    }

    /// Creates a token with these roles in the caller's namespace, and returns its holder.
    pub fn create_token(&self, roles: &[TokenRole]) -> Result<Self, Error> {
        self.create_token_with(roles, |_| {})
    }

    /// Like [`Self::create_token`], but `edit` can change the request.
    pub fn create_token_with(
        &self,
        roles: &[TokenRole],
        edit: impl FnOnce(&mut asks::CreateToken),
    ) -> Result<Self, Error> {
        let (name, roles) = ("t".into(), roles.to_vec());
        let new = wire::CreateToken { name, ttl: None, roles, source: Vec::new(), parent: None };
        let mut request = asks::CreateToken { new, is_confined: true };
        edit(&mut request);
        self.send(&request).map(|created| self.with_token(&created.value.1))
    }

    pub fn put_policy(&self, place: Place, id: &str, text: &str) -> Result<wire::Policy, Error> {
        let new = wire::PutPolicy { text: text.into(), description: String::new() };
        self.send(&asks::PutPolicy { place, id: name(id), new }).map(|put| put.value.0)
    }
}

pub fn key_name(text: &str) -> KeyName {
    KeyName::new(text).unwrap()
}

pub fn name(text: &str) -> Name {
    Name::new(text).unwrap()
}

/// An AES-256-GCM key with default settings.
pub fn new_key(name: &str) -> NewKey {
    NewKey::plain(key_name(name), Algorithm::Aes256Gcm, Algorithm::Aes256Gcm.purpose())
}

pub fn first_page(size: usize) -> Page {
    Page { size, after: None }
}

pub fn secret(bytes: &[u8]) -> SecretBytes {
    SecretBytes::from_zeroizing(bytes.to_vec().into())
}

pub fn encrypt_item(aad: &[u8]) -> EncryptItem {
    EncryptItem { plaintext: secret(PLAINTEXT), aad: aad.to_vec(), scheme: None, version: None }
}

/// The result of a batch of one item.
pub fn single(batch: Result<Vec<Result<Used, Error>>, Error>) -> Result<Used, Error> {
    let [result] = batch?.try_into().expect("one item has one result");
    result
}

#[track_caller]
pub fn plaintext_of(used: &Used) -> Vec<u8> {
    let Some(Secret::Plain(secret)) = &used.secret else { panic!("no plaintext in {used:?}") };
    secret.expose(<[u8]>::to_vec)
}
