//! Validates an issuer's configuration and fills in the defaults.

use std::collections::BTreeSet;

use identity::IssuerConfigError;
use model::{CredentialRules, IssuerConfig, JwksFetchConfig, JwtIssuer};
use model_types::issuer::{
    CertificateRules, IssuerKind, JwtAlgorithm, JwtKey, JwtOptions, JwtRules, SubjectSource,
    SubjectType,
};
use model_types::limits::{GROUPS_MAX, ISSUER_KEYS_MAX, SINK_TEXT_MAX, SUBJECT_NAME_MAX};
use model_types::text::is_plain_line;
use model_types::{Name, Span};
use pipeline::{Error, MACHINE_ISSUER};
use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject;

use crate::messages::{IssuerOptions, PutIssuer};
use crate::validate::{self, invalid};

const HOUR: Span = Span::from_hours(1);
const DAY: Span = Span::from_hours(24);
const REFRESH_DEFAULT: Span = Span(15 * 60_000);
/// The maximum number of entries in a list option, such as `audiences`.
const LIST_ENTRIES_MAX: usize = 16;
/// The default `iss` claim of Kubernetes service account tokens.
const KUBERNETES_DEFAULT_ISSUER: &str = "https://kubernetes.default.svc.cluster.local";

/// Builds the issuer configuration from a request. `verified_email` is the default for
/// `require_verified_email`, which applies if the subject is an email address.
pub(super) fn from_request(
    name: &Name,
    params: &PutIssuer,
    options: &IssuerOptions,
    verified_email: Option<bool>,
) -> Result<IssuerConfig, Error> {
    if *name == MACHINE_ISSUER {
        return Err(invalid(format!(
            "an issuer must not be named `{MACHINE_ISSUER}`, because policies use that name for \
             machines"
        )));
    }
    check_fields(params, options)?;
    let subject = params.subject.clone().unwrap_or_default();
    let patterns = params.groups.clone().unwrap_or_default().patterns;
    if patterns.len() > GROUPS_MAX {
        return Err(Error::invalid_field(
            "groups.patterns",
            format!("`groups.patterns` must have at most {GROUPS_MAX} entries"),
        ));
    }
    for text in patterns.keys().chain(patterns.values()) {
        check_line("groups.patterns", text, SUBJECT_NAME_MAX)?;
    }
    let rules = match params.kind {
        IssuerKind::Certificate => CredentialRules::Certificates(certificate_rules(params)?),
        IssuerKind::Jwt | IssuerKind::Kubernetes => {
            let issuer = Box::new(jwt_issuer(params)?);
            match jwt_options(options, verified_email.filter(|_| issuer.rules.has_email_subject()))?
            {
                // If no option is set, store the older `Jwts` variant, as releases with state
                // format 4 did. Resubmitting an issuer from such a release then does not count as a
                // configuration change, which would end the issuer's login sessions.
                options if options == JwtOptions::default() => CredentialRules::Jwts(issuer),
                options => CredentialRules::JwtsWithOptions(issuer, options),
            }
        }
    };
    let are_users = params.kind == IssuerKind::Jwt || subject.from == Some(SubjectSource::Email);
    let default = if are_users { SubjectType::User } else { SubjectType::Service };
    Ok(IssuerConfig {
        kind: params.kind,
        subject_type: subject.r#type.unwrap_or(default),
        patterns,
        vouches: rules,
    })
}

/// Rejects fields that have no effect for this issuer, because the admin might rely on them for
/// security.
fn check_fields(it: &PutIssuer, options: &IssuerOptions) -> Result<(), Error> {
    let subject = it.subject.clone().unwrap_or_default();
    let groups = it.groups.clone().unwrap_or_default();
    let certificates = it.kind == IssuerKind::Certificate;
    let jwts = it.kind != IssuerKind::Certificate;
    let reads_claims = jwts && !it.review;
    let fetches = jwts && !it.review && it.keys.is_none();
    let is_email = subject.claim.as_deref().is_some_and(JwtRules::is_email_claim);
    let fields = [
        ("url", it.url.is_some(), jwts),
        ("audiences", !it.audiences.is_empty(), jwts),
        ("keys", it.keys.is_some(), jwts),
        ("ca_pem", it.ca_pem.is_some(), jwts),
        ("max_age", it.max_age.is_some(), jwts),
        ("algorithms", !it.algorithms.is_empty(), jwts),
        ("jwks_url", it.jwks_url.is_some(), fetches),
        ("subject.claim", subject.claim.is_some(), jwts),
        ("groups.claim", groups.claim.is_some(), reads_claims),
        ("mfa", it.mfa.is_some(), reads_claims),
        ("login", it.login.is_some(), it.kind == IssuerKind::Jwt),
        ("review", it.review, it.kind == IssuerKind::Kubernetes),
        ("subject.from", subject.from.is_some(), certificates),
        ("roots_pem", it.roots_pem.is_some(), certificates),
        ("trust_domain", it.trust_domain.is_some(), certificates),
        ("options.require_groups", options.require_groups, groups.claim.is_some()),
        ("options.groups_filter", !options.groups_filter.is_empty(), groups.claim.is_some()),
        ("options.require_verified_email", options.require_verified_email.is_some(), is_email),
        ("options.client_secret", options.client_secret.is_some(), it.login.is_some()),
    ];
    match fields.into_iter().find(|(_, is_given, applies)| *is_given && !applies) {
        Some((field, ..)) => Err(Error::invalid_field(
            field,
            format!("`{field}` would do nothing for this issuer: leave it out"),
        )),
        None => Ok(()),
    }
}

fn jwt_issuer(params: &PutIssuer) -> Result<JwtIssuer, Error> {
    let default = |text: &str| (params.kind == IssuerKind::Kubernetes).then(|| text.to_owned());
    let url = params.url.clone().or(default(KUBERNETES_DEFAULT_ISSUER));
    let mut audiences = check_list("audiences", &params.audiences)?;
    audiences.extend(default("strongroom").filter(|_| params.audiences.is_empty()));
    if audiences.is_empty() {
        return Err(Error::invalid_field(
            "audiences",
            "`audiences` needs at least one entry; otherwise JWTs meant for other services \
             would be accepted",
        ));
    }
    let mfa = params.mfa.clone().unwrap_or_default();
    let subject = params.subject.clone().unwrap_or_default();
    let groups_claim = params.groups.as_ref().and_then(|it| it.claim.as_deref());
    let algorithms =
        if params.algorithms.is_empty() { JwtAlgorithm::ALL } else { &params.algorithms };
    let rules = JwtRules {
        url: check_line("url", &url.unwrap_or_default(), SINK_TEXT_MAX)?,
        audiences,
        algorithms: algorithms.iter().copied().collect(),
        max_age: validate::span("max_age", params.max_age, HOUR, Span::from_hours(24 * 366))?,
        subject_claim: check_line(
            "subject.claim",
            subject.claim.as_deref().unwrap_or("sub"),
            SUBJECT_NAME_MAX,
        )?,
        groups_claim: groups_claim
            .map(|it| check_line("groups.claim", it, SUBJECT_NAME_MAX))
            .transpose()?,
        mfa_amr: check_list("mfa.amr", &mfa.amr)?,
        mfa_acr: check_list("mfa.acr", &mfa.acr)?,
    };
    let stale_for = validate::span("stale_for", params.stale_for, DAY, Span::from_hours(24 * 30))?;
    let fetching = JwksFetchConfig {
        jwks_url: params
            .jwks_url
            .as_deref()
            .map(|it| check_line("jwks_url", it, SINK_TEXT_MAX))
            .transpose()?,
        refresh: validate::span(
            "refresh",
            params.refresh,
            REFRESH_DEFAULT.min(Span((stale_for.0 / 2).max(1_000))),
            stale_for,
        )?,
        stale_for,
    };
    let login = params.login.as_ref().map(|login| {
        check_list("login.scopes", &login.scopes)?;
        let scopes =
            if login.scopes.is_empty() { vec!["openid".to_owned()] } else { login.scopes.clone() };
        Ok::<_, Error>((check_line("login.client_id", &login.client_id, SUBJECT_NAME_MAX)?, scopes))
    });
    let ca_pem = params.ca_pem.as_deref().map(|pem| certificates_pem("ca_pem", pem)).transpose()?;
    let fetching = (params.keys.is_none() && !params.review).then_some(fetching);
    Ok(JwtIssuer { rules, fetching, ca_pem, review: params.review, login: login.transpose()? })
}

fn jwt_options(options: &IssuerOptions, verified_email: Option<bool>) -> Result<JwtOptions, Error> {
    if options.groups_filter.len() > GROUPS_MAX {
        return Err(Error::invalid_field(
            "options.groups_filter",
            format!("`options.groups_filter` must have at most {GROUPS_MAX} entries"),
        ));
    }
    let patterns = options
        .groups_filter
        .iter()
        .map(|it| check_line("options.groups_filter", it, SUBJECT_NAME_MAX));
    let secret = options
        .client_secret
        .as_ref()
        .map(|it| check_line("options.client_secret", it, SUBJECT_NAME_MAX));
    Ok(JwtOptions {
        require_groups: options.require_groups,
        groups_filter: patterns.collect::<Result<_, _>>()?,
        require_verified_email: options.require_verified_email.or(verified_email),
        client_secret: secret.transpose()?,
    })
}

/// Parses the JWKs given in the request. Keys that are not for verifying signatures are skipped
/// with a warning instead of an error, because identity providers publish encryption keys in the
/// same key set.
pub(super) fn inline_keys(
    params: &PutIssuer,
    config: &IssuerConfig,
) -> Result<(Option<Vec<JwtKey>>, Vec<String>), Error> {
    let (Some(jwks), Some(issuer)) = (&params.keys, config.jwts()) else {
        return Ok((None, Vec::new()));
    };
    if jwks.len() > ISSUER_KEYS_MAX {
        return Err(Error::invalid_field(
            "keys",
            format!("`keys` must have at most {ISSUER_KEYS_MAX} entries"),
        ));
    }
    let mut keys = BTreeSet::new();
    let mut skipped = Vec::new();
    for (at, jwk) in jwks.iter().enumerate() {
        match identity::read_key(jwk, &issuer.rules.algorithms) {
            Ok(key) => drop(keys.insert(key)),
            Err(
                error @ (IssuerConfigError::NotForSigning
                | IssuerConfigError::KeyType
                | IssuerConfigError::Algorithm
                | IssuerConfigError::NotAllowed
                | IssuerConfigError::RsaBits(_)),
            ) => {
                skipped.push(format!("`keys[{at}]`: {error}"));
            }
            Err(error) => {
                return Err(Error::invalid_field("keys", format!("`keys[{at}]`: {error}")));
            }
        }
    }
    if keys.is_empty()
        && let Some(first) = skipped.first()
    {
        return Err(invalid(first));
    }
    Ok((
        Some(keys.into_iter().collect()),
        skipped.iter().map(|it| format!("skipped {it}")).collect(),
    ))
}

/// Decodes PEM certificates to DER.
pub(super) fn decode_certificates(field: &str, text: &str) -> Result<Vec<Vec<u8>>, Error> {
    Ok(CertificateDer::pem_slice_iter(certificates_pem(field, text)?.as_bytes())
        .flatten()
        .map(|it| it.to_vec())
        .collect())
}

fn certificate_rules(params: &PutIssuer) -> Result<CertificateRules, Error> {
    let roots = decode_certificates("roots_pem", params.roots_pem.as_deref().unwrap_or_default())?;
    if !(1..=ISSUER_KEYS_MAX).contains(&roots.len()) {
        return Err(Error::invalid_field(
            "roots_pem",
            format!("`roots_pem` must have 1 to {ISSUER_KEYS_MAX} certificates"),
        ));
    }
    for (at, root) in (1..).zip(&roots) {
        identity::check_root(root).map_err(|error| {
            Error::invalid_field("roots_pem", format!("`roots_pem`, certificate {at}: {error}"))
        })?;
    }
    let subject_from = params.subject.as_ref().and_then(|it| it.from).unwrap_or(SubjectSource::Uri);
    let trust_domain =
        params.trust_domain.as_deref().map(|it| it.strip_prefix("spiffe://").unwrap_or(it));
    let is_plain = |it: char| it.is_ascii_lowercase() || it.is_ascii_digit() || ".-_".contains(it);
    if trust_domain
        .is_some_and(|it| subject_from != SubjectSource::Uri || !it.chars().all(is_plain))
    {
        return Err(Error::invalid_field(
            "trust_domain",
            "`trust_domain` must consist of lowercase letters, digits, `.`, `-` and `_`, and \
             `subject.from` must be `uri`",
        ));
    }
    let trust_domain =
        trust_domain.map(|it| check_line("trust_domain", it, SUBJECT_NAME_MAX)).transpose()?;
    Ok(CertificateRules { roots, subject_from, trust_domain })
}

/// Keeps only the certificates of a PEM text, so that an accidentally included private key is not
/// stored.
fn certificates_pem(field: &str, text: &str) -> Result<String, Error> {
    let pem = files::pem::certificates(text.as_bytes());
    pem.map(|it| it.as_str().to_owned())
        .map_err(|error| Error::invalid_field(field, format!("`{field}`: {error}")))
}

fn check_list(field: &str, input: &[String]) -> Result<BTreeSet<String>, Error> {
    if input.len() > LIST_ENTRIES_MAX {
        return Err(Error::invalid_field(
            field,
            format!("`{field}` must have at most {LIST_ENTRIES_MAX} entries"),
        ));
    }
    input.iter().map(|entry| check_line(field, entry, SUBJECT_NAME_MAX)).collect()
}

fn check_line(field: &str, text: &str, max: usize) -> Result<String, Error> {
    if (1..=max).contains(&text.len()) && is_plain_line(text) {
        return Ok(text.to_owned());
    }
    Err(Error::invalid_field(
        field,
        format!("`{field}` must be 1 to {max} bytes without control or invisible characters"),
    ))
}
