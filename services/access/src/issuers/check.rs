//! Tells an admin whether an issuer accepts a credential, and why not.

use identity::{CredentialError, Jwt};
use model::{CredentialRules, IssuerBody};
use model_types::issuer::IssuerKind;
use model_types::{Name, Time};
use pipeline::{
    AuthorizationContext, Caller, Credential, Error, ReadResponse, RequestContext, verify_jwt,
};

use super::config::decode_certificates;
use crate::messages::{CheckCredential, CredentialCheck};
use crate::render;
use crate::service::AccessService;
use crate::validate::invalid;

/// The maximum number of characters of a claim to quote in a rejection reason.
const QUOTE_MAX: usize = 300;

/// A human-readable reason why a credential is rejected.
struct Rejection(String);

impl AccessService {
    /// Runs the checks of a login, but creates no session.
    pub async fn check_credential(
        &self,
        request: &mut RequestContext,
        name: &Name,
        params: &CheckCredential,
    ) -> Result<ReadResponse<CredentialCheck>, Error> {
        // The caller is authorized before anything is sent to the issuer.
        self.read(request, |_| Ok(())).await?;
        let (_, body) = self.stored_issuer(name)?;
        let jwt = params.jwt.as_ref().map(|it| it.expose().trim());
        let credential = match (jwt, &params.certificate_pem) {
            (Some(text), None) => self.check_jwt(request, name, text).await?,
            (None, Some(pem)) => {
                check_chain(decode_certificates("certificate_pem", pem)?, &body, self.local.now())
            }
            _ => return Err(invalid("give exactly one of `jwt` and `certificate_pem`")),
        };
        let read = |authz: &AuthorizationContext<'_>| {
            let reason = match credential {
                Ok(credential) => match authz.check_credential(&credential)? {
                    Ok(caller) => return Ok(accepted(&caller, name, absent_groups(jwt, &body))),
                    Err(Some(reason)) => reason.to_string(),
                    Err(None) => "it expired, or the issuer changed, during this check".to_owned(),
                },
                Err(Rejection(reason)) => reason,
            };
            Ok(CredentialCheck { reason: Some(reason), ..CredentialCheck::default() })
        };
        self.read(request, read).await
    }

    async fn check_jwt(
        &self,
        request: &RequestContext,
        name: &Name,
        text: &str,
    ) -> Result<Result<Credential, Rejection>, Error> {
        let jwt = match Jwt::parse(text.as_bytes()) {
            Ok(jwt) => jwt,
            Err(reason) => return Ok(Err(Rejection(reason.to_string()))),
        };
        let ((issuer, mut body), now) = (self.stored_issuer(name)?, self.local.now());
        if body.config.jwts().is_some_and(|it| it.review) {
            let result = self.review_token(request, &issuer, &body.config, text).await?;
            return Ok(result.map_err(|error| Rejection(error.to_string())));
        }
        if verify_jwt(&jwt, &body, now) == Some(Err(CredentialError::UnknownKey))
            && self.refresh_for_unknown_key(name).await
        {
            body = self.stored_issuer(name)?.1;
        }
        Ok(match verify_jwt(&jwt, &body, now) {
            Some(Ok(_)) => Ok(Credential::bearer(text.as_bytes())),
            Some(Err(reason)) => Err(Rejection(match comparison(reason, &jwt, &body, now) {
                Some(comparison) => format!("{reason} ({comparison})"),
                None => reason.to_string(),
            })),
            None => Err(Rejection("this issuer accepts certificates, not JWTs".into())),
        })
    }
}

fn check_chain(chain: Vec<Vec<u8>>, body: &IssuerBody, now: Time) -> Result<Credential, Rejection> {
    let CredentialRules::Certificates(rules) = &body.config.vouches else {
        return Err(Rejection("this issuer accepts JWTs, not certificates".into()));
    };
    let Err(reason) = identity::verify_chain(&chain, rules, &body.config.patterns, now) else {
        return Ok(Credential::Certificates { chain });
    };
    Err(Rejection(match (reason, &rules.trust_domain) {
        (CredentialError::Subject, Some(domain)) => {
            format!("its only URI must be a SPIFFE ID below spiffe://{domain}/")
        }
        (CredentialError::Subject, None) => {
            format!("{reason} (--subject-from is `{}`)", rules.subject_from)
        }
        _ => reason.to_string(),
    }))
}

/// Describes the rejected claim of a JWT, together with the value that the issuer expects.
#[expect(clippy::wildcard_enum_match_arm, reason = "the other reasons are complete")]
fn comparison(
    reason: CredentialError,
    jwt: &Jwt<'_>,
    body: &IssuerBody,
    now: Time,
) -> Option<String> {
    let rules = &body.config.jwts()?.rules;
    let quote =
        |name: &str| format!("`{name}` is {:.QUOTE_MAX$}", jwt.unverified_claim(name).to_string());
    let seconds_ago =
        |name: &str| Some((now.0 / 1_000).saturating_sub(jwt.unverified_claim(name).as_u64()?));
    Some(match reason {
        CredentialError::Issuer => format!("{}, expected {:?}", quote("iss"), rules.url),
        CredentialError::Audience => {
            format!("{}, expected one of {:?}", quote("aud"), Vec::from_iter(&rules.audiences))
        }
        CredentialError::UnknownKey => format!(
            "{:.QUOTE_MAX$}; `issuer show` lists the keys and any fetch error",
            format!("{:?}", jwt.kid()?)
        ),
        CredentialError::Expired => format!("{} s ago", seconds_ago("exp")?),
        CredentialError::TooOld => format!(
            "issued {} s ago, --max-age is {}",
            seconds_ago("iat")?,
            values::Span(rules.max_age.0)
        ),
        CredentialError::Subject if body.config.kind == IssuerKind::Kubernetes => {
            format!(
                "{}, expected system:serviceaccount:NAMESPACE:NAME",
                quote(&rules.subject_claim)
            )
        }
        CredentialError::Subject => quote(&rules.subject_claim),
        CredentialError::UnverifiedEmail => {
            format!("{}; see --require-verified-email", quote("email_verified"))
        }
        CredentialError::Groups | CredentialError::GroupsAbsent => {
            quote(rules.groups_claim.as_ref()?)
        }
        _ => return None,
    })
}

fn absent_groups(jwt: Option<&str>, body: &IssuerBody) -> Option<String> {
    let claim = body.config.jwts()?.rules.groups_claim.as_ref()?;
    let is_absent = Jwt::parse(jwt?.as_bytes()).ok()?.unverified_claim(claim).is_null();
    is_absent.then(|| {
        format!(
            "it has no claim `{claim}`, so no binding or `permit` for a claimed group applies, and \
             every `forbid` for one does"
        )
    })
}

fn accepted(caller: &Caller, name: &Name, warning: Option<String>) -> CredentialCheck {
    let other = caller.verified.as_ref().map(|it| &it.origin.issuer).filter(|it| *it != name);
    let shadowed = other.map(|it| {
        format!("the issuer {it} also accepts it, and is used because its name sorts first")
    });
    CredentialCheck {
        accepted: true,
        reason: None,
        principal: Some(caller.principal.to_string()),
        groups: caller.subject.groups().iter().map(|id| format!("group:{id}")).collect(),
        mfa: caller.subject.mfa(),
        expires_at: caller.expires_at.map(render::time),
        warnings: shadowed.or(warning).into_iter().collect(),
    }
}
