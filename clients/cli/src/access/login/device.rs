//! The OAuth device flow (RFC 8628): the user logs in on another device while this process polls
//! for the result.

use std::time::Duration;

use serde::Deserialize;

use super::pkce;
use super::provider::{OidcProvider, read};
use crate::display::output::notice;
use crate::{CliError, display::printable};

const GRANT: &str = "urn:ietf:params:oauth:grant-type:device_code";
/// The default polling interval, and the amount that a `slow_down` response adds to it.
const POLL_INTERVAL: Duration = Duration::from_secs(5);
const MAX_LOGIN_WAIT: Duration = Duration::from_mins(30);
/// The number of consecutive connection failures after which polling stops.
const FAILURES_MAX: u32 = 3;

#[derive(Deserialize)]
struct DeviceAuthorization {
    device_code: String,
    user_code: String,
    /// Google uses `verification_url`, the field's name in a draft of the RFC.
    #[serde(alias = "verification_url")]
    verification_uri: String,
    verification_uri_complete: Option<String>,
    expires_in: u64,
    interval: Option<u64>,
}

pub(super) async fn id_token<F: Future<Output = ()>>(
    provider: &OidcProvider,
    mut sleep: impl FnMut(Duration) -> F,
) -> Result<String, CliError> {
    let endpoint = provider.endpoints.device.as_deref().ok_or_else(|| {
        CliError::local("the identity provider has no device flow: log in without --device")
    })?;
    // Always send a PKCE challenge, because Keycloak requires one even in the device flow. Other
    // providers must ignore unknown parameters (RFC 8628, 3.1).
    let verifier = pkce::random()?;
    let challenge = pkce::challenge(&verifier);
    let fields = [
        ("scope", provider.scope.as_str()),
        ("code_challenge", &challenge),
        ("code_challenge_method", "S256"),
    ];
    let authorization: DeviceAuthorization = read(&provider.post(endpoint, &fields).await?)??;
    let grant = [
        ("grant_type", GRANT),
        ("device_code", &authorization.device_code),
        ("code_verifier", &verifier),
    ];
    let url =
        authorization.verification_uri_complete.as_ref().unwrap_or(&authorization.verification_uri);
    notice(format!(
        "Log in with a browser on any device:\n\n  {}\n\nThe code is {}",
        printable::line(url),
        printable::line(&authorization.user_code)
    ));

    let mut left = Duration::from_secs(authorization.expires_in).min(MAX_LOGIN_WAIT);
    let mut interval =
        authorization.interval.map_or(POLL_INTERVAL, |seconds| Duration::from_secs(seconds.max(1)));
    let mut failures = 0;
    while let Some(rest) = left.checked_sub(interval) {
        left = rest;
        sleep(interval).await;
        match provider.redeem(&grant).await {
            Ok(Ok(token)) => return Ok(token),
            Ok(Err(error)) => {
                failures = 0;
                match error.error.as_str() {
                    "authorization_pending" => {}
                    "slow_down" => interval += POLL_INTERVAL,
                    "expired_token" => break,
                    _ => return Err(error.into()),
                }
            }
            // Retry only connection failures.
            Err(CliError::Client(_)) if failures + 1 < FAILURES_MAX => {
                failures += 1;
                interval *= 2;
            }
            Err(failure) => return Err(failure),
        }
    }
    Err(CliError::local("the code expired before the login was completed"))
}
