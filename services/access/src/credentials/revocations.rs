//! Revokes externally issued JWTs and certificates, of which the cluster has no list.

use model::{RefuseCredential, RevokePrincipal, RoleHolder, view};
use model_types::{Right, Scope, Span, Time};
use pipeline::{AuthorizationContext, ChangeResponse, Error, RequestContext};

use crate::messages;
use crate::service::AccessService;
use crate::validate;

impl AccessService {
    /// Revokes all credentials that were issued to a principal before a cutoff time.
    pub async fn revoke_principal(
        &self,
        request: &mut RequestContext,
        params: &messages::RevokePrincipal,
    ) -> Result<ChangeResponse<()>, Error> {
        let decide = |authz: &AuthorizationContext<'_>| {
            let principal = validate::principal(authz, "principal", &params.principal)?;
            validate::check_exists(authz, "principal", &RoleHolder::Principal(principal.clone()))?;
            let not_before = params.not_before.map(|at| Time(at.0));
            // Credentials issued before `not_before` are rejected. Replacing a `not_before` that is
            // still in the future with an earlier one gives the principal access again, so it
            // requires permission to grant roles.
            let current = view::account(authz, &principal)?.not_before;
            let may_shorten = current > authz.now().plus(Span(1))
                && not_before.is_some_and(|new| new < current)
                && authz.is_allowed(Right::CreateBinding, &Scope::Cluster)?;
            Ok(RevokePrincipal { principal, not_before, may_shorten })
        };
        self.change_rules(request, decide).await
    }

    /// Adds the hash of a JWT or certificate to the deny list.
    pub async fn refuse_credential(
        &self,
        request: &mut RequestContext,
        params: &messages::RefuseCredential,
    ) -> Result<ChangeResponse<()>, Error> {
        let decide = |_: &AuthorizationContext<'_>| {
            let digest = hex::FromHex::from_hex(&params.sha256);
            let digest = digest.map_err(|_| {
                Error::invalid_field("sha256", "`sha256` must be 64 hexadecimal digits")
            })?;
            Ok(RefuseCredential { digest, until: Time(params.until.0) })
        };
        self.change(request, decide).await
    }
}
