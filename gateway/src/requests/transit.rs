//! Requests for Vault's transit API that no native request covers, and the migration from Vault.

use key_service::{
    KeyDetails, MigratedKey, NewTransitKey, TransitConfig, TransitKey, WrappedImport,
};
use model::Key;
use model_types::{KeyName, Version};
use pipeline::{ChangeResponse, ReadResponse, RequestTarget};

use super::attributes::creation_attributes;
use super::declare::requests;

requests! {
    |request, services, context|

    /// Creates a key with generated or imported material.
    CreateTransitKey { new: NewTransitKey } -> ChangeResponse<Key>,
        on creation_attributes(&request.new.key),
        services.keys.create_transit_key(context, &request.new);

    /// Reads a key with its versions and their public keys.
    ShowTransitKey { name: KeyName } -> ReadResponse<TransitKey>,
        on &request.name, services.keys.show_transit_key(context, &request.name);

    /// Changes a key's settings by Vault's rules.
    ConfigureTransitKey { name: KeyName, config: TransitConfig } -> ChangeResponse<Key>,
        on &request.name,
        services.keys.configure_transit_key(context, &request.name, &request.config);

    /// Schedules the destruction of the versions before `first_kept`.
    TrimTransitKey { name: KeyName, first_kept: Version } -> ChangeResponse<Key>,
        on &request.name,
        services.keys.trim_transit_key(context, &request.name, request.first_kept);

    /// Schedules a key's destruction, and releases its name.
    DeleteTransitKey { name: KeyName } -> ChangeResponse<KeyDetails>,
        on &request.name, services.keys.delete_key(context, &request.name);

    /// Adds a version to an imported key.
    ImportTransitVersion { name: KeyName, import: WrappedImport } -> ChangeResponse<Key>,
        on &request.name,
        services.keys.import_transit_version(context, &request.name, &request.import);

    /// Reads the PEM public key to which the namespace's imports are wrapped.
    ShowWrappingKey {} -> String,
        on RequestTarget::Cluster, services.keys.wrapping_key(context);

    /// Copies versions of a key from Vault.
    MigrateKey { source: MigratedKey } -> ChangeResponse<KeyDetails>,
        on &request.source.key.name, services.keys.migrate_key(context, &request.source);
}
