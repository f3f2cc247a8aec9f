//! Requests that read public keys and manage the certificates of keys.

use access_service::ListPage;
use key_service::{CertificateItem, CsrItem, PublicVersion, StoredChain};
use model_types::{Action, KeyName, Version};
use pipeline::{ChangeResponse, Error, Page, ReadResponse, RequestAttributes, RequestContext};
use serde::{Deserialize, Serialize};

use super::execute::ServiceRequest;
use super::sealing::{OperationResult, perform_one, to_result};
use crate::node::RequestKind;
use crate::services::Services;

/// Reads a public key.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ShowPublicKey {
    pub name: KeyName,
    pub version: Option<Version>,
}

impl ServiceRequest for ShowPublicKey {
    const ACTION: Action = Action::ShowPublicKey;
    const KIND: RequestKind = RequestKind::Read;
    type Response = ReadResponse<PublicVersion>;

    fn attributes(&self) -> RequestAttributes {
        RequestAttributes::from(&self.name)
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services.keys.public_key(context, &self.name, self.version).await
    }
}

/// Creates a certificate signing request for a key.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct MakeCsr {
    pub name: KeyName,
    pub item: CsrItem,
}

impl ServiceRequest for MakeCsr {
    const ACTION: Action = Action::MakeCsr;
    const KIND: RequestKind = RequestKind::CryptoOperation;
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

/// Creates a self-signed certificate for a key.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct SignCertificate {
    pub name: KeyName,
    pub item: CertificateItem,
}

impl ServiceRequest for SignCertificate {
    const ACTION: Action = Action::SignCertificate;
    const KIND: RequestKind = RequestKind::CryptoOperation;
    type Response = OperationResult;

    fn attributes(&self) -> RequestAttributes {
        RequestAttributes::from(&self.name)
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        to_result(
            services.keys.sign_certificate(context, &self.name, &self.item).await?,
            None,
            context,
        )
    }
}

/// Stores a PEM certificate chain with a key.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct StoreCertificate {
    pub name: KeyName,
    pub pem: String,
}

impl ServiceRequest for StoreCertificate {
    const ACTION: Action = Action::StoreCertificate;
    const KIND: RequestKind = RequestKind::Change;
    type Response = ChangeResponse<StoredChain>;

    fn attributes(&self) -> RequestAttributes {
        RequestAttributes::from(&self.name)
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services.keys.store_chain(context, &self.name, &self.pem).await
    }
}

/// Lists the certificate chains that are stored with a key.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ListCertificates {
    pub name: KeyName,
    pub page: Page,
}

impl ServiceRequest for ListCertificates {
    const ACTION: Action = Action::ListCertificates;
    const KIND: RequestKind = RequestKind::Read;
    type Response = ListPage<StoredChain>;

    fn attributes(&self) -> RequestAttributes {
        RequestAttributes::from(&self.name)
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services.keys.list_chains(context, &self.name, &self.page).await
    }
}
