//! Explains why a request would be allowed or denied, using the same policy evaluation as a real
//! request.

use std::sync::Arc;

use model::{Holder, Principal, view};
use model_types::limits::GROUPS_MAX;
use model_types::{Action, Algorithm, KeyName, Level, Purpose, Right, Scope, Time};
use pipeline::{Caller, Context, Error, Invocation, Place, Seen, Sight, Site};
use policy::{Effect, Match, Mentions, Policy};

use crate::validate;
use crate::messages::{self, CallContext, Reason};
use crate::policies::check_key;
use crate::service::Access;
use crate::{bindings, render};

/// A hypothetical request whose authorization is evaluated without performing it.
pub(crate) struct Supposed<'a> {
    pub(crate) right: Right,
    pub(crate) site: Site,
    pub(crate) context: Context<'a>,
    /// The context attributes that the caller supplied.
    pub(crate) known: Mentions,
    /// Whether the caller may also read cluster-wide policies.
    sees_cluster: bool,
}

impl Access {
    /// Evaluates a hypothetical request, and returns the decision with its reasons.
    pub async fn explain(
        &self,
        invocation: &mut Invocation,
        asked: &messages::Explain,
    ) -> Result<Seen<messages::Explanation>, Error> {
        self.note_groups_for(invocation).await;
        let context = asked.context.clone().unwrap_or_default();
        let look = |sight: &Sight<'_>| {
            let call = Supposed::of(sight, &asked.action, &context)?;
            explain(sight, &call, &whom(sight, asked, &context)?)
        };
        self.read(invocation, look).await
    }

    /// On the leader, commits recently observed group memberships, so that the analysis includes
    /// the latest callers.
    pub(crate) async fn note_groups_for(&self, invocation: &Invocation) {
        if !invocation.stale && self.local.is_leader() {
            drop(self.note_groups().await);
        }
    }
}

impl<'a> Supposed<'a> {
    pub(crate) fn of(
        sight: &Sight<'_>,
        action: &str,
        given: &'a CallContext,
    ) -> Result<Self, Error> {
        let right = action.parse().ok().or_else(|| action.parse().ok().and_then(Action::right));
        let right: Right = right.ok_or_else(|| {
            Error::invalid_field(
                "action",
                "`action` must be an action listed in /v1/policies/schema, and not an action \
                 group",
            )
        })?;
        check_key(sight)?;
        let place = match sight.request().about.key() {
            // No key was specified, so use a placeholder key that has no labels or policies.
            None if right.levels() == [Level::Key] => Place::Key(
                KeyName::new("0".repeat(KeyName::MAX)).expect("digits are a valid key name"),
            ),
            None | Some(_) => sight.request().about.place.clone(),
        };
        let scope = place.scope(right, &sight.request().namespace);
        let asking = sight.request().action.right().ok_or(Error::Forbidden)?;
        if scope == Scope::Cluster {
            sight.permit(asking, &scope, sight.context())?;
        }
        let source = given.source.as_deref().map(str::parse).transpose();
        let algorithm = given.algorithm.unwrap_or(Algorithm::Aes256Gcm);
        let context = Context {
            source: source.map_err(|_| {
                Error::invalid_field("context.source", "`context.source` must be an IP address")
            })?,
            now: given.now.map_or(sight.now(), |now| Time(now.0)),
            is_forwarded: given.forwarded.unwrap_or(false),
            aad: given.aad.as_deref().unwrap_or_default().as_bytes(),
            version: given
                .version
                .or(sight.site().key.as_ref().map(|key| key.primary.0))
                .unwrap_or(0),
            is_sealed: given.sealed.unwrap_or(false),
            making: Some((
                algorithm,
                given.purpose.unwrap_or(Purpose::EncryptDecrypt),
                given.export.unwrap_or_default(),
            )),
            giving: given.roles.iter().flatten().copied().collect(),
        };
        let sees_cluster = sight.may(asking, &Scope::Cluster)?;
        Ok(Self { right, site: sight.site_of(&scope)?, context, known: known(given), sees_cluster })
    }

    /// Whether roles and policies in `scope` can permit the request. A `policy_only` key ignores
    /// wider scopes for most actions.
    pub(crate) fn heeds(&self, scope: &Scope) -> bool {
        scope.level() == Level::Key
            || !self.site.is_policy_only()
            || self.right.outlasts_policy_only()
    }

    pub(crate) fn is_frozen(&self) -> bool {
        self.site.is_frozen() && !self.right.outlasts_freeze()
    }

    pub(crate) fn text(&self, policy: &Policy) -> Option<String> {
        (self.sees_cluster || *policy.scope() != Scope::Cluster).then(|| policy.text().to_owned())
    }

    fn reason(&self, Match { policy, effect, erred }: &Match) -> Reason {
        Reason {
            id: policy.id().to_string(),
            scope: policy.scope().to_string(),
            effect: if *effect == Effect::Permit { "permit" } else { "forbid" }.into(),
            role: None,
            text: self.text(policy),
            erred: *erred,
        }
    }
}

fn known(given: &CallContext) -> Mentions {
    let all = [
        (Mentions::METHOD, given.method.is_some()),
        (Mentions::MFA, given.mfa.is_some()),
        (Mentions::SOURCE, given.source.is_some()),
        (Mentions::NOW, given.now.is_some()),
        (Mentions::FORWARDED, given.forwarded.is_some()),
        (Mentions::AAD, given.aad.is_some()),
        (Mentions::VERSION, given.version.is_some()),
        (Mentions::SEALED, given.sealed.is_some()),
        (Mentions::ALGORITHM, given.algorithm.is_some()),
        (Mentions::PURPOSE, given.purpose.is_some()),
        (Mentions::EXPORT, given.export.is_some()),
        (Mentions::ROLES, given.roles.is_some()),
    ];
    all.into_iter()
        .filter(|(_, is_given)| *is_given)
        .fold(Mentions::default(), |all, (one, _)| all | one)
}

fn whom(
    sight: &Sight<'_>,
    asked: &messages::Explain,
    context: &CallContext,
) -> Result<Arc<Caller>, Error> {
    let own = sight.caller();
    if asked.principal.is_none()
        && asked.groups.is_none()
        && (context.method, context.mfa) == (None, None)
    {
        return Ok(Arc::clone(own));
    }
    let principal =
        asked.principal.as_deref().map(|text| validate::principal(sight, "principal", text));
    let principal = principal.transpose()?.unwrap_or_else(|| own.principal.clone());
    let groups = match &asked.groups {
        Some(given) if given.len() > GROUPS_MAX => {
            return Err(Error::invalid_field(
                "groups",
                format!("`groups` must have at most {GROUPS_MAX} entries"),
            ));
        }
        Some(given) => {
            given.iter().map(|text| group(&principal, text)).collect::<Result<_, _>>()?
        }
        None => last_groups(sight, &principal)?,
    };
    let found = sight.imagine(&principal, &groups, context.method, context.mfa.unwrap_or(false))?;
    found.map(Arc::new).ok_or_else(|| {
        Error::invalid_field(
            "principal",
            "`principal` cannot authenticate: it or its issuer does not exist, has expired or is \
             revoked",
        )
    })
}

pub(crate) fn last_groups(sight: &Sight<'_>, principal: &Principal) -> Result<Vec<String>, Error> {
    Ok(view::sighting(sight, principal)?.map(|seen| seen.groups).unwrap_or_default())
}

fn group(of: &Principal, text: &str) -> Result<String, Error> {
    match Holder::parse(text).or_else(|| Holder::parse(&format!("group:{text}"))) {
        Some(Holder::Group(issuer, name)) if Some(&issuer) == of.issuer() => Ok(name),
        Some(_) | None => Err(Error::invalid_field(
            "groups",
            "each entry of `groups` must be group:<issuer>/<name>, with the principal's own \
             issuer",
        )),
    }
}

fn explain(
    sight: &Sight<'_>,
    call: &Supposed<'_>,
    caller: &Arc<Caller>,
) -> Result<messages::Explanation, Error> {
    let decide = |caller| policy::decide(&call.site.question(caller, call.right, call.context));
    let verdict = decide(caller);
    let forbids: Vec<_> = verdict.forbids().map(|it| call.reason(it)).collect();
    let mut by = forbids.clone();
    if verdict.is_allowed {
        let mut bound = bindings::of_caller(sight, caller)?;
        bound.retain(|it| {
            it.role.has(call.right) && it.scope.contains(&call.site.scope) && call.heeds(&it.scope)
        });
        by.extend(bound.iter().map(|it| Reason {
            id: it.id.to_string(),
            scope: it.scope.to_string(),
            effect: "permit".into(),
            role: Some(it.role.to_string()),
            text: None,
            erred: false,
        }));
        by.extend(verdict.permits().map(|it| call.reason(it)));
    }
    let note = if !verdict.is_allowed {
        (by.is_empty() && !call.heeds(&Scope::Cluster)).then_some("the key is policy_only")
    } else if !caller.line().skip(1).all(|parent| decide(parent).is_allowed) {
        Some("the parent token is not allowed to do this")
    } else {
        call.is_frozen().then_some("the namespace is frozen")
    };
    // Do not report attributes as missing that have a known value: the time defaults to now, and a
    // token has a fixed method and no MFA.
    let is_certain = caller.principal.issuer().is_none() || Arc::ptr_eq(caller, sight.caller());
    let known = call.known | Mentions::NOW | Mentions::METHOD;
    let known = if is_certain { known | Mentions::MFA } else { known };
    Ok(messages::Explanation {
        decision: render::decision(verdict.is_allowed && note.is_none()),
        by,
        forbids,
        grants: Vec::new(),
        missing_context: verdict.mentions.without(known).names().map(str::to_owned).collect(),
        note: note.map(str::to_owned),
    })
}
