//! Emergency access recovery: with the operators' signatures, issues one token that has every role.

use model::{RecoverAccess, Reject, view};
use model_types::{ClusterId, Span, TokenId};
use pipeline::{Consent, Error, Invocation, Minted, mint};
use trust::{Loosening, Pinned};
use zeroize::Zeroizing;

use crate::validate;
use crate::service::Access;

const TTL_MAX: Span = Span::from_hours(24);

/// The parameters that operators need to sign an access recovery.
#[derive(Clone, Debug)]
pub struct Recovery {
    pub cluster: ClusterId,
    pub pinned: Pinned,
    pub number: u32,
}

impl Access {
    /// Returns the parameters of the next access recovery, from this node's local state.
    pub fn next_recovery(&self) -> Result<Recovery, Error> {
        let found =
            self.local.read(|view| Ok::<_, Error>(view::cluster(view)?.zip(view::access(view)?)));
        let (cluster, access) = found?.ok_or_else(Reject::no_access)?;
        Ok(Recovery {
            cluster: cluster.id,
            pinned: (self.operators)(),
            number: access.recoveries + 1,
        })
    }

    /// Verifies the operators' signatures and issues a token with every role, valid for at most 24
    /// hours.
    pub async fn recover(
        &self,
        invocation: &Invocation,
        consent: &Consent,
        ttl: Span,
    ) -> Result<(TokenId, Zeroizing<String>), Error> {
        self.local.barrier().await?;
        let ttl = validate::span("ttl", None, ttl, TTL_MAX)?;
        let Recovery { cluster, pinned, number } = self.next_recovery()?;
        let now = self.local.now().max(self.local.read(|view| view::now(view))?);
        Consent::check(
            Some(consent),
            &[Loosening::RecoverAccess { number }],
            &pinned,
            cluster,
            now,
        )?;
        let Minted { id, text, digest } = mint(self.local.seams(), "sr", "")?;
        self.system.ensure_audit_log(invocation.deadline).await?;
        self.system.commit(RecoverAccess { number, id, digest, ttl }, invocation.deadline).await?;
        Ok((id, text))
    }
}
