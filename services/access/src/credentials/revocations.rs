//! Revokes externally issued JWTs and certificates, of which the cluster has no list.

use model::{Holder, RefuseCredential, RevokePrincipal};
use model_types::{Right, Scope, Time};
use pipeline::{Changed, Error, Invocation, Sight};

use crate::validate;
use crate::messages;
use crate::service::Access;

impl Access {
    /// Revokes all credentials that were issued to a principal before a cutoff time.
    pub async fn revoke_principal(
        &self,
        invocation: &mut Invocation,
        asked: &messages::RevokePrincipal,
    ) -> Result<Changed<()>, Error> {
        let decide = |sight: &Sight<'_>| {
            let principal = validate::principal(sight, "principal", &asked.principal)?;
            validate::check_exists(sight, "principal", &Holder::Principal(principal.clone()))?;
            let not_before = asked.not_before.map(|at| Time(at.0));
            // Moving a future cutoff earlier restores access, so it also requires permission to
            // grant roles.
            let may_shorten =
                not_before.is_some() && sight.may(Right::CreateBinding, &Scope::Cluster)?;
            Ok(RevokePrincipal { principal, not_before, may_shorten })
        };
        self.change_rules(invocation, decide).await
    }

    /// Adds the hash of a JWT or certificate to the deny list.
    pub async fn refuse_credential(
        &self,
        invocation: &mut Invocation,
        asked: &messages::RefuseCredential,
    ) -> Result<Changed<()>, Error> {
        let decide = |_: &Sight<'_>| {
            let digest = hex::FromHex::from_hex(&asked.sha256);
            let digest = digest.map_err(|_| {
                Error::invalid_field("sha256", "`sha256` must be 64 hexadecimal digits")
            })?;
            Ok(RefuseCredential { digest, until: Time(asked.until.0) })
        };
        self.change(invocation, decide).await
    }
}
