//! Tells an admin whether an issuer accepts a credential, and why not.

use identity::{Jwt, Refused};
use model::{IssuerBody, Vouches};
use model_types::issuer::IssuerKind;
use model_types::{Name, Time};
use pipeline::{Caller, Credential, Error, Invocation, Seen, Sight, verify_jwt};

use super::config::certificates_of;
use crate::messages::{CheckCredential, CredentialCheck};
use crate::render;
use crate::service::Access;
use crate::validate::invalid;

/// The maximum number of characters of a claim to quote in a rejection reason.
const QUOTE_MAX: usize = 300;

/// A human-readable reason why a credential is rejected.
struct Rejection(String);

impl Access {
    /// Runs the checks of a login, but creates no session.
    pub async fn check_credential(
        &self,
        invocation: &mut Invocation,
        name: &Name,
        request: &CheckCredential,
    ) -> Result<Seen<CredentialCheck>, Error> {
        // The caller is authorized before anything is sent to the issuer.
        self.read(invocation, |_| Ok(())).await?;
        let (_, body) = self.stored_issuer(name)?;
        let jwt = request.jwt.as_ref().map(|it| it.expose().trim());
        let credential = match (jwt, &request.certificate_pem) {
            (Some(text), None) => self.check_jwt(invocation, name, text).await?,
            (None, Some(pem)) => {
                check_chain(certificates_of("certificate_pem", pem)?, &body, self.local.now())
            }
            _ => return Err(invalid("give exactly one of `jwt` and `certificate_pem`")),
        };
        let look = |sight: &Sight<'_>| {
            let reason = match credential {
                Ok(credential) => match sight.check_credential(&credential)? {
                    Ok(caller) => return Ok(accepted(&caller, name, absent_groups(jwt, &body))),
                    Err(Some(reason)) => reason.to_string(),
                    Err(None) => "it expired, or the issuer changed, during this check".to_owned(),
                },
                Err(Rejection(reason)) => reason,
            };
            Ok(CredentialCheck { reason: Some(reason), ..CredentialCheck::default() })
        };
        self.read(invocation, look).await
    }

    async fn check_jwt(
        &self,
        invocation: &Invocation,
        name: &Name,
        text: &str,
    ) -> Result<Result<Credential, Rejection>, Error> {
        let jwt = match Jwt::parse(text.as_bytes()) {
            Ok(jwt) => jwt,
            Err(reason) => return Ok(Err(Rejection(reason.to_string()))),
        };
        let ((issuer, mut body), now) = (self.stored_issuer(name)?, self.local.now());
        if body.config.jwts().is_some_and(|it| it.review) {
            let result = self.review_token(invocation, &issuer, &body.config, text).await?;
            return Ok(result.map_err(|error| Rejection(error.to_string())));
        }
        if verify_jwt(&jwt, &body, now) == Some(Err(Refused::UnknownKey))
            && self.look_for_key(name).await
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
    let Vouches::Certificates(rules) = &body.config.vouches else {
        return Err(Rejection("this issuer accepts JWTs, not certificates".into()));
    };
    let Err(reason) = identity::verify_chain(&chain, rules, &body.config.patterns, now) else {
        return Ok(Credential::Certificates { chain });
    };
    Err(Rejection(match (reason, &rules.trust_domain) {
        (Refused::Subject, Some(domain)) => {
            format!("its only URI must be a SPIFFE ID below spiffe://{domain}/")
        }
        (Refused::Subject, None) => {
            format!("{reason} (--subject-from is `{}`)", rules.subject_from)
        }
        _ => reason.to_string(),
    }))
}

/// Describes the rejected claim of a JWT, together with the value that the issuer expects.
#[expect(clippy::wildcard_enum_match_arm, reason = "the other reasons are complete")]
fn comparison(reason: Refused, jwt: &Jwt<'_>, body: &IssuerBody, now: Time) -> Option<String> {
    let rules = &body.config.jwts()?.rules;
    let quote =
        |name: &str| format!("`{name}` is {:.QUOTE_MAX$}", jwt.unverified_claim(name).to_string());
    let seconds_ago =
        |name: &str| Some((now.0 / 1_000).saturating_sub(jwt.unverified_claim(name).as_u64()?));
    Some(match reason {
        Refused::Issuer => format!("{}, expected {:?}", quote("iss"), rules.url),
        Refused::Audience => {
            format!("{}, expected one of {:?}", quote("aud"), Vec::from_iter(&rules.audiences))
        }
        Refused::UnknownKey => format!(
            "{:.QUOTE_MAX$}; `issuer show` lists the keys and any fetch error",
            format!("{:?}", jwt.kid()?)
        ),
        Refused::Expired => format!("{} s ago", seconds_ago("exp")?),
        Refused::TooOld => format!(
            "issued {} s ago, --max-age is {}",
            seconds_ago("iat")?,
            values::Span(rules.max_age.0)
        ),
        Refused::Subject if body.config.kind == IssuerKind::Kubernetes => {
            format!(
                "{}, expected system:serviceaccount:NAMESPACE:NAME",
                quote(&rules.subject_claim)
            )
        }
        Refused::Subject => quote(&rules.subject_claim),
        Refused::UnverifiedEmail => {
            format!("{}; see --require-verified-email", quote("email_verified"))
        }
        Refused::Groups | Refused::GroupsAbsent => quote(rules.groups_claim.as_ref()?),
        _ => return None,
    })
}

fn absent_groups(jwt: Option<&str>, body: &IssuerBody) -> Option<String> {
    let claim = body.config.jwts()?.rules.groups_claim.as_ref()?;
    let is_absent = Jwt::parse(jwt?.as_bytes()).ok()?.unverified_claim(claim).is_null();
    is_absent.then(|| {
        format!(
            "it has no claim `{claim}`, so bindings and policies for claimed groups do not apply"
        )
    })
}

fn accepted(caller: &Caller, name: &Name, warning: Option<String>) -> CredentialCheck {
    let other = caller.verified.as_ref().map(|it| &it.vouched.issuer).filter(|it| *it != name);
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
