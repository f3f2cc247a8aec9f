//! Ends what others have issued, which no list of the cluster has.

use model::{Holder, RefuseCredential, RevokePrincipal};
use model_types::{Right, Scope, Time};
use pipeline::{Changed, Error, Invocation, Sight};

use crate::given;
use crate::messages;
use crate::service::Access;

impl Access {
    pub async fn revoke_principal(
        &self,
        invocation: &mut Invocation,
        asked: &messages::RevokePrincipal,
    ) -> Result<Changed<()>, Error> {
        let decide = |sight: &Sight<'_>| {
            let principal = given::principal(sight, "principal", &asked.principal)?;
            given::check_exists(sight, "principal", &Holder::Principal(principal.clone()))?;
            let not_before = asked.not_before.map(|at| Time(at.0));
            // That gives access back, which the right to revoke does not allow.
            let may_shorten =
                not_before.is_some() && sight.may(Right::CreateBinding, &Scope::Cluster)?;
            Ok(RevokePrincipal { principal, not_before, may_shorten })
        };
        self.change_rules(invocation, decide).await
    }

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
