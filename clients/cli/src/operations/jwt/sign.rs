//! `jwt sign`: creates a JSON Web Token whose header matches the key's entry in the JWKS.

use std::io::IsTerminal;
use std::path::{Path, PathBuf};

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use clap::{Args, ValueHint};
use serde_json::{Map, Value, json};
use wire::{Code, Encoding, Scheme, SignJwt, SignedJwt, Span, Time};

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
        let body =
            SignJwt { claims: read_claims(&self.claims)?, ttl: self.ttl, ..SignJwt::default() };
        let mut claims = body.clone().into_claims(Time::now()).map_err(CliError::local)?;
        let client = global.client()?;
        let has_options = self.version.is_some() || self.typ != DEFAULT_TYPE;
        let SignedJwt { jwt: token, version } = if has_options {
            if !claims.contains_key("iss")
                && let Some(issuer) = default_issuer(&client, global.namespace_name()).await?
            {
                claims.insert("iss".into(), issuer.into());
            }
            self.assemble(&client, claims).await?
        } else {
            client.sign_jwt(&self.key, &body).await?
        };
        let header = Value::from(token.split('.').next().and_then(decode_part).unwrap_or_default());
        let response = json!({"token": token, "kid": header["kid"], "alg": header["alg"], "key": self.key, "version": version});
        global.show(&response, |_| token)
    }

    /// Builds the token here, for the options that the route for JWTs lacks.
    async fn assemble(
        &self,
        client: &client::Client,
        claims: Claims,
    ) -> Result<SignedJwt, CliError> {
        let Self { key, version, typ, .. } = self;
        let wire::PublicKey { version, jwk, .. } = client.public_key(key, *version).await?;
        let (Some(alg), Some(kid)) = (jwk.get("alg"), jwk.get("kid")) else {
            return Err(CliError::Rejected(format!(
                "{key} has no JWS algorithm: it must be a signing key"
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
            version: Some(version),
            ..wire::Sign::default()
        };
        let signed = client.sign(key, &item).await?;
        Ok(SignedJwt { jwt: format!("{input}.{}", signed.signature), version })
    }
}

/// The `iss` that the route for JWTs would add.
async fn default_issuer(
    client: &client::Client,
    namespace: &str,
) -> Result<Option<String>, CliError> {
    let mut path = "/.well-known/openid-configuration".to_owned();
    if namespace != model_types::Namespace::DEFAULT {
        path = format!("/v1/namespaces/{namespace}{path}");
    }
    match client.call::<wire::OpenidConfiguration>(client::Request::get(path)).await {
        Ok(document) => Ok(Some(document.value.issuer)),
        Err(error) if error.code() == Some(Code::NotFound) => Ok(None),
        // A proxy may forward only `/v1/`, and respond with its own page.
        Err(client::Error::Protocol { .. }) => Ok(None),
        Err(error) => Err(error.into()),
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
