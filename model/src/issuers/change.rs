//! What can happen to issuers.

use model_types::issuer::JwtKey;
use model_types::{Name, NodeId, Revision};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::state::{ISSUER_OPTIONS_FORMAT, IssuerConfig, Vouches};
use crate::access::{ACCESS_FORMAT, Put};
use crate::machine::changes;
use crate::machine::details::{Details, listed, span, text};

changes! {
    /// What can happen to issuers.
    IssuerChange {
        PutIssuer -> Put,
        DeleteIssuer -> (),
        NoteKeys -> (),
    }
}

impl IssuerChange {
    /// The oldest format of the state in which it may be applied.
    pub(crate) fn format(&self) -> u16 {
        let Self::PutIssuer(put) = self else { return ACCESS_FORMAT };
        match put.config.vouches {
            Vouches::Jwts(_) | Vouches::Certificates(_) => ACCESS_FORMAT,
            Vouches::JwtsWithOptions(..) => ISSUER_OPTIONS_FORMAT,
        }
    }

    /// Whether it is taken in while the disk is nearly full: see [`crate::Change::may_use_reserve`].
    #[expect(clippy::unused_self, reason = "every noun is asked the same")]
    pub(crate) fn may_use_reserve(&self) -> bool {
        // Each of them may take a key out.
        true
    }

    /// Whether it brings text of its proposer.
    pub(crate) fn brings_text(&self) -> bool {
        matches!(self, Self::PutIssuer(_) | Self::NoteKeys(_))
    }

    pub(crate) fn name(&self) -> &Name {
        match self {
            Self::PutIssuer(it) => &it.name,
            Self::DeleteIssuer(it) => &it.name,
            Self::NoteKeys(it) => &it.name,
        }
    }

    pub(crate) fn details(&self) -> Details {
        let (mut details, keys) = match self {
            Self::PutIssuer(it) => (of_config(&it.config), &it.keys),
            Self::DeleteIssuer(_) => (Vec::new(), &None),
            Self::NoteKeys(it) => (Vec::new(), &it.keys),
        };
        let named =
            |key: &JwtKey| format!("{}:{}", key.kid.as_deref().unwrap_or(""), hash(&key.public));
        details.insert(0, ("issuer", text(self.name())));
        details.push(("keys", listed(keys.iter().flatten().map(named))));
        details
    }
}

fn of_config(config: &IssuerConfig) -> Details {
    let patterns = config.patterns.iter().map(|(pattern, group)| format!("{pattern}={group}"));
    let common = vec![
        ("kind", text(config.kind)),
        ("subject.type", text(config.subject_type)),
        ("groups.patterns", listed(patterns)),
    ];
    let own = match &config.vouches {
        Vouches::Jwts(it) | Vouches::JwtsWithOptions(it, _) => vec![
            ("url", text(&it.rules.url)),
            ("jwks_url", it.fetching.as_ref().and_then(|it| it.jwks_url.clone())),
            ("audiences", listed(&it.rules.audiences)),
            ("algorithms", listed(&it.rules.algorithms)),
            ("max_age", span(Some(it.rules.max_age))),
            ("subject.claim", text(&it.rules.subject_claim)),
            ("groups.claim", it.rules.groups_claim.clone()),
            ("mfa.amr", listed(&it.rules.mfa_amr)),
            ("mfa.acr", listed(&it.rules.mfa_acr)),
            ("review", text(it.review)),
        ],
        Vouches::Certificates(it) => vec![
            ("roots", listed(it.roots.iter().map(|root| hash(root)))),
            ("subject.from", text(it.subject_from)),
            ("trust_domain", it.trust_domain.clone()),
        ],
    };
    let mut details = [common, own].concat();
    if let Vouches::JwtsWithOptions(_, options) = &config.vouches {
        details.extend([
            ("options.require_groups", text(options.require_groups)),
            ("options.groups_filter", listed(&options.groups_filter)),
            ("options.require_verified_email", options.require_verified_email.and_then(text)),
        ]);
    }
    details
}

/// SHA-256.
fn hash(bytes: &[u8]) -> String {
    hex::encode(Sha256::digest(bytes))
}

#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct PutIssuer {
    pub name: Name,
    pub config: IssuerConfig,
    /// `None` where fetching failed: it keeps those it has, unless its configuration changes.
    pub keys: Option<Vec<JwtKey>>,
    pub fetch: Option<Fetch>,
    pub expected: Option<Revision>,
}

/// One attempt to fetch keys.
#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct Fetch {
    pub by: NodeId,
    pub error: Option<String>,
}

#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct DeleteIssuer {
    pub name: Name,
    pub expected: Option<Revision>,
}

#[derive(Clone, Debug, Deserialize, Eq, PartialEq, Serialize)]
pub struct NoteKeys {
    pub name: Name,
    /// That of the configuration for which they were fetched.
    pub configured: Revision,
    /// `None` where they are the same, or did not come.
    pub keys: Option<Vec<JwtKey>>,
    pub fetch: Fetch,
}
