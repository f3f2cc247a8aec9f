//! Renews the credential of a node's seal, and warns if it will end.
//!
//! This is a task of its own, so that neither a slow check nor a start that waits for the seal can
//! delay a renewal.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use cluster_service::{WarningKind, Warnings};
use hsm::{Finding, ProbeVerdict};
use outbound::{CredentialLimit, SealConfig, SealCredential, SealError};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};
use wire::{Span, Time};

use super::{CHECK_INTERVAL, FileWatch};
use crate::config::{Config, Token};
use crate::metrics::SEAL_CREDENTIAL_EXPIRY;

const DELAY_MIN: Duration = Duration::from_millis(500);
const REQUEST_TIMEOUT_MIN: Duration = Duration::from_secs(1);
const REQUEST_TIMEOUT_MAX: Duration = Duration::from_secs(15);
/// Vault rounds lifetimes down to seconds.
const EXPIRY_MARGIN: Duration = Duration::from_secs(2);

/// The signals between the renewal task and the seal's monitor.
#[derive(Default)]
pub(crate) struct CredentialRenewal {
    /// Makes the task renew now.
    pub(super) requested: Notify,
    /// Notified when the credential has ended, works again or was replaced, so that the seal is checked at once.
    pub(super) validity_changed: Notify,
}

impl CredentialRenewal {
    /// Renews at once, and then until the process exits. Does nothing if the node is not sealed.
    pub(crate) fn start(config: &Config, warnings: &Warnings) -> Arc<Self> {
        let renewal = Arc::new(Self::default());
        if let Token::Sealed { seal, .. } = &config.hsm.token {
            let task =
                Arc::clone(&renewal).run(config.file.clone(), seal.clone(), warnings.clone());
            tokio::spawn(task);
        }
        renewal
    }

    async fn run(
        self: Arc<Self>,
        config_file: PathBuf,
        mut seal: Box<SealConfig>,
        warnings: Warnings,
    ) {
        let mut lease_end: Option<Instant> = None;
        let mut first_failure = None;
        let mut had_ended = false;
        let mut last_used = FileWatch::new(seal.credential_file());
        loop {
            // A mistake in the file must not stop the renewals.
            let token = Config::read(&config_file).map(|config| config.hsm.token).ok();
            if let Some(Token::Sealed { seal: configured, .. }) = token {
                seal = configured;
            }
            let mut config = FileWatch::new([&*config_file]);
            let mut credential_file = FileWatch::new(seal.credential_file());
            // The file can also change between two retries, which come sooner than a watch polls.
            if std::mem::replace(&mut last_used, credential_file.clone())
                .has_other_content(&credential_file)
            {
                (lease_end, first_failure) = (None, None);
                self.validity_changed.notify_one();
            }

            let started = Instant::now();
            let limit = request_timeout(lease_end.and_then(time_until));
            let result = seal.renew_credential(limit).await;
            report(&result, &warnings);
            let credential = result.ok();
            let ends_at = credential.and_then(|credential| credential.ends_at);
            let ends_in = ends_at.and_then(|end| end.0.checked_sub(Time::now().0));
            if let Some(SealCredential { limit, lease, .. }) = credential {
                // A standby or a proxy may refuse a token for a moment, so that is retried too.
                let is_denied = limit == CredentialLimit::RenewalDenied;
                let lease = lease.or(ends_in.filter(|_| is_denied).map(Duration::from_millis));
                first_failure =
                    (limit == CredentialLimit::Rejected).then(|| first_failure.unwrap_or(started));
                lease_end = lease.and_then(|lease| started.checked_add(lease)).or(lease_end);
                let has_ended =
                    limit == CredentialLimit::Rejected || (ends_at.is_some() && ends_in.is_none());
                if std::mem::replace(&mut had_ended, has_ended) != has_ended {
                    self.validity_changed.notify_one();
                }
            } else {
                first_failure.get_or_insert(started);
            }

            let state = RenewalState {
                lease_left: lease_end.and_then(time_until),
                ends_in: ends_in.map(Duration::from_millis),
                failing_for: first_failure.as_ref().map(Instant::elapsed),
            };
            tokio::select! {
                () = sleep(next_delay(state, CHECK_INTERVAL.duration())) => {}
                () = self.requested.notified() => {}
                // A new token may have a much shorter lease.
                () = config.changed() => (lease_end, first_failure) = (None, None),
                () = credential_file.changed() => {}
            }
        }
    }
}

/// What decides the time of the next renewal.
#[derive(Clone, Copy, Debug)]
struct RenewalState {
    /// The rest of the last lease that the service granted.
    lease_left: Option<Duration>,
    /// The time until the credential ends despite renewals.
    ends_in: Option<Duration>,
    /// The time since the first of the current series of failures.
    failing_for: Option<Duration>,
}

/// Waits for a third of the remaining lease, which leaves time for several more attempts. Without a
/// lease, each failure doubles the delay.
fn next_delay(state: RenewalState, interval: Duration) -> Duration {
    let renewal = state.lease_left.map(|left| left / 3).or(state.failing_for);
    let end = state.ends_in.map(|left| left + EXPIRY_MARGIN);
    [renewal, end].into_iter().flatten().fold(interval, Duration::min).max(DELAY_MIN)
}

/// A request that hangs must not use up the lease.
fn request_timeout(lease_left: Option<Duration>) -> Duration {
    let share = lease_left.map_or(REQUEST_TIMEOUT_MAX, |left| left / 3);
    share.clamp(REQUEST_TIMEOUT_MIN, REQUEST_TIMEOUT_MAX)
}

fn time_until(instant: Instant) -> Option<Duration> {
    instant.checked_duration_since(Instant::now())
}

fn report(result: &Result<SealCredential, SealError>, warnings: &Warnings) {
    let warning = match result {
        Ok(credential) if credential.limit.needs_attention() => Err(credential.to_string()),
        Ok(_) => Ok(()),
        Err(error) => Err(error.to_string()),
    };
    warnings.report(WarningKind::SealCredential, warning);
    match result.as_ref().ok().and_then(|credential| credential.ends_at) {
        Some(end) => SEAL_CREDENTIAL_EXPIRY.of(&[]).set(end.0 / 1000),
        None => SEAL_CREDENTIAL_EXPIRY.remove(&[]),
    }
}

/// Renews the credential once, and describes it for `hsm probe`.
pub(crate) async fn probe_credential(seal: &SealConfig) -> Finding {
    let (verdict, found) = match seal.renew_credential(REQUEST_TIMEOUT_MAX).await {
        Ok(credential) => {
            let verdict = if credential.limit.needs_attention() {
                ProbeVerdict::Weak
            } else if matches!(credential.limit, CredentialLimit::None | CredentialLimit::Renewed) {
                ProbeVerdict::Good
            } else {
                ProbeVerdict::Untested
            };
            let lease = credential.lease.map(|lease| Span(lease.as_secs().saturating_mul(1000)));
            let lease = lease.map_or_default(|lease| format!("; each renewal lasts {lease}"));
            (verdict, format!("{credential}{lease}"))
        }
        Err(error) => (ProbeVerdict::Weak, error.to_string()),
    };
    Finding { verdict, what: "seal credential", found }
}

#[cfg(test)]
mod tests {
    use super::*;

    const INTERVAL: Duration = Duration::from_mins(5);
    const MONTH: f64 = 30.0 * 86_400.0;

    #[test]
    fn the_next_renewal_follows_the_lease_the_end_and_the_failures() {
        for (lease_left, ends_in, failing_for, expected) in [
            (None, None, None, 300.0),
            (Some(MONTH), None, None, 300.0),
            (Some(900.0), None, None, 300.0),
            (Some(24.0), None, None, 8.0),
            (Some(1.0), None, None, 0.5),
            (Some(24.0), Some(MONTH), None, 8.0),
            (None, Some(MONTH), None, 300.0),
            (None, Some(40.0), None, 42.0),
            (Some(MONTH), None, Some(1.0), 300.0),
            (Some(6.0), None, Some(100.0), 2.0),
            (None, None, Some(0.0), 0.5),
            (None, None, Some(16.0), 16.0),
            (None, None, Some(MONTH), 300.0),
        ] {
            let state = RenewalState {
                lease_left: lease_left.map(Duration::from_secs_f64),
                ends_in: ends_in.map(Duration::from_secs_f64),
                failing_for: failing_for.map(Duration::from_secs_f64),
            };
            assert_eq!(next_delay(state, INTERVAL), Duration::from_secs_f64(expected), "{state:?}");
        }
    }

    #[test]
    fn a_renewal_that_hangs_is_repeated_within_the_lease() {
        for seconds in [10, 25, 60, 900, 86_400] {
            let mut left = Duration::from_secs(seconds);
            let wait = |left| {
                let state =
                    RenewalState { lease_left: Some(left), ends_in: None, failing_for: None };
                next_delay(state, INTERVAL)
            };
            left -= wait(left);
            // Both the lookup and the renewal hang.
            left -= 2 * request_timeout(Some(left));
            assert!(wait(left) < left, "{seconds}");
        }
    }
}
