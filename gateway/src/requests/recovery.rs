//! The request with which the operators regain access after all admin credentials are lost.

use model_types::{Action, Span, TokenId};
use pipeline::{Error, OperatorConsent, RequestContext};
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use super::execute::ServiceRequest;
use crate::services::Services;

/// Creates an admin token, authorized by the operators' signatures instead of a credential. It is
/// available only on the admin socket.
#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct RecoverAccess {
    pub(crate) consent: OperatorConsent,
    pub(crate) ttl: Span,
}

impl ServiceRequest for RecoverAccess {
    const ACTION: Action = Action::RecoverAccess;
    type Response = (TokenId, Zeroizing<String>);

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services.access.recover(context, &self.consent, self.ttl).await
    }
}
