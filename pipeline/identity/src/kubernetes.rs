//! Authenticates Kubernetes service accounts, optionally with the `TokenReview` API.

use std::collections::BTreeSet;

use model_types::issuer::GroupPatterns;
use model_types::{Span, Time};
use serde_json::json;

use crate::error::CredentialError;
use crate::json;
use crate::subject::{Identity, groups_of, validate_groups};

/// How long a successful `TokenReview` stays valid.
const REVIEW_TTL: Span = Span(10 * 60_000);

/// Requires a subject of the form `system:serviceaccount:<ns>:<name>`, and adds the group
/// `ns:<ns>`.
pub fn service_account(mut identity: Identity) -> Result<Identity, CredentialError> {
    let parts: Vec<_> = identity.subject.split(':').collect();
    let ["system", "serviceaccount", namespace, name] = parts[..] else {
        return Err(CredentialError::Subject);
    };
    if namespace.is_empty() || name.is_empty() {
        return Err(CredentialError::Subject);
    }
    identity.groups.push(format!("ns:{namespace}"));
    Ok(Identity { groups: validate_groups(identity.groups)?, ..identity })
}

/// Builds the body of a `TokenReview` request.
pub fn review_request(jwt: &str, audiences: &BTreeSet<String>) -> String {
    let spec = json!({"token": jwt, "audiences": audiences});
    json!({"apiVersion": "authentication.k8s.io/v1", "kind": "TokenReview", "spec": spec})
        .to_string()
}

/// Parses a `TokenReview` response. Its groups are ignored, so that a service account has the same
/// groups as with local JWT verification.
pub fn parse_review_response(
    response: &[u8],
    audiences: &BTreeSet<String>,
    patterns: &GroupPatterns,
    now: Time,
) -> Result<Identity, CredentialError> {
    let response = json::object(response).ok_or(CredentialError::Malformed)?;
    let status = &response["status"];
    if status["authenticated"] != true {
        return Err(CredentialError::Review);
    }
    // Require the `TokenReview` response to list one of our audiences. If it lists none, the
    // Kubernetes API server checked only that the token is meant for the API server itself.
    if !json::strings(&status["audiences"]).any(|audience| audiences.contains(audience)) {
        return Err(CredentialError::Audience);
    }
    let subject = status["user"]["username"].as_str().ok_or(CredentialError::Subject)?;
    service_account(Identity {
        subject: subject.to_owned(),
        groups: groups_of(subject, Vec::new(), patterns)?,
        lacks_groups_claim: false,
        mfa: false,
        issued_at: now,
        valid_from: now,
        valid_until: now.plus(REVIEW_TTL),
        session_until: now.plus(REVIEW_TTL),
    })
}
