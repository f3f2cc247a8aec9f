//! Emergency access recovery: with the operators' signatures, issues one token that has every role.

use model::{CreateAdministrator, RecoverAccess, Reject, view};
use model_types::{Action, ClusterId, Name, Span, TokenId};
use pipeline::{Error, MintedToken, OperatorConsent, RequestContext, mint};
use trust::{SafeguardOverride, SettingsStatement, TrustRoot};
use zeroize::Zeroizing;

use crate::service::AccessService;
use crate::validate;

const TTL_MAX: Span = Span::from_hours(24);

/// The values that operators must sign to obtain an emergency API token with every role.
#[derive(Clone, Debug)]
pub struct RecoveryParameters {
    pub cluster: ClusterId,
    pub pinned: TrustRoot,
    pub number: u32,
}

impl AccessService {
    /// Returns the values that operators must sign to obtain the next emergency API token. Reads
    /// this node's copy of the replicated state.
    pub fn next_recovery(&self) -> Result<RecoveryParameters, Error> {
        let stored =
            self.local.read(|view| Ok::<_, Error>(view::cluster(view)?.zip(view::access(view)?)));
        let (cluster, access) = stored?.ok_or_else(Reject::access_control_unavailable)?;
        Ok(RecoveryParameters {
            cluster: cluster.id,
            pinned: (self.operators)(),
            number: access.recoveries + 1,
        })
    }

    /// Verifies the operators' signatures and issues a token with every role, valid for at most 24
    /// hours. If they signed for a named administrator, the token does not expire.
    pub async fn recover(
        &self,
        request: &RequestContext,
        consent: &OperatorConsent,
        ttl: Span,
    ) -> Result<(TokenId, Zeroizing<String>), Error> {
        self.local.barrier().await?;
        let ttl = validate::span("ttl", None, ttl, TTL_MAX)?;
        let RecoveryParameters { cluster, pinned: trust_root, number } = self.next_recovery()?;
        let now = self.local.now().max(self.local.read(|view| view::now(view))?);
        let signed =
            trust::decode::<SettingsStatement>(&consent.statement).map_or_default(|it| it.allows);
        let name = if let [SafeguardOverride::Administrator { name, .. }] = &signed[..] {
            Some(name)
        } else {
            None
        };
        let wanted = name.map_or(SafeguardOverride::RecoverAccess { number }, |name| {
            SafeguardOverride::Administrator { number, name: name.clone() }
        });
        let signers = OperatorConsent::check(Some(consent), &[wanted], &trust_root, cluster, now)?;
        let MintedToken { id, text, digest } = mint(self.local.environment(), "sr", "")?;
        let action = Action::RecoverAccess;
        let signed = (&signers, request.origin.reason.as_deref());
        if let Some(name) = name {
            let name = Name::new(name.as_str()).map_err(|reason| {
                validate::invalid(format!("the administrator's name {reason}"))
            })?;
            self.system
                .commit_signed(
                    CreateAdministrator { number, name, id, digest },
                    action,
                    signed,
                    request.deadline,
                )
                .await?;
        } else {
            self.system
                .commit_signed(
                    RecoverAccess { number, id, digest, ttl },
                    action,
                    signed,
                    request.deadline,
                )
                .await?;
        }
        Ok((id, text))
    }
}
