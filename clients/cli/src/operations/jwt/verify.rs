//! `jwt verify`: checks a token against the key that the user names, never one that the token chooses.

use std::io::IsTerminal;
use std::path::PathBuf;

use clap::{Args, ValueHint};
use serde_json::{Map, Value};
use wire::{Encoding, Scheme, Time};

use super::decode_part;
use crate::display::target::STDIO_PATH;
use crate::input::{source, user_file};
use crate::{CliError, GlobalOptions};

/// The signer's clock may be this many seconds ahead.
const CLOCK_SKEW: f64 = 60.0;

#[derive(Args, Debug)]
pub struct Verify {
    /// The name of the key that must have signed it
    #[arg(long, short)]
    key: String,
    /// Require this `iss`
    #[arg(long, value_name = "URL")]
    issuer: Option<String>,
    /// Require this among the values of `aud`; without it, a token that has `aud` is rejected
    #[arg(long, value_name = "TEXT")]
    audience: Option<String>,
    /// A file with the token, `-` for stdin
    #[arg(default_value = STDIO_PATH, value_hint = ValueHint::FilePath)]
    jwt: PathBuf,
}

impl Verify {
    pub(super) async fn run(self, global: &GlobalOptions) -> Result<(), CliError> {
        if self.jwt.as_os_str() == STDIO_PATH && std::io::stdin().is_terminal() {
            return Err(CliError::local("name a file with the token, or pipe it in"));
        }
        let text = user_file::read_text(&self.jwt)?;
        let malformed = || source::read_error(&self.jwt, "it must have exactly one JWT");
        let (input, signature) = text.trim().rsplit_once('.').ok_or_else(malformed)?;
        let (header, claims) = input.split_once('.').ok_or_else(malformed)?;
        let (header, claims) =
            decode_part(header).zip(decode_part(claims)).ok_or_else(malformed)?;
        let invalid =
            |reason: &str| CliError::Rejected(format!("the token is not valid: {reason}"));
        let client = global.client()?;
        // Naming the version works even if the primary one is disabled, or there are too many to try.
        let kid = header.get("kid").and_then(Value::as_str).and_then(|kid| kid.split_once(':'));
        let version: Option<u32> =
            kid.filter(|(name, _)| *name == self.key).and_then(|(_, number)| number.parse().ok());
        let jwk = client.public_key(&self.key, version).await?.jwk;
        let algorithm = jwk.get("alg").map(String::as_str);
        if algorithm.is_none()
            || header.get("alg").and_then(Value::as_str) != algorithm
            || header.contains_key("crit")
        {
            return Err(invalid("its header must have the `alg` of the key, and no `crit`"));
        }
        let item = wire::Verify {
            message: Some(input.as_bytes().to_vec().into()),
            signature: signature.into(),
            scheme: algorithm.and_then(Scheme::from_rsa_jws),
            encoding: Some(Encoding::Jws),
            version,
            ..wire::Verify::default()
        };
        if !client.verify(&self.key, &item).await?.valid {
            return Err(invalid("no usable version of the key has signed it"));
        }
        self.check_claims(&claims, Time::now()).map_err(invalid)?;
        global.show(&claims, |claims| {
            crate::display::printable::line(&Value::from(claims.clone()).to_string()).into_owned()
        })
    }

    #[expect(clippy::cast_precision_loss, reason = "a time in seconds has far fewer than 53 bits")]
    fn check_claims(&self, claims: &Map<String, Value>, now: Time) -> Result<(), &'static str> {
        let now = (now.0 / 1_000) as f64;
        let has = |name: &str, wanted: &String| match claims.get(name) {
            Some(Value::Array(all)) if name == "aud" => all.iter().any(|value| value == wanted),
            value => value.is_some_and(|value| value == wanted),
        };
        if claims.get("exp").and_then(Value::as_f64).is_none_or(|end| end <= now) {
            Err("it has expired, or has no `exp`")
        } else if claims
            .get("nbf")
            .is_some_and(|start| start.as_f64().is_none_or(|start| start > now + CLOCK_SKEW))
        {
            Err("its `nbf` is in the future")
        } else if self.issuer.as_ref().is_some_and(|issuer| !has("iss", issuer)) {
            Err("it has another issuer")
        } else if self.audience.as_ref().is_some_and(|audience| !has("aud", audience)) {
            Err("its `aud` does not name this audience")
        } else if self.audience.is_none() && claims.contains_key("aud") {
            // RFC 7519, section 4.1.3.
            Err("it has `aud`, so you must name your own audience with --audience")
        } else {
            Ok(())
        }
    }
}

#[test]
fn a_token_must_be_current_and_for_the_expected_parties() {
    use serde_json::json;
    let verify = Verify {
        key: String::new(),
        issuer: Some("i".into()),
        audience: Some("a".into()),
        jwt: PathBuf::new(),
    };
    for (field, value, is_valid) in [
        ("aud", json!("a"), true),
        ("aud", json!(["b", "a"]), true),
        ("aud", json!(["b"]), false),
        ("iss", json!(["i"]), false),
        ("exp", json!(1_000), false),
        ("exp", json!("2000"), false),
        ("nbf", json!(1_060), true),
        ("nbf", json!(1_061), false),
    ] {
        let mut claims = json!({"iss": "i", "aud": "a", "exp": 1_000.5});
        claims[field] = value;
        let checked = verify.check_claims(claims.as_object().unwrap(), Time(1_000_000));
        assert_eq!(checked.is_ok(), is_valid, "{claims}");
    }
    let verify = Verify { issuer: None, audience: None, ..verify };
    for (claims, is_valid) in [
        (json!({"exp": 2_000}), true),
        (json!({"exp": 2_000, "aud": "a"}), false),
        (json!({"exp": 2_000, "aud": []}), false),
    ] {
        let checked = verify.check_claims(claims.as_object().unwrap(), Time(1_000_000));
        assert_eq!(checked.is_ok(), is_valid, "{claims}");
    }
}
