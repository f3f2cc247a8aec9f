//! The identity in a verified credential, and the limits on its subject and groups.

use model_types::Time;
use model_types::issuer::{GroupPatterns, UNKNOWN_GROUPS};
use model_types::limits::{GROUPS_BYTES_MAX, GROUPS_MAX, SUBJECT_NAME_MAX};
use model_types::text::is_plain_line;

use crate::error::CredentialError;

/// The subject, groups and validity period of a verified JWT or client certificate.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Identity {
    pub subject: String,
    /// The caller's group names, sorted and deduplicated, as `<name>` rather than
    /// `<issuer>/<name>`.
    pub groups: Vec<String>,
    /// The JWT lacks the issuer's groups claim, so `groups` has only those that follow from the subject.
    pub lacks_groups_claim: bool,
    pub mfa: bool,
    pub issued_at: Time,
    /// The first moment at which the credential is accepted.
    pub valid_from: Time,
    /// The first moment at which the credential is no longer accepted.
    pub valid_until: Time,
    /// The latest expiry of a session that is created from this credential.
    pub session_until: Time,
}

impl Identity {
    /// Returns the groups as a session stores them.
    pub fn stored_groups(&self) -> Vec<String> {
        let marker = self.lacks_groups_claim.then(|| UNKNOWN_GROUPS.to_owned());
        marker.into_iter().chain(self.groups.iter().cloned()).collect()
    }
}

fn is_name(text: &str) -> bool {
    (1..=SUBJECT_NAME_MAX).contains(&text.len()) && is_plain_line(text)
}

/// Validates the subject and returns its groups: those in the credential, plus those whose
/// configured pattern matches the subject.
pub(crate) fn groups_of(
    subject: &str,
    mut claimed: Vec<String>,
    patterns: &GroupPatterns,
) -> Result<Vec<String>, CredentialError> {
    if !is_name(subject) {
        return Err(CredentialError::Subject);
    }
    let matched = patterns.iter().filter(|(pattern, _)| matches(pattern, subject));
    claimed.extend(matched.map(|(_, group)| group.clone()));
    validate_groups(claimed)
}

/// Sorts and validates a group list. An oversized list is rejected rather than truncated, because a
/// dropped group could be one that a policy forbids.
pub(crate) fn validate_groups(mut groups: Vec<String>) -> Result<Vec<String>, CredentialError> {
    groups.sort_unstable();
    groups.dedup();
    let count = groups.len();
    let bytes = groups.iter().map(String::len).sum();
    if count > GROUPS_MAX || bytes > GROUPS_BYTES_MAX {
        return Err(CredentialError::TooManyGroups { count, bytes });
    }
    if groups.iter().all(|group| is_name(group)) {
        Ok(groups)
    } else {
        Err(CredentialError::Groups)
    }
}

/// Matches a `*` wildcard pattern in linear time. Taking the first occurrence of each literal part
/// is always correct, so no backtracking is needed.
pub(crate) fn matches(pattern: &str, text: &str) -> bool {
    let Some((first, rest)) = pattern.split_once('*') else { return pattern == text };
    let (middle, last) = rest.rsplit_once('*').unwrap_or(("", rest));
    let between = text.strip_prefix(first).and_then(|text| text.strip_suffix(last));
    between.is_some_and(|text| {
        middle.split('*').try_fold(text, |text, piece| Some(text.split_once(piece)?.1)).is_some()
    })
}
