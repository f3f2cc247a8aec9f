//! Opens the HSM slot specified in the configuration.

mod credential_renewal;
mod file_monitor;
mod file_watch;
mod pin;
mod seal_monitor;
mod sealed_pin;

use hsm::{HsmError, NodeKeys, OpenError, Pkcs11Config, RejectedPinPolicy, Slot, TokenConfig};
use model_types::LongWait;
use thiserror::Error;
use tokio::task::JoinError;
use wire::HsmKind;

use crate::config::{Config, Token};
pub(crate) use credential_renewal::{CredentialRenewal, probe_credential};
pub(crate) use file_monitor::{AcceptedLogin, FileMonitor, login_digest};
pub(crate) use file_watch::FileWatch;
use pin::TokenPin;
pub(crate) use seal_monitor::{SealMonitor, qualified_key};
pub(crate) use sealed_pin::SealedPinError;
use sealed_pin::{Pin, SealedToken};

/// How often a running node checks that it could start again.
const CHECK_INTERVAL: LongWait = LongWait::from_secs(300);

#[derive(Debug, Error)]
pub(crate) enum SlotError {
    #[error("the slot: {0}")]
    Open(#[from] OpenError),
    #[error("the slot: {0}")]
    Keys(#[from] HsmError),
    #[error("the slot: {0}")]
    Task(#[from] JoinError),
    #[error("the seal: {0}")]
    Seal(#[from] SealedPinError),
}

pub(crate) struct OpenSlot {
    pub(crate) slot: Slot,
    pub(crate) keys: NodeKeys,
    /// A sealed node keeps its PIN, so that it can reseal it.
    pub(crate) sealed_pin: Option<Pin>,
}

/// What opens the configured token.
struct TokenAccess {
    token: TokenConfig,
    /// Shown in `strongroom status`.
    remark: Option<&'static str>,
    sealed_pin: Option<Pin>,
}

impl SlotError {
    /// Returns whether the error requires a different PIN or operator intervention.
    pub(crate) fn is_about_pin(&self) -> bool {
        matches!(self, Self::Open(error) if error.is_pin_error())
    }

    /// Returns whether a later call to the seal's service may succeed.
    pub(crate) fn is_about_seal_service(&self) -> bool {
        matches!(self, Self::Seal(SealedPinError::Service(_) | SealedPinError::Mismatch))
    }

    pub(crate) fn is_about_pin_file(&self) -> bool {
        matches!(self, Self::Open(OpenError::PinFile { .. }))
    }
}

/// Opens the HSM slot with a single login attempt, and loads the node's keys, generating them if
/// missing.
pub(crate) async fn open(config: &Config) -> Result<(Slot, NodeKeys), SlotError> {
    let OpenSlot { slot, keys, .. } = open_with(config, RejectedPinPolicy::NeverRetry).await?;
    Ok((slot, keys))
}

pub(crate) async fn open_with(
    config: &Config,
    pin_policy: RejectedPinPolicy,
) -> Result<OpenSlot, SlotError> {
    let (slot, sealed_pin) = log_in(config, pin_policy).await?;
    match slot.node_keys(&config.name).await {
        Ok(keys) => Ok(OpenSlot { slot, keys, sealed_pin }),
        Err(error) => {
            slot.close().await;
            Err(error.into())
        }
    }
}

/// Runs `work` with the HSM slot open, and always closes it: exiting while a thread is inside a
/// PKCS#11 module can crash the process.
pub(crate) async fn with<T, E: From<SlotError>>(
    config: &Config,
    work: impl AsyncFnOnce(&Slot, &NodeKeys) -> Result<T, E>,
) -> Result<(NodeKeys, T), E> {
    let (slot, keys) = open(config).await?;
    let result = work(&slot, &keys).await;
    slot.close().await;
    Ok((keys, result?))
}

/// Opens the HSM slot with a single login attempt, without creating any keys.
pub(crate) async fn log_in(
    config: &Config,
    pin_policy: RejectedPinPolicy,
) -> Result<(Slot, Option<Pin>), SlotError> {
    let TokenAccess { token, remark, sealed_pin } = access(config, pin_policy).await?;
    let options = hsm::PoolOptions {
        workers: config.hsm.workers,
        deadline: config.hsm.deadline,
        ..hsm::PoolOptions::default()
    };
    let opened = tokio::task::spawn_blocking(move || Slot::open(token, options)).await?;
    let opened = match (opened, SealedToken::configured(config)) {
        (Err(OpenError::WrongPin), Some(sealed)) => return Err(sealed.wrong_pin_error().into()),
        (opened, _) => opened?,
    };
    Ok((remark.into_iter().fold(opened, Slot::with_remark), sealed_pin))
}

pub(crate) fn kind(config: &Config) -> HsmKind {
    match config.hsm.token {
        Token::Embedded { .. } | Token::Sealed { .. } => HsmKind::Embedded,
        Token::Pkcs11 { .. } => HsmKind::Pkcs11,
    }
}

/// Returns the settings for probing the configured token. A missing sealed token is not created.
pub(crate) async fn token_to_probe(config: &Config) -> Result<TokenConfig, SlotError> {
    Ok(match SealedToken::configured(config) {
        Some(token) => {
            let pin = Box::pin(token.probe()).await?.text();
            TokenConfig::Embedded { path: token.path.into(), pin }
        }
        None => access(config, RejectedPinPolicy::NeverRetry).await?.token,
    })
}

async fn access(config: &Config, pin_policy: RejectedPinPolicy) -> Result<TokenAccess, SlotError> {
    Ok(match config.hsm.token.clone() {
        Token::Embedded { path, pin_file, own_pin_file } => {
            if config.is_arbiter() && !path.exists() {
                pin::generate(&pin_file)?;
            }
            let TokenPin { pin, is_generated: own } =
                pin::resolve(&path, &pin_file, own_pin_file.as_deref())?;
            let remark = own.then_some("ITS PIN IS IN THE SAME VOLUME");
            TokenAccess { token: TokenConfig::Embedded { path, pin }, remark, sealed_pin: None }
        }
        Token::Sealed { path, seal } => {
            let sealed = SealedToken::new(&path, &seal, &config.name);
            let pin = Box::pin(sealed.unseal_or_create()).await?;
            TokenAccess {
                token: TokenConfig::Embedded { path, pin: pin.text() },
                remark: Some(cluster_service::SEALED_PIN_REMARK),
                sealed_pin: Some(pin),
            }
        }
        Token::Pkcs11 { module, token_label, serial, pin, accept } => {
            let pin_history_dir = config.data_dir.clone();
            let token = Pkcs11Config {
                module,
                token_label,
                serial,
                pin,
                pin_history_dir,
                rejected_pin_policy: pin_policy,
                accept,
            };
            TokenAccess { token: TokenConfig::Pkcs11(token), remark: None, sealed_pin: None }
        }
    })
}
