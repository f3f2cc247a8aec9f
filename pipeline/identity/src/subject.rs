//! What a verified credential says, and the bounds of its names.

use model_types::Time;
use model_types::issuer::GroupPatterns;
use model_types::limits::{GROUPS_BYTES_MAX, GROUPS_MAX, SUBJECT_NAME_MAX};
use model_types::text::is_plain_line;

use crate::error::Refused;

#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Identity {
    pub subject: String,
    /// Sorted and distinct, without the name of the issuer.
    pub groups: Vec<String>,
    pub mfa: bool,
    pub issued_at: Time,
    /// The first moment at which the credential is accepted.
    pub valid_from: Time,
    /// The first moment at which it is refused again.
    pub valid_until: Time,
    /// No session that is made of it lasts longer.
    pub session_until: Time,
}

fn is_name(text: &str) -> bool {
    (1..=SUBJECT_NAME_MAX).contains(&text.len()) && is_plain_line(text)
}

/// Checks the subject, and adds the groups of the patterns that it matches to those that were claimed.
pub(crate) fn groups_of(
    subject: &str,
    mut claimed: Vec<String>,
    patterns: &GroupPatterns,
) -> Result<Vec<String>, Refused> {
    if !is_name(subject) {
        return Err(Refused::Subject);
    }
    let matched = patterns.iter().filter(|(pattern, _)| matches(pattern, subject));
    claimed.extend(matched.map(|(_, group)| group.clone()));
    bounded(claimed)
}

/// All or none: a group that was dropped could be the one that a policy forbids.
pub(crate) fn bounded(mut groups: Vec<String>) -> Result<Vec<String>, Refused> {
    groups.sort_unstable();
    groups.dedup();
    let (count, bytes) = (groups.len(), groups.iter().map(String::len).sum());
    if count > GROUPS_MAX || bytes > GROUPS_BYTES_MAX {
        return Err(Refused::TooManyGroups { count, bytes });
    }
    if groups.iter().all(|group| is_name(group)) { Ok(groups) } else { Err(Refused::Groups) }
}

/// Linear: the leftmost place of a piece is never worse than a later one, so nothing is tried again.
pub(crate) fn matches(pattern: &str, text: &str) -> bool {
    let Some((first, rest)) = pattern.split_once('*') else { return pattern == text };
    let (middle, last) = rest.rsplit_once('*').unwrap_or(("", rest));
    let between = text.strip_prefix(first).and_then(|text| text.strip_suffix(last));
    between.is_some_and(|text| {
        middle.split('*').try_fold(text, |text, piece| Some(text.split_once(piece)?.1)).is_some()
    })
}
