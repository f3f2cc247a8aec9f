//! Requests that log callers in and out, revoke principals and credentials, and resume credentials.

use access_service::{ListPage, LoginRequest, messages};
use model_types::Action;
use pipeline::{ChangeResponse, Error, Page, ReadResponse, RequestContext, RequestTarget};
use serde::{Deserialize, Serialize};
use values::LoginMethod;

use super::declare::requests;
use super::execute::ServiceRequest;
use super::sealing::{self, Recipient, SecretOutput};
use crate::metadata::Credential;
use crate::services::Services;

requests! {
    |request, services, context|

    /// Verifies the caller's credential and does nothing else. The gateway sends this, for example,
    /// before it reports an invalid request, so that a caller with a wrong credential gets an
    /// authentication error instead.
    Authenticate {} -> (),
        on RequestTarget::Cluster, services.access.authenticate(context);

    /// Ends the caller's session.
    Logout {} -> ChangeResponse<()>,
        on RequestTarget::Cluster, services.access.log_out(context);

    /// Reads the caller's own identity and roles.
    ShowSelf {} -> ReadResponse<messages::Caller>,
        on RequestTarget::Cluster, services.access.show_caller(context);

    /// Revokes the existing credentials of a principal.
    RevokePrincipal { asked: messages::RevokePrincipal } -> ChangeResponse<()>,
        on RequestTarget::Cluster, services.access.revoke_principal(context, &request.asked);

    /// Adds an externally issued credential to the deny list.
    RefuseCredential { asked: messages::RefuseCredential } -> ChangeResponse<()>,
        on RequestTarget::Cluster, services.access.refuse_credential(context, &request.asked);

    /// Lists the credentials that a restore has suspended.
    ListSuspendedCredentials { page: Page } -> ListPage<messages::SuspendedCredential>,
        on RequestTarget::Cluster, services.access.list_suspended(context, &request.page);

    /// Makes suspended credentials work again.
    ResumeCredentials { selection: messages::ResumeCredentials } -> ChangeResponse<u64>,
        on RequestTarget::Cluster, services.access.resume_credentials(context, &request.selection);

    /// Lists the revocations of access that a restore must repeat.
    ListAccessTombstones { page: Page } -> ReadResponse<messages::AccessTombstones>,
        on RequestTarget::Cluster, services.access.access_tombstones(context, &request.page);

    /// Creates a sign-in link for the console. The response has its expiry and its code.
    CreateSignInLink {} -> ChangeResponse<(Option<model_types::Time>, SecretOutput)>,
        on RequestTarget::Cluster,
        async {
            let created = services.access.create_link(context).await?;
            let link = created.map(|(link, code)| (link.expires_at, code));
            sealing::seal_credential(link, None, context)
        };
}

/// Exchanges a JWT, machine secret or client certificate for a session token.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Login {
    pub shown: LoginRequest,
    pub recipient: Option<Recipient>,
}

impl ServiceRequest for Login {
    const ACTION: Action = Action::Login;
    type Response = ChangeResponse<(messages::Session, SecretOutput)>;

    fn login_credential(&self, connection: &Credential) -> Option<pipeline::Credential> {
        // Exempt Kubernetes logins from this node's check for guessed credentials, because only the
        // Kubernetes API server can verify their tokens.
        (self.shown.method != LoginMethod::Kubernetes)
            .then(|| self.shown.credential().unwrap_or_else(|| connection.to_verifiable()))
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        sealing::check_recipient(&services.keys, self.recipient.as_ref())?;
        sealing::seal_credential(
            services.access.log_in(context, &self.shown).await?,
            self.recipient.as_ref(),
            context,
        )
    }
}
