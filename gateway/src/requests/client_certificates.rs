//! Requests that manage the client certificates of KMIP clients.

use access_service::{ListPage, messages};
use model_types::{Action, TokenId};
use pipeline::{ChangeResponse, Error, Page, RequestAttributes, RequestContext, RequestTarget};
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use super::attributes::grant_attributes;
use super::declare::requests;
use super::execute::ServiceRequest;
use crate::services::Services;

/// A newly registered certificate, with what its holder needs to connect.
#[derive(Deserialize, Serialize)]
pub struct CertificateBundle {
    pub registered: messages::RegisteredCertificate,
    /// The private key as PEM, if the cluster generated it.
    pub private_key: Option<Zeroizing<String>>,
    /// The cluster's CA certificates as PEM.
    pub ca: String,
}

impl std::fmt::Debug for CertificateBundle {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("CertificateBundle")
            .field("registered", &self.registered)
            .finish_non_exhaustive()
    }
}

/// Registers a client certificate, and signs it first unless the caller brings one.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct RegisterCertificate {
    pub new: messages::RegisterCertificate,
}

impl ServiceRequest for RegisterCertificate {
    const ACTION: Action = Action::RegisterCertificate;
    type Response = ChangeResponse<CertificateBundle>;

    fn attributes(&self) -> RequestAttributes {
        grant_attributes(RequestTarget::Namespace, self.new.roles.as_deref().unwrap_or_default())
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        let authority = &services.cluster.certificates;
        let mut private_key = None;
        let generated_key = &mut private_key;
        let sign = |spki, not_after| async move {
            let signed = authority.sign_for_client(&self.new.name, spki, not_after).await?;
            *generated_key = signed.private_key;
            Ok(signed.certificate)
        };
        let ca = authority.trusted_by_clients()?;
        let registered = services.access.register_certificate(context, &self.new, sign).await?;
        Ok(registered.map(|registered| CertificateBundle { registered, private_key, ca }))
    }
}

requests! {
    |request, services, context|

    /// Lists the registered client certificates.
    ListClientCertificates { page: Page } -> ListPage<messages::ClientCertificate>,
        on RequestTarget::Namespace,
        services.access.list_certificates(context, &request.page);

    /// Revokes a registered client certificate.
    RevokeClientCertificate { id: TokenId } -> ChangeResponse<()>,
        on RequestTarget::Namespace,
        services.access.revoke_certificate(context, request.id);
}
