//! Parses AWS's shared credentials file. Only static keys are accepted.

use std::collections::BTreeMap;

use super::credentials::Credentials;

/// Settings that make AWS's own tools run a program or call a URL.
const UNSUPPORTED: [&str; 9] = [
    "credential_process",
    "credential_source",
    "endpoint_url",
    "login_session",
    "role_arn",
    "source_profile",
    "sso_session",
    "sso_start_url",
    "web_identity_token_file",
];

/// What is wrong with a credentials file. No message quotes the file.
#[derive(Debug, PartialEq, thiserror::Error)]
pub enum CredentialsFileError {
    #[error("must be text in UTF-8, or in UTF-16 with a byte-order mark")]
    NotText,
    #[error(
        "must have a heading such as `[default]`, followed by `name = value` lines: see line {0}"
    )]
    Syntax(usize),
    #[error("has `{0}` in the chosen profile, which must contain only static keys")]
    Unsupported(&'static str),
    #[error("has no profile `[{0}]`")]
    NoProfile(String),
    #[error("must set `{0}`")]
    Missing(&'static str),
    #[error("must have an access key ID and a session token in ASCII, without spaces")]
    InvalidKey,
}

type Profile<'a> = BTreeMap<String, &'a str>;

/// Returns the keys of the named profile, or else of the only profile or the one called `default`.
pub(crate) fn parse(bytes: &[u8], name: Option<&str>) -> Result<Credentials, CredentialsFileError> {
    let text = files::decode_text(bytes).map_err(|_| CredentialsFileError::NotText)?;
    let mut profiles = profiles(&text)?;
    profiles.retain(|candidate, _| name.is_none_or(|name| name == *candidate));
    let name = name.unwrap_or("default");
    let profile = if profiles.len() == 1 { profiles.values().next() } else { profiles.get(name) };
    let profile = profile.ok_or_else(|| CredentialsFileError::NoProfile(name.to_owned()))?;
    // The other profiles may belong to other programs.
    if let Some(setting) = UNSUPPORTED.into_iter().find(|setting| profile.contains_key(*setting)) {
        return Err(CredentialsFileError::Unsupported(setting));
    }
    let optional = |setting: &str| profile.get(setting).copied().filter(|value| !value.is_empty());
    let required = |setting| optional(setting).ok_or(CredentialsFileError::Missing(setting));
    let key_id = required("aws_access_key_id")?;
    let secret = required("aws_secret_access_key")?;
    Credentials::new(key_id, secret, optional("aws_session_token"))
        .ok_or(CredentialsFileError::InvalidKey)
}

fn profiles(text: &str) -> Result<BTreeMap<&str, Profile<'_>>, CredentialsFileError> {
    let mut profiles = BTreeMap::<_, Profile<'_>>::new();
    let mut current = None;
    for (index, line) in text.lines().map(without_comment).enumerate() {
        if let Some(name) = line.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
            current = Some(profiles.entry(name.trim()).or_default());
        } else if let (Some(profile), Some((setting, value))) = (&mut current, line.split_once('='))
        {
            profile.insert(setting.trim().to_ascii_lowercase(), unquoted(value.trim()));
        } else if !line.is_empty() {
            return Err(CredentialsFileError::Syntax(index + 1));
        }
    }
    Ok(profiles)
}

/// The secrets of some servers can contain `#` and `;`, so a comment must follow a space, and
/// cannot be the start of a value.
fn without_comment(line: &str) -> &str {
    let mut candidates = line.match_indices(['#', ';']).map(|(start, _)| &line[..start]);
    let before_comment = candidates.find(|before| {
        let is_value = before.split_once('=').is_some_and(|(_, value)| value.trim().is_empty());
        before.is_empty() || (before.ends_with([' ', '\t']) && !is_value)
    });
    before_comment.unwrap_or(line).trim()
}

fn unquoted(value: &str) -> &str {
    value.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')).unwrap_or(value)
}

#[cfg(test)]
mod tests {
    use super::CredentialsFileError::*;
    use super::*;

    const KEYS: &str = "aws_access_key_id = id\naws_secret_access_key=#s;e=\n";

    #[test]
    fn static_keys_are_read_and_other_sources_are_rejected() {
        let keys = |token| Ok(Credentials::new("id", "#s;e=", token).unwrap());
        for (text, profile, expected) in [
            ("# note\n[default] ; note\nKEYS", None, keys(None)),
            ("[only]\nKEYSAWS_SESSION_TOKEN = \"t\" # note", None, keys(Some("t"))),
            ("[a]\naws_session_token=t\n[default]\nKEYS", None, keys(None)),
            ("[a]\nKEYSaws_secret_access_key = #s;e= # note", None, keys(None)),
            ("[a]\nKEYS[default]\nsso_session=x", Some("a"), keys(None)),
            ("[default]\nKEYS[a]\nrole_arn=x", None, keys(None)),
            ("[default]\nKEYSrole_arn=x\n[a]\nKEYS", None, Err(Unsupported("role_arn"))),
            ("[a]\nKEYScredential_process=x", Some("a"), Err(Unsupported("credential_process"))),
            ("[a]\nKEYS[b]\nKEYS", None, Err(NoProfile("default".into()))),
            ("[default]\nKEYS", Some("a"), Err(NoProfile("a".into()))),
            ("[default]\naws_access_key_id=id", None, Err(Missing("aws_secret_access_key"))),
            ("[default]\nKEYSaws_session_token=a b", None, Err(InvalidKey)),
            ("\nKEYS", None, Err(Syntax(2))),
        ] {
            let text = text.replace("KEYS", KEYS);
            let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
            let utf16: Vec<_> = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
            for bytes in [text.as_bytes(), windows.as_bytes(), &utf16] {
                assert_eq!(parse(bytes, profile), expected, "{text}");
            }
        }
    }
}
