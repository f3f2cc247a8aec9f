//! Checks that a running sealed node could start again, and keeps its PIN under the newest version of
//! the configured key.
//!
//! Each check reads the configuration file again, because a restart would use that file.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use cluster_service::{WarningKind, Warnings};
use hsm::OpenError;
use thiserror::Error;
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout};

use super::sealed_pin::{Pin, SealedPinError, SealedToken};
use super::{CHECK_INTERVAL, CredentialRenewal};
use crate::config::{Config, ConfigError, Token};
use crate::metrics::SEAL_HEALTHY;

const RESEAL_INTERVAL: Duration = Duration::from_hours(24);
/// `drain` asks every second, and reuses a result for this long.
const DRAIN_RESULT_AGE_MAX: Duration = Duration::from_secs(3);
/// `drain` takes a server that responds slowly for a dead one, so a longer check continues in the
/// background.
const DRAIN_WAIT_MAX: Duration = Duration::from_secs(2);

#[derive(Debug, Error)]
pub(crate) enum SealCheckError {
    #[error(transparent)]
    Config(#[from] ConfigError),
    #[error("the configuration file must keep [hsm.seal], because no other PIN opens the token")]
    NotConfigured,
    #[error("node.name must stay {0}, because the sealed PIN is bound to it")]
    Renamed(String),
    #[error("hsm.seal.endpoint must not be this node, which could then never start again")]
    OwnEndpoint,
    #[error("the server reads {}, which names another key or service: change that file", .0.display())]
    OtherKey(PathBuf),
    #[error("`hsm.path` has another token than the one that the node uses")]
    OtherToken,
    #[error("the node cannot open the token in `hsm.path`: {0}")]
    Token(OpenError),
    #[error(transparent)]
    Pin(#[from] SealedPinError),
    #[error(transparent)]
    Task(#[from] tokio::task::JoinError),
}

impl SealCheckError {
    /// Tells the operator why `drain` waits, and what to repair.
    fn drain_message(&self) -> String {
        if matches!(self, Self::OtherToken | Self::Token(_)) {
            format!(
                "the node could not start again: {self}. Put its token file back, or pass --force"
            )
        } else {
            format!(
                "the node could not start again, because its seal fails: {self}. Repair or change \
                 [hsm.seal], or pass --force"
            )
        }
    }
}

pub(crate) struct SealMonitor {
    config_file: PathBuf,
    node: String,
    kind: &'static str,
    /// The lock lets only one check write the sealed copy at a time.
    pin: Mutex<Pin>,
    last_drain_check: Arc<Mutex<Option<DrainCheck>>>,
    renewal: Arc<CredentialRenewal>,
    /// Whether the last reseal failed.
    is_failing: AtomicBool,
    warnings: Warnings,
}

struct DrainCheck {
    ended_at: Instant,
    failure: Option<String>,
}

impl SealMonitor {
    /// Reseals at once, and then checks regularly until the process exits.
    pub(crate) fn start(
        config: &Config,
        pin: Pin,
        renewal: Arc<CredentialRenewal>,
        warnings: Warnings,
    ) -> Arc<Self> {
        let monitor = Arc::new(Self {
            config_file: config.file.clone(),
            node: config.name.clone(),
            kind: config.hsm.token.seal_kind().unwrap_or_default(),
            pin: Mutex::new(pin),
            last_drain_check: Arc::default(),
            renewal,
            is_failing: AtomicBool::new(false),
            warnings,
        });
        tokio::spawn(Arc::clone(&monitor).run());
        monitor
    }

    async fn run(self: Arc<Self>) {
        let mut next_reseal = Instant::now();
        loop {
            if next_reseal <= Instant::now() {
                next_reseal = Instant::now() + RESEAL_INTERVAL;
                drop(self.reseal().await);
            } else {
                drop(self.ensure_restartable().await);
            }
            let changed = self.renewal.validity_changed.notified();
            drop(timeout(CHECK_INTERVAL.duration(), changed).await);
        }
    }

    /// Reseals for a command, which may have read its [`qualified_key`] from another file than the
    /// server's.
    pub(crate) async fn reseal_to(&self, key: Option<&str>) -> Result<String, SealCheckError> {
        let is_other = |config: Config| qualified_key(&config.hsm.token).as_deref() != key;
        if Config::read(&self.config_file).is_ok_and(is_other) {
            return Err(SealCheckError::OtherKey(self.config_file.clone()));
        }
        self.reseal().await
    }

    /// Returns the key and version that now protect the PIN. A failure raises the alert.
    async fn reseal(&self) -> Result<String, SealCheckError> {
        let pin = self.pin.lock().await;
        let resealed = async {
            let config = Config::read(&self.config_file)?;
            Ok(own_token(&config, &self.node, &pin).await?.reseal(&pin).await?)
        };
        let result: Result<_, SealCheckError> = Box::pin(resealed).await;
        self.is_failing.store(result.is_err(), Ordering::Relaxed);
        SEAL_HEALTHY.of(&[self.kind]).set(result.is_ok());
        let warning = result.as_ref().map(drop).map_err(|error| {
            format!("the node cannot reseal its PIN, and may not be able to start again: {error}")
        });
        self.warnings.report(WarningKind::Seal, warning);
        if let Ok(key) = &result {
            tracing::info!(key, "resealed the PIN");
            // The service may have just come back, while the renewal waits after its failures.
            self.renewal.requested.notify_one();
        }
        result
    }

    /// Returns why the node must not be stopped yet, if there is a reason.
    pub(crate) async fn drain_blocker(self: Arc<Self>) -> Option<String> {
        let pending = || Some("checking that the node could unseal its PIN again".to_owned());
        let Ok(mut last) = Arc::clone(&self.last_drain_check).try_lock_owned() else {
            return pending();
        };
        if let Some(check) = &*last
            && check.ended_at.elapsed() < DRAIN_RESULT_AGE_MAX
            && check.failure.is_some() == self.is_failing.load(Ordering::Relaxed)
        {
            return check.failure.clone();
        }
        let check = tokio::spawn(async move {
            let failure = self.ensure_restartable().await.err().map(|error| error.drain_message());
            *last = Some(DrainCheck { ended_at: Instant::now(), failure: failure.clone() });
            failure
        });
        timeout(DRAIN_WAIT_MAX, check).await.ok().and_then(Result::ok).unwrap_or_else(pending)
    }

    /// Discards the result of a granted drain, so that the next one checks again. Returns the warning
    /// about the seal's credential, which may end while the node is stopped.
    pub(crate) fn finish_drain(&self) -> Option<String> {
        if let Ok(mut last) = self.last_drain_check.try_lock() {
            *last = None;
        }
        self.warnings.get(WarningKind::SealCredential)
    }

    async fn ensure_restartable(&self) -> Result<(), SealCheckError> {
        let verified = async {
            let pin = self.pin.lock().await;
            let config = Config::read(&self.config_file)?;
            Ok::<_, SealCheckError>(own_token(&config, &self.node, &pin).await?.verify(&pin).await?)
        };
        if self.is_failing.load(Ordering::Relaxed) || Box::pin(verified).await.is_err() {
            // This repairs a lost sealed PIN, and follows a change of the service or the key.
            self.reseal().await?;
        }
        Ok(())
    }
}

/// Names the outside key together with its service, or returns `None` if `token` is not sealed.
pub(crate) fn qualified_key(token: &Token) -> Option<String> {
    let Token::Sealed { seal, .. } = token else { return None };
    Some(format!("{} {}", seal.location(), token.seal_key()?))
}

/// Returns the configured token if `pin` opens it. Another token's sealed PIN must never be replaced.
async fn own_token<'a>(
    config: &'a Config,
    node: &str,
    pin: &Pin,
) -> Result<SealedToken<'a>, SealCheckError> {
    if config.name != node {
        return Err(SealCheckError::Renamed(node.into()));
    }
    if config.is_own_seal() {
        return Err(SealCheckError::OwnEndpoint);
    }
    let token = SealedToken::configured(config).ok_or(SealCheckError::NotConfigured)?;
    let path = token.path.to_owned();
    let text = pin.text();
    let checked = tokio::task::spawn_blocking(move || super::pin::check(&path, &text)).await?;
    match checked {
        Ok(_) => Ok(token),
        // The message of this error advises correcting a PIN file, which a sealed node does not have.
        Err(OpenError::WrongPin) => Err(SealCheckError::OtherToken),
        Err(error) => Err(SealCheckError::Token(error)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn drain_advises_repairing_the_seal_only_if_the_seal_fails() {
        let missing = OpenError::Unusable { reason: "no such file".into() };
        for error in [SealCheckError::OtherToken, SealCheckError::Token(missing)] {
            let message = error.drain_message();
            assert!(message.contains("Put its token file back"), "{message}");
            assert!(!message.contains("seal") && !message.contains("PIN"), "{message}");
        }
        let message = SealCheckError::Pin(SealedPinError::Mismatch).drain_message();
        assert!(message.contains("its seal fails"), "{message}");
    }
}
