//! Commands that change credential issuers.

use model_types::issuer::JwtKey;
use model_types::{Name, NodeId, Revision};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::state::{CredentialRules, ISSUER_OPTIONS_FORMAT, IssuerConfig};
use crate::access::{ACCESS_FORMAT, PutOutcome};
use crate::machine::changes;
use crate::machine::details::{Details, non_empty_list, span, text};

changes! {
    // Revocations must work on a nearly full disk, and any change to a credential issuer may revoke
    // one of its signing keys. So all of these changes are allowed.
    /// A change to a credential issuer.
    IssuerChange(change) {
        PutIssuer -> PutOutcome, since change.format(), reserve true, text true, sensitive [];
        DeleteIssuer -> (), since 4, reserve true, text false, sensitive [];
        NoteKeys -> (), since 4, reserve true, text true, sensitive [];
    }
}

impl IssuerChange {
    pub(crate) fn name(&self) -> &Name {
        match self {
            Self::PutIssuer(it) => &it.name,
            Self::DeleteIssuer(it) => &it.name,
            Self::NoteKeys(it) => &it.name,
        }
    }

    pub(crate) fn details(&self) -> Details {
        let (mut details, keys) = match self {
            Self::PutIssuer(it) => (config_details(&it.config), &it.keys),
            Self::DeleteIssuer(_) => (Vec::new(), &None),
            Self::NoteKeys(it) => (Vec::new(), &it.keys),
        };
        let describe_key =
            |key: &JwtKey| format!("{}:{}", key.kid.as_deref().unwrap_or(""), hash(&key.public));
        details.insert(0, ("issuer", text(self.name())));
        details.push(("keys", non_empty_list(keys.iter().flatten().map(describe_key))));
        details
    }
}

fn config_details(config: &IssuerConfig) -> Details {
    let patterns = config.patterns.iter().map(|(pattern, group)| format!("{pattern}={group}"));
    let common = vec![
        ("kind", text(config.kind)),
        ("subject.type", text(config.subject_type)),
        ("groups.patterns", non_empty_list(patterns)),
    ];
    let specific = match &config.vouches {
        CredentialRules::Jwts(it) | CredentialRules::JwtsWithOptions(it, _) => vec![
            ("url", text(&it.rules.url)),
            ("jwks_url", it.fetching.as_ref().and_then(|it| it.jwks_url.clone())),
            ("audiences", non_empty_list(&it.rules.audiences)),
            ("algorithms", non_empty_list(&it.rules.algorithms)),
            ("max_age", span(Some(it.rules.max_age))),
            ("subject.claim", text(&it.rules.subject_claim)),
            ("groups.claim", it.rules.groups_claim.clone()),
            ("mfa.amr", non_empty_list(&it.rules.mfa_amr)),
            ("mfa.acr", non_empty_list(&it.rules.mfa_acr)),
            ("review", text(it.review)),
        ],
        CredentialRules::Certificates(it) => vec![
            ("roots", non_empty_list(it.roots.iter().map(|root| hash(root)))),
            ("subject.from", text(it.subject_from)),
            ("trust_domain", it.trust_domain.clone()),
        ],
    };
    let mut details = [common, specific].concat();
    if let CredentialRules::JwtsWithOptions(_, options) = &config.vouches {
        details.extend([
            ("options.require_groups", text(options.require_groups)),
            ("options.groups_filter", non_empty_list(&options.groups_filter)),
            ("options.require_verified_email", options.require_verified_email.and_then(text)),
        ]);
    }
    details
}

/// Returns the SHA-256 digest in hexadecimal.
fn hash(bytes: &[u8]) -> String {
    hex::encode(Sha256::digest(bytes))
}

/// Creates or replaces a trusted issuer of JWTs or client certificates.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct PutIssuer {
    pub name: Name,
    pub config: IssuerConfig,
    /// The issuer's verification keys, or `None` if fetching them failed. The stored keys are then
    /// kept, unless the configuration changes.
    pub keys: Option<Vec<JwtKey>>,
    pub fetch: Option<JwksFetchAttempt>,
    pub expected: Option<Revision>,
}

/// The result of one attempt to fetch an issuer's JWKS.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct JwksFetchAttempt {
    pub by: NodeId,
    pub error: Option<String>,
}

/// Deletes a credential issuer and its verification keys.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct DeleteIssuer {
    pub name: Name,
    pub expected: Option<Revision>,
}

/// Records the result of refreshing an issuer's verification keys.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct NoteKeys {
    pub name: Name,
    /// The revision of the issuer configuration that the keys were fetched for.
    pub configured: Revision,
    /// The fetched keys, or `None` if they are unchanged or the fetch failed.
    pub keys: Option<Vec<JwtKey>>,
    pub fetch: JwksFetchAttempt,
}

impl PutIssuer {
    fn format(&self) -> u16 {
        match self.config.vouches {
            CredentialRules::Jwts(_) | CredentialRules::Certificates(_) => ACCESS_FORMAT,
            CredentialRules::JwtsWithOptions(..) => ISSUER_OPTIONS_FORMAT,
        }
    }
}
