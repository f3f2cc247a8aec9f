//! When a principal existed and could authenticate.

use model::{CredentialId, Moment, PastRecords, Principal, StateReadError};
use model_types::{Name, Network, Span, TokenId};
use pipeline::{parse_policy_principal, policy_principal};
use policy::{Certainty, PartialCaller, PrincipalKind, PrincipalMatcher};

use super::timeline::{Timeline, intersection};

/// What the history knows about a principal, or about the members of a group.
pub(super) struct PastCaller {
    pub(super) caller: PartialCaller,
    /// When it could authenticate.
    pub(super) valid: Timeline,
    /// A child token may do only what its parent may do too.
    pub(super) parent: Option<PrincipalMatcher>,
}

impl PastCaller {
    pub(super) fn load(
        past: &PastRecords,
        principals: &PrincipalMatcher,
    ) -> Result<Self, StateReadError> {
        let caller = PartialCaller::any_of(principals.clone());
        let mut loaded = Self { caller, valid: Timeline::default(), parent: None };
        match principals {
            PrincipalMatcher::Any | PrincipalMatcher::All(_) => {
                loaded.valid = Timeline::constant(Certainty::Always);
            }
            PrincipalMatcher::Group(_, id) => {
                if let Some(Ok(name)) = id.split_once('/').map(|(issuer, _)| Name::new(issuer)) {
                    loaded.valid = issuer(past, &name)?;
                }
            }
            PrincipalMatcher::One(kind, id) => {
                if let Some(principal) = parse_policy_principal(*kind, id) {
                    loaded.load_principal(past, &principal)?;
                }
            }
            PrincipalMatcher::Unsatisfiable => {}
        }
        Ok(loaded)
    }

    fn load_principal(
        &mut self,
        past: &PastRecords,
        principal: &Principal,
    ) -> Result<(), StateReadError> {
        match principal {
            Principal::Token(id) => return self.load_token(past, *id),
            Principal::Machine(id) => {
                for machine in past.machine(*id)? {
                    let lifetime = Moment::start_of(machine.value.created_at)..machine.interval.end;
                    self.valid = Timeline::new(lifetime, from_anywhere(&machine.value.source));
                }
                self.set_local(String::new());
            }
            Principal::User(name, _) | Principal::Service(name, _) => {
                self.valid = issuer(past, name)?;
            }
            Principal::Cluster | Principal::Unrecognized(_) => {}
        }
        // `principal revoke` rejects the credentials issued before `not_before`. If that time is in
        // the future, access until then is conditional, because an identity provider can still
        // issue a credential with a later issue time.
        for account in past.account(principal)? {
            if account.value.not_before > account.interval.start.time.plus(Span(1)) {
                let blocked = Moment::MIN..Moment::start_of(account.value.not_before);
                let blocked = Timeline::new(
                    intersection(&blocked, &account.interval),
                    Certainty::Conditional,
                );
                self.valid = self.valid.and(&blocked.not());
            }
        }
        Ok(())
    }

    fn load_token(&mut self, past: &PastRecords, id: TokenId) -> Result<(), StateReadError> {
        let Some((version, details)) = past.token(id)? else { return Ok(()) };
        let token = version.value;
        let mut certainty = from_anywhere(&details.source);
        match details.parents.last() {
            Some(parent) if past.token(*parent)?.is_some() => {
                self.parent = Some(matcher(&Principal::Token(*parent)));
            }
            // The parent was a login session, whose permissions are not recorded.
            Some(_) => certainty = Certainty::Conditional,
            None => {}
        }
        let end = token.expires_at.map_or(Moment::MAX, Moment::start_of).min(version.interval.end);
        let accounts = past.account(&Principal::Token(id))?.into_iter();
        let revoked = accounts.filter(|account| token.created_at < account.value.not_before);
        let rejected = revoked
            .map(|account| account.interval)
            .chain(past.suspensions(&CredentialId::Token(id)));
        self.valid = Timeline::new(Moment::start_of(token.created_at)..end, certainty)
            .and(&Timeline::during(rejected).not());
        self.set_local(token.name);
        Ok(())
    }

    /// Tokens and machines have no groups and no second factor.
    fn set_local(&mut self, name: String) {
        self.caller.groups = Some(Vec::new());
        self.caller.mfa = Some(false);
        self.caller.name = Some(name);
    }
}

fn issuer(past: &PastRecords, name: &Name) -> Result<Timeline, StateReadError> {
    let configured =
        Timeline::during(past.issuer(name)?.into_iter().map(|version| version.interval));
    Ok(configured
        .and(&Timeline::during(past.suspensions(&CredentialId::Issuer(name.clone()))).not()))
}

fn from_anywhere(allowed_networks: &[Network]) -> Certainty {
    Certainty::Conditional.max(allowed_networks.is_empty().into())
}

pub(super) fn matcher(principal: &Principal) -> PrincipalMatcher {
    let (kind, id) = policy_principal(principal);
    PrincipalMatcher::One(kind, id)
}

/// Names a principal, a group or all principals of a kind as `who-can` does.
pub(super) fn subject(principals: &PrincipalMatcher) -> Option<String> {
    Some(match principals {
        PrincipalMatcher::One(kind, id) => parse_policy_principal(*kind, id)?.to_string(),
        PrincipalMatcher::Group(_, id) => format!("group:{id}"),
        PrincipalMatcher::Any => "*".into(),
        PrincipalMatcher::All(PrincipalKind::Token) => "token:*".into(),
        PrincipalMatcher::All(PrincipalKind::User) => "user:*".into(),
        PrincipalMatcher::All(PrincipalKind::Service) => "service:*".into(),
        PrincipalMatcher::Unsatisfiable => return None,
    })
}
