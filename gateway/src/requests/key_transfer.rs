//! Requests that wrap, import, export, back up and restore key material.

use key_service::{ExportItem, ImportItem, ImportParameters, KeyDetails, UnwrapItem, WrapItem};
use model_types::{Action, KeyName, Scheme};
use pipeline::{
    ChangeResponse, Error, ReadResponse, RequestAttributes, RequestContext, RequestTarget,
};
use serde::{Deserialize, Serialize};

use super::declare::requests;
use super::execute::ServiceRequest;
use super::sealing::{self, OperationResult, Recipient, for_recipient, perform_one, to_result};
use crate::services::Services;

/// Unwraps key material with the named key.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Unwrap {
    pub name: KeyName,
    pub item: UnwrapItem,
    pub recipient: Option<Recipient>,
}

impl ServiceRequest for Unwrap {
    const ACTION: Action = Action::Unwrap;
    type Response = OperationResult;

    fn attributes(&self) -> RequestAttributes {
        for_recipient(&self.name, self.recipient.as_ref())
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        perform_one(&services.keys, context, &self.name, &self.item, self.recipient.as_ref()).await
    }
}

/// Wraps the caller's key material with the named key.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Wrap {
    pub name: KeyName,
    pub item: WrapItem,
}

impl ServiceRequest for Wrap {
    const ACTION: Action = Action::Wrap;
    type Response = OperationResult;

    fn attributes(&self) -> RequestAttributes {
        RequestAttributes::from(&self.name)
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        perform_one(&services.keys, context, &self.name, &self.item, None).await
    }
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

    /// Reads the public key to which key backups for this cluster are encrypted.
    ShowBackupRecipient {} -> ReadResponse<Vec<u8>>,
        on RequestTarget::Cluster, services.keys.backup_recipient(context);
}

/// Exports key material in one of three forms: wrapped by the key named in `under`, encrypted to
/// the public key in `recipient`, or in plaintext.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ExportKey {
    pub name: KeyName,
    pub item: ExportItem,
    pub recipient: Option<Recipient>,
    pub under: Option<(KeyName, Option<Scheme>)>,
}

impl ServiceRequest for ExportKey {
    const ACTION: Action = Action::ExportKey;
    type Response = OperationResult;

    fn attributes(&self) -> RequestAttributes {
        RequestAttributes::from(&self.name).sealed(self.recipient.is_some() || self.under.is_some())
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        sealing::check_recipient(&services.keys, self.recipient.as_ref())?;
        let exported = services
            .keys
            .export(context, &self.name, &self.item, self.under.as_ref(), self.recipient.is_some())
            .await?;
        to_result(exported, self.recipient.as_ref(), context)
    }
}

/// Creates an encrypted backup of one key.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct BackUpKey {
    pub name: KeyName,
    pub recipient: Option<Recipient>,
}

impl ServiceRequest for BackUpKey {
    const ACTION: Action = Action::BackUpKey;
    type Response = Vec<u8>;

    fn attributes(&self) -> RequestAttributes {
        RequestAttributes::from(&self.name).sealed(true)
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        sealing::check_recipient(&services.keys, self.recipient.as_ref())?;
        services
            .keys
            .back_up(context, &self.name, self.recipient.as_ref().map(|it| &it.public[..]))
            .await
    }
}
