//! API calls that move key material in and out: wrap, import, export, and single-key backup.

use wire::{
    BackupRecipient, DryRun, ExportRequest, Import, ImportParameters, ImportParametersRequest, Key,
    KeyBackup, KeyBackupRequest, KeyMaterial, LinkKey, LinkVersion, MigrateKey, RestoreKey, Unwrap,
    Wrap, Wrapped,
};

use super::{Call, key_operation, key_path};
use crate::{Answered, Client, Request};

impl Client {
    /// Wraps key material, or another key of the cluster, under `key`.
    pub fn wrap_key(&self, key: &str, body: &Wrap) -> Call<'_, Wrapped> {
        self.value(key_operation(key, "/wrap", body).map(|request| self.add_reason(request)))
    }

    /// Unwraps key material that was wrapped under `key`.
    pub fn unwrap_key(&self, key: &str, body: &Unwrap) -> Call<'_, Answered<KeyMaterial>> {
        self.value_with_head(key_operation(key, "/unwrap", body))
    }

    /// Returns a single-use public key with which to encrypt key material for import.
    pub fn import_parameters(
        &self,
        name: &str,
        body: &ImportParametersRequest,
    ) -> Call<'_, ImportParameters> {
        self.value(self.post_request(key_path(name, "/import-parameters"), body))
    }

    /// Imports key material that was encrypted to the public key from
    /// [`Client::import_parameters`].
    pub fn import_key(&self, name: &str, body: &Import) -> Call<'_, Key> {
        self.value(self.post_request(key_path(name, "/import"), body))
    }

    /// Creates a key whose private key stays in a signing token.
    pub fn link_key(&self, name: &str, body: &LinkKey) -> Call<'_, Key> {
        self.value(self.post_request(key_path(name, "/link"), body))
    }

    /// Adds a version to a linked key.
    pub fn link_version(&self, name: &str, body: &LinkVersion) -> Call<'_, Key> {
        self.value(self.post_request(key_path(name, "/link-version"), body))
    }

    /// Exports the material of an exportable key.
    pub fn export_key(&self, name: &str, body: &ExportRequest) -> Call<'_, Answered<KeyMaterial>> {
        self.value_with_head(
            key_operation(name, "/export", body).map(|request| self.add_reason(request)),
        )
    }

    /// Creates an encrypted backup of one key with all its versions.
    pub fn backup_key(&self, name: &str, body: &KeyBackupRequest) -> Call<'_, KeyBackup> {
        self.value(key_operation(name, "/backup", body).map(|request| self.add_reason(request)))
    }

    /// Copies versions of a key from Vault, and creates the key if it is missing.
    pub fn migrate_key(&self, name: &str, body: &MigrateKey) -> Call<'_, Key> {
        self.value(self.post_request(key_path(name, "/migrate"), body))
    }

    /// Like [`Client::migrate_key`], but only checks whether the request would succeed.
    pub fn try_migrate_key(&self, name: &str, body: &MigrateKey) -> Call<'_, DryRun> {
        let request = Request::usage(key_path(name, "/migrate")).query("dry_run", true);
        self.value(request.json(body))
    }

    /// Restores a key from the output of [`Client::backup_key`].
    pub fn restore_key(&self, body: &RestoreKey) -> Call<'_, Key> {
        self.value(self.post_request("/v1/keys/restore".to_owned(), body))
    }

    /// Lists the destroyed and damaged versions of a key, or examines only one version.
    pub fn key_recovery(&self, name: &str, version: Option<u32>) -> Call<'_, wire::KeyRecovery> {
        let request = Request::get(key_path(name, "/recovery"));
        self.value(Ok(version.into_iter().fold(request, |all, one| all.query("version", one))))
    }

    /// Sends the signed request that `strongroom key recover` makes from a backup.
    pub fn recover_key(&self, name: &str, body: &wire::RecoverKey) -> Call<'_, Key> {
        self.value(self.post_request(key_path(name, "/recover"), body))
    }

    /// Returns this cluster's public key for key backups. Another cluster encrypts a key backup to
    /// it, so that the key can be restored here.
    pub fn backup_recipient(&self) -> Call<'_, BackupRecipient> {
        self.value(Ok(Request::get("/v1/backup-recipient")))
    }
}
