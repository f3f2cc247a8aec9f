//! The request with which the operators regain access after all admin credentials are lost.

use model_types::{Action, Span, TokenId};
use pipeline::{OperatorConsent, RequestContext};
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use crate::node::{RequestKind, ResponseFuture, TypedRequest};
use crate::services::Services;

/// Creates an admin token, authorized by the operators' signatures instead of a credential. It is
/// available only on the admin socket.
#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct RecoverAccess {
    pub(crate) consent: OperatorConsent,
    pub(crate) ttl: Span,
}

impl TypedRequest<Services> for RecoverAccess {
    const ACTION: Action = Action::RecoverAccess;
    const KIND: RequestKind = RequestKind::NonIdempotent;
    type Response = (TokenId, Zeroizing<String>);

    fn serve<'a>(
        &'a self,
        node: &'a Services,
        context: &'a mut RequestContext,
    ) -> ResponseFuture<'a, Self::Response> {
        Box::pin(node.access.recover(context, &self.consent, self.ttl))
    }
}
