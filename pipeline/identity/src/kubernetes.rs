//! Service accounts of Kubernetes, and its `TokenReview` API.

use std::collections::BTreeSet;

use model_types::issuer::GroupPatterns;
use model_types::{Span, Time};
use serde_json::json;

use crate::error::Refused;
use crate::json;
use crate::subject::{Identity, bounded, groups_of};

/// How long the answer to a review is believed.
const REVIEW_LIFE: Span = Span(10 * 60_000);

/// Demands the subject `system:serviceaccount:<ns>:<name>`, and adds the group `ns:<ns>`.
pub fn service_account(mut identity: Identity) -> Result<Identity, Refused> {
    let parts: Vec<_> = identity.subject.split(':').collect();
    let ["system", "serviceaccount", namespace, name] = parts[..] else {
        return Err(Refused::Subject);
    };
    if namespace.is_empty() || name.is_empty() {
        return Err(Refused::Subject);
    }
    identity.groups.push(format!("ns:{namespace}"));
    Ok(Identity { groups: bounded(identity.groups)?, ..identity })
}

/// The body that asks the API server about a token.
pub fn review_request(jwt: &str, audiences: &BTreeSet<String>) -> String {
    let spec = json!({"token": jwt, "audiences": audiences});
    json!({"apiVersion": "authentication.k8s.io/v1", "kind": "TokenReview", "spec": spec})
        .to_string()
}

/// Reads the answer to [`review_request`]. The groups that Kubernetes names are not taken, so that an account has
/// the same groups with a review and without.
pub fn reviewed(
    answer: &[u8],
    audiences: &BTreeSet<String>,
    patterns: &GroupPatterns,
    now: Time,
) -> Result<Identity, Refused> {
    let answer = json::object(answer).ok_or(Refused::Malformed)?;
    let status = &answer["status"];
    if status["authenticated"] != true {
        return Err(Refused::Review);
    }
    // A server that names no audience has checked the token against its own.
    if !json::texts(&status["audiences"]).any(|audience| audiences.contains(audience)) {
        return Err(Refused::Audience);
    }
    let subject = status["user"]["username"].as_str().ok_or(Refused::Subject)?;
    service_account(Identity {
        subject: subject.to_owned(),
        groups: groups_of(subject, Vec::new(), patterns)?,
        mfa: false,
        issued_at: now,
        valid_from: now,
        valid_until: now.plus(REVIEW_LIFE),
        session_until: now.plus(REVIEW_LIFE),
    })
}
