//! Requests that wrap, import, export, back up and restore key material.

use key_service::{ExportItem, ImportItem, ImportParameters, KeyDetails, UnwrapItem, WrapItem};
use model_types::{KeyName, Scheme, Version};
use pipeline::{ChangeResponse, OperatorConsent, ReadResponse, RequestAttributes, RequestTarget};

use super::declare::requests;
use super::sealing::{self, OperationResult, Recipient, to_result};

requests! {
    /// Unwraps key material with the named key.
    Unwrap { item: UnwrapItem, recipient };

    /// Wraps the caller's key material with the named key.
    Wrap { item: WrapItem };
}

requests! {
    |request, services, context|

    /// Creates the public wrapping key with which the caller encrypts key material for import.
    MakeImportParameters {
        name: KeyName,
        scheme: Scheme,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        options: Option<key_service::ImportKeyOptions>,
    } -> ChangeResponse<ImportParameters>,
        on &request.name,
        services.keys.import_parameters(context, &request.name, request.scheme, request.options);

    /// Imports wrapped key material into a key.
    ImportKey { name: KeyName, item: ImportItem } -> ChangeResponse<KeyDetails>,
        on &request.name, services.keys.import(context, &request.name, &request.item);

    /// Restores a key from its backup, optionally under another name.
    RestoreKey {
        backup: Vec<u8>,
        name: Option<KeyName>,
        /// Fails if the key exists, instead of adding the versions that it lacks.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        must_be_new: bool,
    } -> ChangeResponse<KeyDetails>,
        on RequestTarget::Cluster,
        services.keys.restore(context, &request.backup, request.name.as_ref(), request.must_be_new);

    /// Lists a key's destroyed and damaged versions.
    ShowKeyRecovery { name: KeyName, version: Option<Version> } -> ReadResponse<values::KeyRecovery>,
        on &request.name, services.keys.show_recovery(context, &request.name, request.version);

    /// Returns the material in the operators' statement to a key.
    RecoverKey { name: KeyName, consent: OperatorConsent } -> ChangeResponse<KeyDetails>,
        on &request.name,
        services.keys.recover(context, &request.name, &request.consent, services.audit.operators()());

    /// Reads the public key to which key backups for this cluster are encrypted.
    ShowBackupRecipient {} -> ReadResponse<Vec<u8>>,
        on RequestTarget::Cluster, services.keys.backup_recipient(context);

    /// Exports key material in one of three forms: wrapped by the key named in `under`, encrypted to
    /// the public key in `recipient`, or in plaintext.
    ExportKey {
        name: KeyName,
        item: ExportItem,
        recipient: Option<Recipient>,
        under: Option<(KeyName, Option<Scheme>)>,
    } -> OperationResult,
        on RequestAttributes::from(&request.name)
            .sealed(request.recipient.is_some() || request.under.is_some()),
        async {
            let recipient = request.recipient.as_ref();
            sealing::check_recipient(&services.keys, recipient)?;
            let exported = services.keys.export(context, &request.name, &request.item,
                request.under.as_ref(), recipient.is_some()).await?;
            to_result(exported, recipient, context)
        };

    /// Creates an encrypted backup of one key.
    BackUpKey { name: KeyName, recipient: Option<Recipient> } -> Vec<u8>,
        on RequestAttributes::from(&request.name).sealed(true),
        async {
            let recipient = request.recipient.as_ref();
            sealing::check_recipient(&services.keys, recipient)?;
            let public_key = recipient.map(|recipient| &recipient.public[..]);
            services.keys.back_up(context, &request.name, public_key).await
        };
}
