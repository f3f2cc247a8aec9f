//! Renews the provider's token, and warns before its credential expires.

use std::sync::Arc;
use std::time::Duration;

use wire::{AuthMethod, Caller, RenewToken, Time};

use crate::metrics::CREDENTIAL_EXPIRY;
use crate::provider::Provider;

const CHECK_INTERVAL_MAX: Duration = Duration::from_hours(1);
const CHECK_INTERVAL_MIN: Duration = Duration::from_secs(1);
/// The delay after a check that failed, for example because the cluster has no leader.
const RETRY_DELAY: Duration = Duration::from_secs(10);
const WARNING_PERIOD: Duration = Duration::from_hours(14 * 24);

/// Watches the credential for as long as the provider runs.
pub(crate) async fn watch(provider: Arc<Provider>) {
    let mut watcher = CredentialWatcher { provider, unrenewable: None, last_warning: None };
    loop {
        // `Status` reports a credential that is rejected, so an error needs no further report.
        let delay = watcher.check().await.unwrap_or(RETRY_DELAY);
        tokio::time::sleep(delay).await;
    }
}

struct CredentialWatcher {
    provider: Arc<Provider>,
    /// The id of a token whose renewal the cluster has rejected.
    unrenewable: Option<String>,
    /// The expiry that the last warning named, and the number of days that were left.
    last_warning: Option<(Time, u64)>,
}

impl CredentialWatcher {
    /// Returns the delay until the next check.
    async fn check(&mut self) -> Result<Duration, client::Error> {
        let client = self.provider.client("", self.provider.deadline(None));
        let Caller { principal, method, expires_at, .. } = client.whoami().await?;
        // The client replaces a machine's session by itself, and a JWT's issuer replaces its file.
        let is_replaced = method == AuthMethod::Machine || method == AuthMethod::Jwt;
        let Some(mut expires_at) = expires_at.filter(|_| !is_replaced) else {
            CREDENTIAL_EXPIRY.set(0_u64);
            return Ok(CHECK_INTERVAL_MAX);
        };

        let token = principal.strip_prefix("token:");
        let mut is_renewed = false;
        if let Some(id) = token.filter(|id| self.unrenewable.as_deref() != Some(id)) {
            match client.renew_token(id, &RenewToken::default()).await {
                Ok(renewed) => {
                    // A token cannot outlast its parent, so a renewal may change nothing.
                    is_renewed = renewed.expires_at > Some(expires_at);
                    expires_at = renewed.expires_at.unwrap_or(expires_at);
                }
                Err(client::Error::Problem(problem))
                    if matches!(problem.status, 403 | 404 | 409) =>
                {
                    self.unrenewable = Some(id.to_owned());
                }
                Err(error) => return Err(error),
            }
        }
        CREDENTIAL_EXPIRY.set(expires_at.0 / 1_000);
        let left = Duration::from_millis(expires_at.0.saturating_sub(Time::now().0));
        if !is_renewed && left < WARNING_PERIOD {
            self.warn_daily(expires_at, left);
        }
        Ok((left / 3).clamp(CHECK_INTERVAL_MIN, CHECK_INTERVAL_MAX))
    }

    fn warn_daily(&mut self, expires_at: Time, left: Duration) {
        let warning = (expires_at, left.as_secs() / 86_400);
        if self.last_warning.replace(warning) != Some(warning) {
            self.provider.log(format!(
                "warning: the credential expires at {expires_at}, and Kubernetes then cannot write \
                 Secrets: replace it, preferably with a token that was created with `--renewable`"
            ));
        }
    }
}
