//! `jwt sign`: creates a JSON Web Token whose header matches the key's entry in the JWKS.

use std::io::IsTerminal;
use std::path::{Path, PathBuf};

use clap::{Args, ValueHint};
use serde_json::{Map, Value, json};
use wire::{SignJwt, SignedJwt, Span, Time};

use super::decode_part;
use crate::display::target::STDIO_PATH;
use crate::{CliError, GlobalOptions, input::source, input::user_file};

const DEFAULT_TYPE: &str = "JWT";

type Claims = Map<String, Value>;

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
    #[arg(long, value_name = "TEXT", default_value = DEFAULT_TYPE)]
    typ: String,
    /// A file with the claims as a JSON object, `-` for stdin
    #[arg(default_value = STDIO_PATH, value_hint = ValueHint::FilePath)]
    claims: PathBuf,
}

impl Sign {
    pub(super) async fn run(self, global: &GlobalOptions) -> Result<(), CliError> {
        let mut headers = Map::new();
        if self.typ != DEFAULT_TYPE {
            headers.insert("typ".into(), self.typ.into());
        }
        let claims = read_claims(&self.claims)?;
        let body =
            SignJwt { claims, ttl: self.ttl, version: self.version, headers, omit_issuer: false };
        // Invalid claims are a local error, with its own exit code.
        body.clone().into_claims(Time::now()).map_err(CliError::local)?;
        let SignedJwt { jwt: token, version } = global.client()?.sign_jwt(&self.key, &body).await?;
        let header = Value::from(token.split('.').next().and_then(decode_part).unwrap_or_default());
        let response = json!({"token": token, "kid": header["kid"], "alg": header["alg"], "key": self.key, "version": version});
        global.show(&response, |_| token)
    }
}

fn read_claims(path: &Path) -> Result<Claims, CliError> {
    if path.as_os_str() == STDIO_PATH && std::io::stdin().is_terminal() {
        return Err(CliError::local(
            "name a file with the claims as a JSON object, or pipe them in",
        ));
    }
    let text = user_file::read_text(path)?;
    // The request's own parser rejects a claim that has two values.
    let as_request =
        |_: Claims| serde_json::from_str::<SignJwt>(&format!(r#"{{"claims":{}}}"#, text.as_str()));
    serde_json::from_str(&text).and_then(as_request).map(|body| body.claims).map_err(|reason| {
        source::read_error(path, format!("the claims must be a JSON object: {reason}"))
    })
}
