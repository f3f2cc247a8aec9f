//! Settings of an issuer that are valid, but unsafe or unlikely to do what the admin meant.

use model::{CredentialRules, IssuerConfig};
use model_types::issuer::{IssuerKind, SubjectSource};

pub(super) fn warnings(config: &IssuerConfig) -> Vec<String> {
    let mut warnings = Vec::new();
    if let Some(rules) = config.jwts().map(|it| &it.rules) {
        if rules.has_email_subject() && config.options().require_verified_email.is_none() {
            warnings.push(
                "it accepts e-mail addresses that the provider has not verified: put it again with \
                 --require-verified-email=true, or =false if users cannot choose their address"
                    .to_owned(),
            );
        }
        let claims = rules.groups_claim.iter().chain([&rules.subject_claim]);
        warnings.extend(claims.filter(|claim| has_foreign_syntax(claim)).map(|claim| {
            format!("`{claim}` is read as the name of one claim: write a nested claim as `a.b` or `/a/b`")
        }));
        let lists = rules.audiences.iter().chain(&rules.mfa_amr).chain(&rules.mfa_acr);
        warnings.extend(lists.filter(|value| value.contains(',')).map(|value| {
            format!("`{value}` is read as one value: repeat the option for each value")
        }));
    }
    let unmatched = config.patterns.keys().filter(|pattern| !can_match(config, pattern));
    warnings.extend(unmatched.map(|pattern| {
        format!("the group pattern `{pattern}` matches no subject of this issuer: `issuer check` shows a subject")
    }));
    warnings
}

/// Whether a claim name looks like unsupported syntax: `JSONPath`, `jq`, a list, or a JSON pointer
/// without its leading slash. URLs are valid claim names.
fn has_foreign_syntax(claim: &str) -> bool {
    claim.starts_with(['$', '.'])
        || claim.contains(['[', ','])
        || (claim.contains('/') && !claim.starts_with('/') && !claim.contains([':', '.']))
}

fn can_match(config: &IssuerConfig, pattern: &str) -> bool {
    let can_start_with = |prefix: &str| {
        pattern.starts_with(prefix)
            || pattern.split_once('*').is_some_and(|(start, _)| prefix.starts_with(start))
    };
    match &config.vouches {
        CredentialRules::Certificates(rules) => match (&rules.trust_domain, rules.subject_from) {
            (Some(domain), _) => can_start_with(&format!("spiffe://{domain}/")),
            (None, SubjectSource::Dns) => !pattern.contains(char::is_uppercase),
            // Patterns must match certificate subjects written as `CN=a,O=b`. Warn if one seems to
            // be copied from OpenSSL, which prints `/O=b/CN=a` or `O = b, CN = a`.
            (None, SubjectSource::Subject) => {
                !(pattern.starts_with('/') || pattern.contains(", ") || pattern.contains(" ="))
            }
            (None, SubjectSource::Uri | SubjectSource::Email | SubjectSource::CommonName) => true,
        },
        CredentialRules::Jwts(_) | CredentialRules::JwtsWithOptions(..) => {
            config.kind != IssuerKind::Kubernetes || can_start_with("system:serviceaccount:")
        }
    }
}
