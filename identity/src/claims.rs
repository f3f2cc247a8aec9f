//! The claims of a JWT whose signature is good (RFC 7519, section 4.1).

use std::time::Duration;

use serde_json::Value;
use terms::issuer::{GroupPatterns, JwtRules};
use terms::{Span, Time};

use crate::error::Refused;
use crate::json;
use crate::subject::{Identity, groups_of};

/// How far the issuer's clock may be from ours.
const LEEWAY: Span = Span(30_000);

pub(crate) fn identity(
    claims: &Value,
    rules: &JwtRules,
    patterns: &GroupPatterns,
    now: Time,
) -> Result<Identity, Refused> {
    if !json::texts(&claims["aud"]).any(|audience| rules.audiences.contains(audience)) {
        return Err(Refused::Audience);
    }
    let (issued_at, expires_at) = (time(&claims["iat"])?, time(&claims["exp"])?);
    let begins_at = claims.get("nbf").map_or(Ok(issued_at), time)?.max(issued_at);
    let valid_from = Time(begins_at.0.saturating_sub(LEEWAY.0));
    let session_until = issued_at.plus(rules.max_age);
    let oldest_at = session_until.plus(LEEWAY);
    if now >= expires_at.plus(LEEWAY) {
        return Err(Refused::Expired);
    }
    if now < valid_from {
        return Err(Refused::Early);
    }
    if expires_at.max(now) > oldest_at {
        return Err(Refused::TooLong);
    }

    let subject = subject(claims, &rules.subject_claim).ok_or(Refused::Subject)?;
    let claimed = match &rules.groups_claim {
        Some(name) => groups(claims, name).ok_or(Refused::Groups)?,
        None => Vec::new(),
    };
    Ok(Identity {
        subject: subject.to_owned(),
        groups: groups_of(subject, claimed, patterns)?,
        mfa: json::texts(&claims["amr"]).any(|method| rules.mfa_amr.contains(method))
            || claims["acr"].as_str().is_some_and(|class| rules.mfa_acr.contains(class)),
        issued_at,
        valid_from,
        valid_until: expires_at.plus(LEEWAY).min(oldest_at.plus(Span(1))),
        session_until,
    })
}

/// Seconds since the epoch, with or without a fraction.
pub(crate) fn time(value: &Value) -> Result<Time, Refused> {
    let since = value.as_f64().and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
    since.and_then(|since| since.as_millis().try_into().ok()).map(Time).ok_or(Refused::Malformed)
}

/// By its name, or by a JSON pointer. `null` where it is absent.
fn claim<'a>(claims: &'a Value, name: &str) -> &'a Value {
    if name.starts_with('/') { claims.pointer(name).unwrap_or(&Value::Null) } else { &claims[name] }
}

fn subject<'a>(claims: &'a Value, name: &str) -> Option<&'a str> {
    // Some issuers write the flag as a string, and some verify every address and write none.
    let is_unverified = claims.get("email_verified").is_some_and(|it| it != true && it != "true");
    if is_unverified && matches!(name, "email" | "/email") {
        return None;
    }
    claim(claims, name).as_str()
}

fn groups(claims: &Value, name: &str) -> Option<Vec<String>> {
    // Groups that are too many for a token are left out and pointed to (OIDC Core, section 5.6.2).
    // That is not the same as having none.
    if !claim(&claims["_claim_names"], name).is_null() {
        return None;
    }
    json::one_or_many(claim(claims, name)).iter().map(|it| it.as_str().map(str::to_owned)).collect()
}
