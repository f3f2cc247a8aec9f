//! `jwt sign`: creates a JSON Web Token whose header matches the key's entry in the JWKS.

use std::io::IsTerminal;
use std::path::{Path, PathBuf};

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use clap::{Args, Subcommand, ValueHint};
use serde_json::{Map, Value, json};
use wire::{Encoding, Scheme, Span, Time};

use crate::display::target::STDIO_PATH;
use crate::{CliError, GlobalOptions, input::source, input::user_file};

const DEFAULT_TTL_SECONDS: u64 = 3_600;

type Claims = Map<String, Value>;

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Sign claims and print the token, using the `kid` and `alg` published in the JWKS
    ///
    /// Requires the policy actions `show_public_key` and `sign`.
    Sign(Sign),
}

#[derive(Args, Debug)]
pub struct Sign {
    /// The name of the key
    #[arg(long, short)]
    key: String,
    /// The version that signs; default: the primary one
    #[arg(long, value_name = "NUMBER")]
    version: Option<u32>,
    /// Set `exp` this far from now; default: the `exp` of the claims, or else 1h
    #[arg(long, value_name = "DURATION")]
    ttl: Option<Span>,
    /// The `typ` of the header, such as `at+jwt`
    #[arg(long, value_name = "TEXT", default_value = "JWT")]
    typ: String,
    /// A file with the claims as a JSON object, `-` for stdin
    #[arg(default_value = STDIO_PATH, value_hint = ValueHint::FilePath)]
    claims: PathBuf,
}

impl Sign {
    pub(crate) async fn run(self, global: &GlobalOptions) -> Result<(), CliError> {
        let Self { key, version, ttl, typ, claims } = self;
        let claims = with_lifetime(read_claims(&claims)?, Time::now(), ttl)?;
        let client = global.client()?;
        let wire::PublicKey { version, jwk, .. } = client.public_key(&key, version).await?;
        let (Some(alg), Some(kid)) = (jwk.get("alg"), jwk.get("kid")) else {
            return Err(CliError::Rejected(format!(
                "{key} has no JWS algorithm: it must be a signing key, and the cluster must have finished its upgrade"
            )));
        };
        let parts = [json!({"alg": alg, "kid": kid, "typ": typ}), claims.into()];
        let input = parts.map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
        // Sign with an explicit key version and scheme, so that the signature matches the JWT
        // header even if the key is rotated concurrently.
        let item = wire::Sign {
            message: Some(input.clone().into_bytes().into()),
            scheme: Scheme::from_rsa_jws(alg),
            encoding: Some(Encoding::Jws),
            ..wire::Sign::default()
        };
        let signed = client.sign_with(&key, &item.with_version(Some(version))).await?;
        let token = format!("{input}.{}", signed.signature);
        let response =
            json!({"token": token, "kid": kid, "alg": alg, "key": key, "version": version});
        global.show(&response, |_| token)
    }
}

fn read_claims(path: &Path) -> Result<Claims, CliError> {
    if path.as_os_str() == STDIO_PATH && std::io::stdin().is_terminal() {
        return Err(CliError::local(
            "name a file with the claims as a JSON object, or pipe them in",
        ));
    }
    let text =
        files::text(user_file::read(path)?).map_err(|reason| source::read_error(path, reason))?;
    serde_json::from_str(&text).map_err(|reason| {
        source::read_error(path, format!("the claims must be a JSON object: {reason}"))
    })
}

/// Adds `iat` and `exp`, and rejects registered claims of a type that verifiers reject (RFC 7519, 4.1).
fn with_lifetime(mut claims: Claims, now: Time, ttl: Option<Span>) -> Result<Claims, CliError> {
    for (name, value) in &claims {
        let is_string_list =
            || value.as_array().is_some_and(|all| all.iter().all(Value::is_string));
        let expected = match name.as_str() {
            "iss" | "sub" | "jti" if !value.is_string() => "a string",
            "aud" if !value.is_string() && !is_string_list() => "a string or a list of strings",
            "exp" | "nbf" | "iat" if !value.is_number() => "a number of seconds since 1970",
            _ => continue,
        };
        return Err(CliError::local(format_args!("the claim `{name}` must be {expected}")));
    }
    let now = now.0 / 1_000;
    claims.entry("iat").or_insert(now.into());
    if ttl.is_some() || !claims.contains_key("exp") {
        let seconds = ttl.map_or(DEFAULT_TTL_SECONDS, |ttl| ttl.0 / 1_000);
        if seconds == 0 {
            return Err(CliError::local("--ttl must be at least 1s"));
        }
        claims.insert("exp".into(), (now + seconds).into());
    }
    Ok(claims)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn complete(claims: Value, ttl: Option<&str>) -> Result<Value, CliError> {
        let ttl = ttl.map(|ttl| ttl.parse().unwrap());
        with_lifetime(serde_json::from_value(claims).unwrap(), Time(100_999), ttl).map(Value::from)
    }

    #[test]
    fn every_token_expires() {
        for (claims, ttl, expected) in [
            (json!({"aud": ["a"]}), None, json!({"aud": ["a"], "iat": 100, "exp": 3_700})),
            (json!({"iat": 1, "exp": 2}), None, json!({"iat": 1, "exp": 2})),
            (json!({"exp": 2}), Some("1m"), json!({"iat": 100, "exp": 160})),
        ] {
            assert_eq!(complete(claims, ttl).unwrap(), expected);
        }
    }

    #[test]
    fn a_token_that_verifiers_would_reject_is_not_signed() {
        for (claims, ttl, expected) in [
            (json!({"sub": 7}), None, "`sub` must be a string"),
            (json!({"aud": [7]}), None, "`aud` must be"),
            (json!({"exp": "2030-01-01"}), None, "`exp` must be a number"),
            (json!({}), Some("0s"), "at least 1s"),
        ] {
            let error = complete(claims, ttl).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }
}
