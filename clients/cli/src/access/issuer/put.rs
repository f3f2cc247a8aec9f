//! `issuer put`: builds an issuer definition from command-line options or a JSON file.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use clap::{Args, ValueHint};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use wire::{
    IssuerGroups, IssuerKind, IssuerLogin, IssuerMfa, IssuerOptions, IssuerSubject, JwtAlgorithm,
    PutIssuer, Span, SubjectSource, SubjectType,
};

use crate::choice::one_of;
use crate::display::output::notice;
use crate::{CliError, input::source};

#[derive(Args, Debug)]
pub struct Put {
    /// The name of the issuer, which is part of the names of its principals and groups
    name: String,
    /// Read the whole issuer from a file in the API's JSON format, instead of from options; `-` for
    /// stdin
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath, conflicts_with = "Options")]
    file: Option<PathBuf>,
    #[command(flatten)]
    options: Options,
}

#[derive(Args, Debug)]
struct Options {
    /// The type of credential issued; default: `certificate` with `--roots-file`, else `jwt`
    #[arg(long, value_parser = one_of!(IssuerKind))]
    kind: Option<IssuerKind>,
    /// The issuer URL, which must match the JWTs' `iss` and is used to discover the signing keys
    #[arg(long, required_unless_present_any = ["file", "roots_file"])]
    url: Option<String>,
    /// An accepted value of the `aud` claim; repeatable; default: the `--client-id`
    #[arg(long = "audience", value_name = "AUDIENCE")]
    audiences: Vec<String>,
    /// The URL of the issuer's signing keys, if they are on another host
    #[arg(long, value_name = "URL")]
    jwks_url: Option<String>,
    /// A file with the issuer's public keys as a JWK set; disables fetching
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    keys_file: Option<PathBuf>,
    /// A file with the CA certificates to trust when fetching keys; default: each node's system
    /// trust store
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    ca_file: Option<PathBuf>,
    /// How often keys are fetched; default: 15m
    #[arg(long, value_name = "DURATION")]
    refresh: Option<Span>,
    /// How long fetched keys remain valid while refreshing fails; default: 24h
    #[arg(long, value_name = "DURATION")]
    stale_for: Option<Span>,
    /// The maximum age of an accepted JWT, regardless of its expiry; default: 1h
    #[arg(long, value_name = "DURATION")]
    max_age: Option<Span>,
    /// The accepted JWT algorithms, comma-separated; default: all
    #[arg(long = "algorithm", value_name = "ALGORITHM", value_delimiter = ',', value_parser = one_of!(JwtAlgorithm))]
    algorithms: Vec<JwtAlgorithm>,
    /// Whether the issuer's subjects are people or workloads
    #[arg(long, value_name = "TYPE", value_parser = one_of!(SubjectType))]
    subject_type: Option<SubjectType>,
    /// The claim that names the subject: a name, a path with dots, or a JSON pointer; default: sub
    #[arg(long, value_name = "CLAIM")]
    subject_claim: Option<String>,
    /// With `--subject-claim email`: reject a JWT without `email_verified`; default: true for a new issuer
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true")]
    require_verified_email: Option<bool>,
    /// The part of a certificate that names the subject; default: uri
    #[arg(long, value_name = "PART", value_parser = one_of!(SubjectSource))]
    subject_from: Option<SubjectSource>,
    /// The claim that lists groups: a name, a path such as `realm_access.roles`, or a JSON pointer
    #[arg(long, value_name = "CLAIM")]
    groups_claim: Option<String>,
    /// Reject a JWT without the groups claim; by default, every `forbid` on a group applies to it
    #[arg(long, requires = "groups_claim")]
    require_groups: bool,
    /// Keep only the claimed groups that match this pattern, where `*` is any text; repeat it for each
    #[arg(long, value_name = "PATTERN", requires = "groups_claim")]
    groups_filter: Vec<String>,
    /// Put the subjects that match a pattern, where `*` is any text, into a group; repeat it for each
    #[arg(long = "group-pattern", value_name = "PATTERN=GROUP", value_parser = pattern)]
    patterns: Vec<(String, String)>,
    /// A value in the JWT's `amr` claim that indicates multi-factor authentication; repeatable
    #[arg(long, value_name = "VALUE")]
    mfa_amr: Vec<String>,
    /// A value of the JWT's `acr` claim that indicates multi-factor authentication; repeatable
    #[arg(long, value_name = "VALUE")]
    mfa_acr: Vec<String>,
    /// A file with the CA certificates that issue client certificates
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    roots_file: Option<PathBuf>,
    /// Treat client certificates as SPIFFE SVIDs of this trust domain
    #[arg(long, value_name = "DOMAIN")]
    trust_domain: Option<String>,
    /// Accept Kubernetes tokens only at login, and validate each one with the Kubernetes token
    /// review API
    #[arg(long)]
    review: bool,
    /// The id of the public OAuth client that `strongroom login` uses
    #[arg(long, value_name = "ID")]
    client_id: Option<String>,
    /// The secret of the public OAuth client, if the provider requires one; anyone can read it from
    /// the cluster
    #[arg(long, value_name = "SECRET", requires = "client_id")]
    client_secret: Option<String>,
    /// The scopes that `strongroom login` asks for, comma-separated; default: openid
    #[arg(long = "scope", value_name = "SCOPE", value_delimiter = ',', requires = "client_id")]
    scopes: Vec<String>,
}

impl Put {
    /// Returns the issuer's name and the request body.
    pub(super) fn request(self) -> Result<(String, PutIssuer), CliError> {
        let body = match &self.file {
            Some(file) => read_json(file)?,
            None => self.options.issuer()?,
        };
        Ok((self.name, body))
    }
}

impl Options {
    fn issuer(mut self) -> Result<PutIssuer, CliError> {
        let keys = self.keys_file.as_deref().map(read_jwk_set).transpose()?;
        if keys.iter().flatten().any(|key| key.get("d").or(key.get("k")).is_some()) {
            return Err(CliError::local(
                "--keys-file has a private or secret key: nothing is sent",
            ));
        }
        // An OIDC ID token's audience is the client id.
        if self.audiences.is_empty() {
            self.audiences.extend(self.client_id.clone());
        }
        let default_kind =
            if self.roots_file.is_some() { IssuerKind::Certificate } else { IssuerKind::Jwt };
        let patterns: BTreeMap<_, _> = self.patterns.iter().cloned().collect();
        if let Some((pattern, group)) = self.patterns.iter().find(|it| patterns[&it.0] != it.1) {
            notice(format!(
                "warning: a pattern can name only one group, so `{pattern}={group}` is ignored"
            ));
        }
        let options = IssuerOptions {
            require_groups: self.require_groups,
            groups_filter: self.groups_filter,
            require_verified_email: self.require_verified_email,
            client_secret: self.client_secret,
        };
        Ok(PutIssuer {
            kind: self.kind.unwrap_or(default_kind),
            url: self.url,
            jwks_url: self.jwks_url,
            audiences: self.audiences,
            keys,
            refresh: self.refresh,
            stale_for: self.stale_for,
            max_age: self.max_age,
            algorithms: self.algorithms,
            subject: unless_default(IssuerSubject {
                r#type: self.subject_type,
                claim: self.subject_claim,
                from: self.subject_from,
            }),
            groups: unless_default(IssuerGroups { claim: self.groups_claim, patterns }),
            mfa: unless_default(IssuerMfa { amr: self.mfa_amr, acr: self.mfa_acr }),
            roots_pem: self.roots_file.as_deref().map(certificates).transpose()?,
            trust_domain: self.trust_domain,
            ca_pem: self.ca_file.as_deref().map(certificates).transpose()?,
            review: self.review,
            login: self.client_id.map(|client_id| IssuerLogin { client_id, scopes: self.scopes }),
            options,
        })
    }
}

fn unless_default<T: Default + PartialEq>(part: T) -> Option<T> {
    (part != T::default()).then_some(part)
}

fn read_json<T: DeserializeOwned>(file: &Path) -> Result<T, CliError> {
    let text = files::read_text(source::resolve_path(file)).map_err(CliError::unreadable)?;
    serde_json::from_slice(text.as_bytes()).map_err(|error| source::read_error(file, error))
}

fn read_jwk_set(file: &Path) -> Result<Vec<serde_json::Value>, CliError> {
    #[derive(Deserialize)]
    struct KeySet {
        keys: Vec<serde_json::Value>,
    }
    let text = files::read_text(source::resolve_path(file)).map_err(CliError::unreadable)?;
    let set = serde_json::from_slice::<KeySet>(text.as_bytes()).map_err(|error| {
        let reason =
            if text.contains("-----BEGIN ") { "it is PEM".to_owned() } else { error.to_string() };
        source::read_error(
            file,
            format_args!(r#"{reason}; --keys-file takes a JWK set: {{"keys": [...]}}"#),
        )
    });
    Ok(set?.keys)
}

/// Reads only the certificates from a PEM file, so that a private key in the same file is never
/// sent.
pub(super) fn certificates(file: &Path) -> Result<String, CliError> {
    let bytes = files::read(source::resolve_path(file)).map_err(CliError::unreadable)?;
    files::pem::certificates(&bytes).map_err(|reason| source::read_error(file, reason))
}

/// Parses `PATTERN=GROUP`, splitting at the last `=` because distinguished names contain `=`.
fn pattern(text: &str) -> Result<(String, String), &'static str> {
    let (pattern, group) = text.rsplit_once('=').ok_or("must have the form PATTERN=GROUP")?;
    Ok((pattern.to_owned(), group.to_owned()))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::testing::parse_args;

    fn request_body(args: &str) -> Result<Value, CliError> {
        parse_args::<Put>(args).request().map(|(_, body)| json!(body))
    }

    #[test]
    fn request_omits_unset_options() {
        assert_eq!(
            request_body("a --url https://id --client-id cli --group-pattern CN=*=all").unwrap(),
            json!({
                "kind": "jwt", "url": "https://id", "audiences": ["cli"],
                "groups": {"patterns": {"CN=*": "all"}}, "login": {"client_id": "cli"},
            })
        );
    }

    #[test]
    fn private_keys_are_not_sent() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("file");
        let certified = rcgen::generate_simple_self_signed(["ca".to_owned()]).unwrap();
        std::fs::write(&file, certified.signing_key.serialize_pem() + &certified.cert.pem())
            .unwrap();
        let body = request_body(&format!("a --roots-file {}", file.display())).unwrap();
        assert_eq!(body["kind"], "certificate");
        assert_eq!(body["roots_pem"].as_str().unwrap().matches("BEGIN").count(), 1);
        let pem = request_body(&format!("a --url u --keys-file {}", file.display())).unwrap_err();
        assert!(pem.to_string().contains("it is PEM; --keys-file takes a JWK set"), "{pem}");

        std::fs::write(&file, r#"{"keys": [{"kty": "OKP", "d": "AA"}]}"#).unwrap();
        let error = request_body(&format!("a --url u --keys-file {}", file.display())).unwrap_err();
        assert!(error.to_string().contains("private"), "{error}");
    }
}
