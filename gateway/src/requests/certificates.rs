//! Requests that read public keys and manage the certificates of keys.

use access_service::ListPage;
use key_service::{CertificateItem, CsrItem, PublicVersion, StoredChain};
use model_types::{Action, KeyName, Version};
use pipeline::{ChangeResponse, Error, Page, ReadResponse, RequestAttributes, RequestContext};
use serde::{Deserialize, Serialize};

use super::declare::requests;
use super::execute::ServiceRequest;
use super::sealing::{OperationResult, perform_one, to_result};
use crate::services::Services;

requests! {
    |request, services, context|

    /// Reads a public key.
    ShowPublicKey { name: KeyName, version: Option<Version> } -> ReadResponse<PublicVersion>,
        on &request.name, services.keys.public_key(context, &request.name, request.version);

    /// Stores a PEM certificate chain with a key.
    StoreCertificate { name: KeyName, pem: String } -> ChangeResponse<StoredChain>,
        on &request.name, services.keys.store_chain(context, &request.name, &request.pem);

    /// Lists the certificate chains that are stored with a key.
    ListCertificates { name: KeyName, page: Page } -> ListPage<StoredChain>,
        on &request.name, services.keys.list_chains(context, &request.name, &request.page);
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
