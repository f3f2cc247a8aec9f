//! Requests that manage the trusted issuers of JWTs and client certificates.

use access_service::{ListPage, messages};
use model_types::Name;
use pipeline::{ChangeResponse, Page, ReadResponse, RequestTarget};

use super::declare::requests;

requests! {
    |request, services, context|

    /// Creates or replaces a trusted identity provider or CA. The `bool` in the response is true if it
    /// was created.
    PutIssuer {
        name: Name,
        asked: Box<messages::PutIssuer>,
        #[serde(default, skip_serializing_if = "messages::IssuerOptions::is_default")]
        options: messages::IssuerOptions,
    } -> ChangeResponse<(messages::Issuer, bool)>,
        on RequestTarget::Cluster,
        services.access.put_issuer(context, &request.name, &request.asked, &request.options);

    /// Lists the trusted identity providers and CAs.
    ListIssuers { page: Page } -> ListPage<messages::Issuer>,
        on RequestTarget::Cluster, services.access.list_issuers(context, &request.page);

    /// Reads the configuration of a trusted identity provider or CA.
    ShowIssuer { name: Name } -> ReadResponse<messages::Issuer>,
        on RequestTarget::Cluster, services.access.show_issuer(context, &request.name);

    /// Reports whether an issuer's configuration would accept a credential.
    CheckIssuer {
        name: Name,
        credential: messages::CheckCredential,
    } -> ReadResponse<messages::CredentialCheck>,
        on RequestTarget::Cluster,
        services.access.check_credential(context, &request.name, &request.credential);

    /// Fetches an issuer's signing keys again.
    RefreshIssuer { name: Name } -> ChangeResponse<messages::Issuer>,
        on RequestTarget::Cluster, services.access.refresh_issuer(context, &request.name);

    /// Removes a trusted identity provider or CA.
    DeleteIssuer { name: Name } -> ChangeResponse<()>,
        on RequestTarget::Cluster, services.access.delete_issuer(context, &request.name);
}
