//! API calls that manage keys and their versions.

use http::Method;
use wire::{
    CreateKey, Key, Keys, ListKeys, Page, ScheduleDestruction, UpdateKey, Version, Versions,
};

use super::{key_path, version_path, with_page};
use crate::{Client, Error, Request};

impl Client {
    /// Creates a key and returns its metadata.
    ///
    /// With `derivation`, every operation needs a `context`. With a `public_key` in PEM, the key only
    /// verifies and encrypts.
    pub async fn create_key(&self, body: &CreateKey) -> Result<Key, Error> {
        self.change("/v1/keys", Some(body)).await
    }

    /// Returns a key's metadata.
    pub async fn key(&self, name: &str) -> Result<Key, Error> {
        self.read(&key_path(name, "")).await
    }

    /// Returns one page of matching keys. An empty page can still have a next page token.
    pub async fn keys(&self, list: &ListKeys) -> Result<Keys, Error> {
        let page = Page {
            page_size: list.page_size,
            page_token: list.page_token.clone(),
            consistency: list.consistency,
        };
        let mut request = with_page(Request::get("/v1/keys"), &page);
        if let Some(state) = list.state {
            request = request.query("state", state);
        }
        if let Some(algorithm) = list.algorithm {
            request = request.query("algorithm", algorithm);
        }
        if let Some(label) = &list.label {
            request = request.query("label", label);
        }
        if let Some(owner) = &list.owner {
            request = request.query("owner", owner);
        }
        if let Some(order) = list.order_by {
            request = request.query("order_by", order);
        }
        Ok(self.call(request).await?.value)
    }

    /// Lists all matching keys, fetching every page.
    pub async fn all_keys(&self, list: &ListKeys) -> Result<Vec<Key>, Error> {
        Ok(self.first_keys(list, u32::MAX).await?.keys)
    }

    /// Returns the first `limit` matching keys, and the page token for the rest.
    pub async fn first_keys(&self, list: &ListKeys, limit: u32) -> Result<Keys, Error> {
        let mut list = list.clone();
        let mut left = limit;
        let mut keys = Vec::new();
        loop {
            list.page_size = Some(left.min(wire::PAGE_SIZE_MAX));
            let page = self.keys(&list).await?;
            left = left.saturating_sub(u32::try_from(page.keys.len()).unwrap_or(u32::MAX));
            keys.extend(page.keys);
            if left == 0 || page.next_page_token.is_none() {
                return Ok(Keys { keys, next_page_token: page.next_page_token });
            }
            list.page_token = page.next_page_token;
        }
    }

    /// Lists all versions of a key.
    pub async fn versions(&self, name: &str) -> Result<Vec<Version>, Error> {
        let mut page = Page { page_size: Some(wire::PAGE_SIZE_MAX), ..Page::default() };
        let mut all = Vec::new();
        loop {
            let request = with_page(Request::get(key_path(name, "/versions")), &page);
            let Versions { versions, next_page_token } = self.call(request).await?.value;
            all.extend(versions);
            page.page_token = next_page_token;
            if page.page_token.is_none() {
                return Ok(all);
            }
        }
    }

    /// Changes the key attributes that `patch` specifies.
    pub async fn update_key(&self, name: &str, patch: &UpdateKey) -> Result<Key, Error> {
        let request = self.change_request(Method::PATCH, key_path(name, ""))?.json(patch)?;
        Ok(self.call(request).await?.value)
    }

    /// Adds a key version and makes it the primary one.
    pub async fn rotate_key(&self, name: &str) -> Result<Key, Error> {
        self.change::<(), _>(&key_path(name, "/rotate"), None).await
    }

    /// Disables a key until [`Client::enable_key`] is called.
    pub async fn disable_key(&self, name: &str) -> Result<Key, Error> {
        self.change::<(), _>(&key_path(name, "/disable"), None).await
    }

    /// Enables a disabled or suspended key.
    pub async fn enable_key(&self, name: &str) -> Result<Key, Error> {
        self.change::<(), _>(&key_path(name, "/enable"), None).await
    }

    /// Schedules a key for destruction after a waiting period.
    pub async fn schedule_destruction(
        &self,
        name: &str,
        body: &ScheduleDestruction,
    ) -> Result<Key, Error> {
        self.change(&key_path(name, "/schedule-destruction"), Some(body)).await
    }

    /// Cancels a key's scheduled destruction.
    pub async fn cancel_destruction(&self, name: &str) -> Result<Key, Error> {
        self.change::<(), _>(&key_path(name, "/cancel-destruction"), None).await
    }

    /// Disables one version of a key.
    pub async fn disable_version(&self, name: &str, version: u32) -> Result<Version, Error> {
        self.change::<(), _>(&version_path(name, version, "disable"), None).await
    }

    /// Enables a disabled or suspended key version.
    pub async fn enable_version(&self, name: &str, version: u32) -> Result<Version, Error> {
        self.change::<(), _>(&version_path(name, version, "enable"), None).await
    }

    /// Schedules one key version for destruction after a waiting period.
    pub async fn schedule_version_destruction(
        &self,
        name: &str,
        version: u32,
        body: &ScheduleDestruction,
    ) -> Result<Version, Error> {
        self.change(&version_path(name, version, "schedule-destruction"), Some(body)).await
    }

    /// Cancels a key version's scheduled destruction.
    pub async fn cancel_version_destruction(
        &self,
        name: &str,
        version: u32,
    ) -> Result<Version, Error> {
        self.change::<(), _>(&version_path(name, version, "cancel-destruction"), None).await
    }
}
