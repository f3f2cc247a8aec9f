//! API calls that change the lifecycle state of a key or key version.

use http::Method;
use wire::{AcceptExposure, CompromiseRequest, Key, RotateKey, SetPrimary, Version};

use super::{Call, key_path, version_path};
use crate::Client;

impl Client {
    /// Activates a key ahead of its activation date.
    pub fn activate_key(&self, name: &str) -> Call<'_, Key> {
        self.value(self.change_request(Method::POST, key_path(name, "/activate")))
    }

    /// Restricts a key to decrypting and verifying, until [`Client::enable_key`] is called.
    pub fn suspend_key(&self, name: &str) -> Call<'_, Key> {
        self.value(self.change_request(Method::POST, key_path(name, "/suspend")))
    }

    /// Permanently restricts a key to decrypting and verifying.
    pub fn deactivate_key(&self, name: &str) -> Call<'_, Key> {
        self.value(self.change_request(Method::POST, key_path(name, "/deactivate")))
    }

    /// Marks a key as compromised. This cannot be undone.
    pub fn compromise_key(&self, name: &str, body: &CompromiseRequest) -> Call<'_, Key> {
        self.value(self.post_request(key_path(name, "/compromise"), body))
    }

    /// Acknowledges that a key may have been exposed by past HSM losses, restores or recoveries, so
    /// that the cluster status stops warning about it.
    pub fn accept_exposure(&self, name: &str, body: &AcceptExposure) -> Call<'_, Key> {
        self.value(self.post_request(key_path(name, "/accept-exposure"), body))
    }

    /// Lets a new key take the name of a key that is destroyed or scheduled for destruction.
    pub fn release_key_name(&self, name: &str) -> Call<'_, Key> {
        self.value(self.change_request(Method::POST, key_path(name, "/release-name")))
    }

    /// Gives a key the name back that another key took from it. `name` is its generated name.
    pub fn restore_key_name(&self, name: &str) -> Call<'_, Key> {
        self.value(self.change_request(Method::POST, key_path(name, "/restore-name")))
    }

    /// Adds a key version without using it to encrypt or sign yet. Call [`Client::set_primary`] to
    /// switch to it.
    pub fn stage_version(&self, name: &str) -> Call<'_, Key> {
        self.value(self.post_request(key_path(name, "/rotate"), &RotateKey { stage: true }))
    }

    /// Selects the key version used to encrypt and sign.
    pub fn set_primary(&self, name: &str, version: u32) -> Call<'_, Key> {
        self.value(self.post_request(key_path(name, "/primary"), &SetPrimary { version }))
    }

    /// Activates a key version ahead of its activation date.
    pub fn activate_version(&self, name: &str, version: u32) -> Call<'_, Version> {
        self.value(self.change_request(Method::POST, version_path(name, version, "activate")))
    }

    /// Restricts a key version to decrypting and verifying, until it is enabled again.
    pub fn suspend_version(&self, name: &str, version: u32) -> Call<'_, Version> {
        self.value(self.change_request(Method::POST, version_path(name, version, "suspend")))
    }

    /// Permanently restricts a key version to decrypting and verifying.
    pub fn deactivate_version(&self, name: &str, version: u32) -> Call<'_, Version> {
        self.value(self.change_request(Method::POST, version_path(name, version, "deactivate")))
    }

    /// Marks a key version as compromised. This cannot be undone.
    pub fn compromise_version(
        &self,
        name: &str,
        version: u32,
        body: &CompromiseRequest,
    ) -> Call<'_, Version> {
        self.value(self.post_request(version_path(name, version, "compromise"), body))
    }
}
