//! The API calls that the library makes.
//!
//! Calls address a key by its id, so that a handle never refers to another key that has taken the name.

use model_types::{KeyId, KeyName};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::de::{DeserializeOwned, IgnoredAny};
use wire::{
    Certificate, CertificateRequest, Certificates, CreateKey, Key, KeyAttributes, Keys,
    PAGE_SIZE_MAX, PublicKey, Random, RandomRequest, ScheduleDestruction, SecretBase64,
    SetAttributes, Version, Versions,
};

use super::{Cluster, ErasedBody, Request, RequestKind};
use crate::error::Result;

/// Generating an RSA-4096 key can take much longer than any other request.
const GENERATION_TIMEOUT_FACTOR: u32 = 4;

impl Cluster {
    pub(crate) fn key_by_name(&self, name: &KeyName) -> Result<Key> {
        self.read(&format!("keys/{name}"))
    }

    pub(crate) fn key_by_id(&self, key: KeyId) -> Result<Key> {
        self.read(&format!("keys/id:{key}"))
    }

    /// Lists all keys, or those with a label, which is written as `name:value`.
    pub(crate) fn keys(&self, label: Option<&str>) -> Result<Vec<Key>> {
        let encoded = label.map(|label| utf8_percent_encode(label, NON_ALPHANUMERIC));
        let filter = encoded.map_or_default(|label| format!("&label={label}"));
        self.read_all("keys", &filter, |page: Keys| (page.keys, page.next_page_token))
    }

    pub(crate) fn versions(&self, key: KeyId) -> Result<Vec<Version>> {
        let path = format!("keys/id:{key}/versions");
        self.read_all(&path, "", |page: Versions| (page.versions, page.next_page_token))
    }

    pub(crate) fn public_key(&self, key: KeyId, version: u32) -> Result<PublicKey> {
        self.read(&format!("keys/id:{key}/public-key?version={version}"))
    }

    pub(crate) fn chains(&self, key: KeyId) -> Result<Vec<Certificate>> {
        let path = format!("keys/id:{key}/certificates");
        self.read_all(&path, "", |page: Certificates| (page.certificates, page.next_page_token))
    }

    pub(crate) fn attributes(&self, key: KeyId) -> Result<KeyAttributes> {
        self.read(&format!("keys/id:{key}/attributes"))
    }

    pub(crate) fn set_attributes(
        &self,
        key: KeyId,
        body: &SetAttributes,
        revision: u64,
    ) -> Result<()> {
        let path = self.path(&format!("keys/id:{key}/attributes"));
        let request = self.request(RequestKind::Change, path)?.with_body(body);
        self.call::<IgnoredAny>(&Request { replaces: true, revision: Some(revision), ..request })
            .map(drop)
    }

    /// Runs a cryptographic operation, such as `sign`.
    pub(crate) fn operate<T: DeserializeOwned>(
        &self,
        key: KeyId,
        operation: &str,
        body: &dyn ErasedBody,
    ) -> Result<T> {
        self.post(RequestKind::KeyOperation, &format!("keys/id:{key}/{operation}"), body)
    }

    pub(crate) fn random(&self, bytes: u32) -> Result<SecretBase64> {
        Ok(self
            .post::<Random>(
                RequestKind::Other,
                "random",
                &RandomRequest { bytes, recipient: None },
            )?
            .random)
    }

    pub(crate) fn create_key(&self, key: &CreateKey) -> Result<Key> {
        let mut request = self.request(RequestKind::Change, self.path("keys"))?.with_body(key);
        request.deadline += self.config.timeout * (GENERATION_TIMEOUT_FACTOR - 1);
        self.call(&request)
    }

    pub(crate) fn store_chain(&self, key: KeyId, pem: String) -> Result<()> {
        let body = CertificateRequest { self_signed: None, pem: Some(pem) };
        let path = format!("keys/id:{key}/certificates");
        self.post::<IgnoredAny>(RequestKind::Change, &path, &body).map(drop)
    }

    pub(crate) fn schedule_destruction(&self, key: KeyId, version: u32) -> Result<()> {
        let path = format!("keys/id:{key}/versions/{version}/schedule-destruction");
        let body = ScheduleDestruction::default();
        self.post::<IgnoredAny>(RequestKind::Change, &path, &body).map(drop)
    }

    /// Schedules the destruction of a key, unless it has changed since it was read, and releases its name.
    pub(crate) fn release_name(&self, key: &Key) -> Result<()> {
        let path = |action| format!("keys/id:{}/{action}", key.id);
        let body = ScheduleDestruction::default();
        let request =
            self.request(RequestKind::Change, self.path(&path("schedule-destruction")))?;
        self.call::<IgnoredAny>(&Request {
            revision: Some(key.revision),
            ..request.with_body(&body)
        })?;
        let body = serde_json::Map::new();
        self.post::<IgnoredAny>(RequestKind::Change, &path("release-name"), &body).map(drop)
    }

    fn path(&self, rest: &str) -> String {
        format!("/v1/namespaces/{}/{rest}", self.config.namespace)
    }

    fn post<T: DeserializeOwned>(
        &self,
        kind: RequestKind,
        path: &str,
        body: &dyn ErasedBody,
    ) -> Result<T> {
        self.call(&self.request(kind, self.path(path))?.with_body(body))
    }

    fn read<T: DeserializeOwned>(&self, path: &str) -> Result<T> {
        self.call(&self.request(RequestKind::Read, self.path(path))?)
    }

    fn read_all<P: DeserializeOwned, T>(
        &self,
        path: &str,
        filter: &str,
        split: fn(P) -> (Vec<T>, Option<String>),
    ) -> Result<Vec<T>> {
        let mut all = Vec::new();
        let mut position = String::new();
        loop {
            let page = self.read(&format!("{path}?page_size={PAGE_SIZE_MAX}{filter}{position}"))?;
            let (items, next) = split(page);
            all.extend(items);
            let Some(token) = next else { return Ok(all) };
            position = format!("&page_token={}", utf8_percent_encode(&token, NON_ALPHANUMERIC));
        }
    }
}
