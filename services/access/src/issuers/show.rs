//! Converts a stored issuer to its response type.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use model::{CredentialRules, Issuer, IssuerBody, JwksFetchStatus};
use values::Span;

use super::warnings::warnings;
use crate::messages::{self, IssuerGroups, IssuerLogin, IssuerMfa, IssuerSubject, KeysState};
use crate::render;

pub(super) fn show(
    issuer: &Issuer,
    IssuerBody { config, keys }: &IssuerBody,
    fetched: JwksFetchStatus,
    review_failure: Option<String>,
) -> messages::Issuer {
    let jwts = config.jwts();
    let fetching = config.fetching();
    let rules = jwts.map(|it| &it.rules);
    let certificates =
        if let CredentialRules::Certificates(it) = &config.vouches { Some(it) } else { None };
    let groups = IssuerGroups {
        claim: rules.and_then(|it| it.groups_claim.clone()),
        patterns: config.patterns.clone(),
    };
    let mfa = rules.map(|it| IssuerMfa {
        amr: it.mfa_amr.iter().cloned().collect(),
        acr: it.mfa_acr.iter().cloned().collect(),
    });
    let JwksFetchStatus { succeeded_at, by, error, .. } = fetched;
    let options = config.options().clone();
    messages::Issuer {
        name: issuer.name.to_string(),
        kind: issuer.kind.into(),
        url: rules.map(|it| it.url.clone()),
        jwks_url: fetching.and_then(|it| it.jwks_url.clone()),
        audiences: rules.into_iter().flat_map(|it| it.audiences.iter().cloned()).collect(),
        keys: keys.iter().map(identity::write_key).collect(),
        keys_state: fetching.map(|_| KeysState {
            fetched_at: succeeded_at.map(render::time),
            by: by.0,
            error,
        }),
        refresh: fetching.map(|it| Span(it.refresh.0)),
        stale_for: fetching.map(|it| Span(it.stale_for.0)),
        max_age: rules.map(|it| Span(it.max_age.0)),
        algorithms: rules
            .into_iter()
            .flat_map(|it| it.algorithms.iter().copied().map(Into::into))
            .collect(),
        subject: IssuerSubject {
            r#type: Some(config.subject_type),
            claim: rules.map(|it| it.subject_claim.clone()),
            from: certificates.map(|it| it.subject_from),
        },
        groups: Some(groups).filter(|it| *it != IssuerGroups::default()),
        mfa: mfa.filter(|it| *it != IssuerMfa::default()),
        roots_pem: certificates.map(|it| it.roots.iter().map(|der| pem(der)).collect()),
        trust_domain: certificates.and_then(|it| it.trust_domain.clone()),
        ca_pem: jwts.and_then(|it| it.ca_pem.clone()),
        review: jwts.is_some_and(|it| it.review),
        login: jwts
            .and_then(|it| it.login.clone())
            .map(|(client_id, scopes)| IssuerLogin { client_id, scopes }),
        options: messages::IssuerOptions {
            require_groups: options.require_groups,
            groups_filter: options.groups_filter.into_iter().collect(),
            require_verified_email: options.require_verified_email,
            client_secret: options.client_secret,
        },
        warnings: review_failure.into_iter().chain(warnings(config)).collect(),
        revision: issuer.revision.0,
    }
}

fn pem(der: &[u8]) -> String {
    let lines: Vec<_> = der.chunks(48).map(|line| STANDARD.encode(line)).collect();
    format!("-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n", lines.join("\n"))
}
