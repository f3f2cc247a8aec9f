//! Troubleshooting tips for a rejected login. The cluster itself gives unauthenticated callers no
//! reason.

use std::path::Path;

use serde_json::Value;
use wire::{Code, Login, LoginMethod, Span, Time};

use super::kubernetes;
use crate::{CliError, access::jwt, display::printable, display::tip};

/// Adds troubleshooting tips to the error from a rejected login. They replace the generic advice to
/// set an API token. `file` is the path that the login's JWT was read from, if any.
pub(super) fn explain(mut error: client::Error, login: &Login, file: Option<&Path>) -> CliError {
    match &mut error {
        client::Error::Problem(problem) if problem.code == Code::Unauthenticated => {
            problem.detail = Some("the cluster rejected the login".to_owned());
        }
        client::Error::Problem(_)
        | client::Error::Unreachable { .. }
        | client::Error::Protocol { .. }
        | client::Error::Local(_) => return error.into(),
    }
    let issuer = printable::line(login.issuer.as_deref().unwrap_or("NAME"));
    let check = format!("an admin can see the reason with `strongroom issuer check {issuer}");
    let mut tips = Vec::from_iter(file.and_then(kubernetes::advice));
    tips.extend(login.jwt.as_deref().and_then(|token| describe(token, Time::now())));
    tips.push(match login.method {
        LoginMethod::Jwt | LoginMethod::Kubernetes => {
            let source = if file.is_none() { "; `login --print-id-token > FILE` saves the JWT" } else { "" };
            format!("{}; {check} --jwt FILE`{source}", tip::JWT)
        }
        LoginMethod::Certificate => format!("{}; {check} --certificate FILE`", tip::CERTIFICATE),
        LoginMethod::Machine | LoginMethod::Token | LoginMethod::Link => {
            "the secret may be expired, used up, revoked or bound to other networks: see `machine show`".to_owned()
        }
    });
    CliError::WithTip { error, tip: tips.join("\ntip: ") }
}

/// Formats the claims of a rejected JWT that most often cause a rejection, so that the user can
/// compare them with the issuer's settings.
fn describe(token: &str, now: Time) -> Option<String> {
    let claims = jwt::claims(token)?;
    let text = |name| claims.get(name).map_or_else(|| "(none)".to_owned(), Value::to_string);
    let time = |name| {
        let seconds = claims.get(name)?.as_f64()?;
        std::time::Duration::try_from_secs_f64(seconds).ok().map(|it| it.as_secs())
    };
    let between = |from: u64, to: u64| Span(to.saturating_sub(from).saturating_mul(1000));
    let now = now.0 / 1000;
    let age = match time("iat") {
        Some(issued) if issued > now => format!("is dated {} in the future", between(now, issued)),
        Some(issued) => format!("is {} old", between(issued, now)),
        None => "has no valid `iat`".to_owned(),
    };
    let lifetime = time("iat").zip(time("exp"));
    let lifetime = lifetime.map(|(from, to)| format!(", has a lifetime of {}", between(from, to)));
    let expiry = match time("exp") {
        Some(end) if end > now => format!("expires in {}", between(now, end)),
        Some(end) => format!("expired {} ago", between(end, now)),
        None => "has no valid `exp`".to_owned(),
    };
    let issuer = text("iss");
    let audience = text("aud");
    let lifetime = lifetime.unwrap_or_default();
    let description = format!(
        "the JWT from issuer {issuer} for audience {audience} {age}{lifetime} and {expiry}"
    );
    Some(printable::line(&description).into_owned())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_rejected_jwt_is_described_by_its_claims() {
        for (claims, expected) in [
            (
                json!({"iat": 0, "exp": 36_000}),
                "is 2h old, has a lifetime of 10h and expires in 8h",
            ),
            (json!({"iat": 0.5, "exp": 3900}), "has a lifetime of 65m and expired 55m ago"),
            (json!({"iat": 7500}), "is dated 5m in the future and has no valid `exp`"),
            (json!({"iat": -1, "exp": 1e19}), "has no valid `iat` and expires in"),
            (json!({"iss": "a", "aud": ["b"]}), r#"from issuer "a" for audience ["b"]"#),
        ] {
            let description = describe(&jwt::unsigned(&claims), Time(7_200_000)).unwrap();
            assert!(description.contains(expected), "{description}");
        }
    }
}
