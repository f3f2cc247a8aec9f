//! Validates the claims of a JWT whose signature has been verified (RFC 7519, section 4.1).

use std::time::Duration;

use model_types::issuer::{GroupPatterns, JwtOptions, JwtRules};
use model_types::{Span, Time};
use serde_json::Value;

use crate::error::CredentialError;
use crate::json;
use crate::subject::{Identity, groups_of, matches};

/// The allowed clock skew between the JWT issuer and this node.
const LEEWAY: Span = Span(30_000);

pub(crate) fn identity(
    claims: &Value,
    rules: &JwtRules,
    options: &JwtOptions,
    patterns: &GroupPatterns,
    now: Time,
) -> Result<Identity, CredentialError> {
    if !json::strings(&claims["aud"]).any(|audience| rules.audiences.contains(audience)) {
        return Err(CredentialError::Audience);
    }
    let issued_at = time(claims, "iat")?;
    let expires_at = time(claims, "exp")?;
    let begins_at =
        claims.get("nbf").map_or(Ok(issued_at), |_| time(claims, "nbf"))?.max(issued_at);
    let valid_from = Time(begins_at.0.saturating_sub(LEEWAY.0));
    let session_until = issued_at.plus(rules.max_age);
    let oldest_at = session_until.plus(LEEWAY);
    if now >= expires_at.plus(LEEWAY) {
        return Err(CredentialError::Expired);
    }
    if now < valid_from {
        return Err(CredentialError::NotYetValid);
    }
    // Reject a JWT that is older than the configured `max_age`, even if it has not expired. Some
    // providers issue JWTs that last a day, which is too long if one is stolen.
    if now > oldest_at {
        return Err(CredentialError::TooOld);
    }

    let subject = subject(claims, rules, options)?;
    let claimed = match &rules.groups_claim {
        Some(name) => groups(claims, name, options)?,
        None => Vec::new(),
    };
    Ok(Identity {
        subject: subject.to_owned(),
        groups: groups_of(subject, claimed, patterns)?,
        lacks_groups_claim: rules
            .groups_claim
            .as_ref()
            .is_some_and(|name| claim(claims, name).is_null()),
        mfa: json::strings(&claims["amr"]).any(|method| rules.mfa_amr.contains(method))
            || claims["acr"].as_str().is_some_and(|class| rules.mfa_acr.contains(class)),
        issued_at,
        valid_from,
        valid_until: expires_at.plus(LEEWAY).min(oldest_at.plus(Span(1))),
        session_until,
    })
}

/// Parses a time claim: seconds since the Unix epoch, optionally with a fraction.
pub(crate) fn time(claims: &Value, name: &'static str) -> Result<Time, CredentialError> {
    let since = claims[name].as_f64().and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
    since
        .and_then(|since| since.as_millis().try_into().ok())
        .map(Time)
        .ok_or(CredentialError::Claim(name))
}

/// Looks up a claim by name, by a dotted path such as `realm_access.roles`, or by a JSON pointer.
/// Returns `null` if it is absent.
pub(crate) fn claim<'a>(claims: &'a Value, name: &str) -> &'a Value {
    let result = if name.starts_with('/') { claims.pointer(name) } else { at_path(claims, name) };
    result.unwrap_or(&Value::Null)
}

/// Resolves a dotted claim path. Names such as `kubernetes.io` contain dots themselves, so the
/// longest existing name wins.
fn at_path<'a>(value: &'a Value, path: &str) -> Option<&'a Value> {
    value.get(path).or_else(|| {
        path.rmatch_indices('.')
            .find_map(|(dot, _)| at_path(value.get(&path[..dot])?, &path[dot + 1..]))
    })
}

fn subject<'a>(
    claims: &'a Value,
    rules: &JwtRules,
    options: &JwtOptions,
) -> Result<&'a str, CredentialError> {
    let subject = claim(claims, &rules.subject_claim).as_str().ok_or(CredentialError::Subject)?;
    let is_verified = match claims.get("email_verified") {
        // Some providers send `email_verified` as a string.
        Some(flag) => flag == true || flag == "true",
        None => options.require_verified_email != Some(true),
    };
    if rules.has_email_subject() && !is_verified {
        Err(CredentialError::UnverifiedEmail)
    } else {
        Ok(subject)
    }
}

fn groups(
    claims: &Value,
    name: &str,
    options: &JwtOptions,
) -> Result<Vec<String>, CredentialError> {
    let claimed = claim(claims, name);
    // If a user has too many groups for a token, providers send a reference (OIDC Core, section
    // 5.6.2) or Entra ID's `hasgroups` instead. This must not be treated as having no groups.
    let is_replaced = claimed.is_null()
        && matches!(name, "groups" | "/groups")
        && claims.get("hasgroups").is_some();
    if is_replaced || !claim(&claims["_claim_names"], name).is_null() {
        return Err(CredentialError::GroupsOverage);
    }
    if claimed.is_null() && options.require_groups {
        return Err(CredentialError::GroupsAbsent);
    }
    let names: Option<Vec<_>> = json::one_or_many(claimed).iter().map(Value::as_str).collect();
    let names = names.ok_or(CredentialError::Groups)?.into_iter();
    Ok(names.filter(|name| passes_group_filter(options, name)).map(str::to_owned).collect())
}

/// Whether a group from a JWT matches the issuer's group filter. An empty filter matches all
/// groups.
pub fn passes_group_filter(options: &JwtOptions, group: &str) -> bool {
    options.groups_filter.is_empty() || options.groups_filter.iter().any(|it| matches(it, group))
}
