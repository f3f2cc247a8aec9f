//! Opens the HSM slot specified in the configuration.

mod pin;
mod pin_file;

use hsm::{HsmError, NodeKeys, OpenError, Pkcs11Config, RejectedPinPolicy, Slot, TokenConfig};
use thiserror::Error;
use tokio::task::JoinError;
use wire::HsmKind;

use crate::config::{Config, Token};
use pin::TokenPin;
pub(crate) use pin_file::PinFileWatch;

#[derive(Debug, Error)]
pub(crate) enum SlotError {
    #[error("the slot: {0}")]
    Open(#[from] OpenError),
    #[error("the slot: {0}")]
    Keys(#[from] HsmError),
    #[error("the slot: {0}")]
    Task(#[from] JoinError),
}

impl SlotError {
    /// Returns whether the error requires a different PIN or operator intervention.
    pub(crate) fn is_about_pin(&self) -> bool {
        matches!(self, Self::Open(error) if error.is_pin_error())
    }

    pub(crate) fn is_about_pin_file(&self) -> bool {
        matches!(self, Self::Open(OpenError::PinFile { .. }))
    }
}

/// Opens the HSM slot with a single login attempt, and loads the node's keys, generating them if
/// missing.
pub(crate) async fn open(config: &Config) -> Result<(Slot, NodeKeys), SlotError> {
    open_with(config, RejectedPinPolicy::NeverRetry).await
}

pub(crate) async fn open_with(
    config: &Config,
    pin_policy: RejectedPinPolicy,
) -> Result<(Slot, NodeKeys), SlotError> {
    let slot = log_in(config, pin_policy).await?;
    match slot.node_keys(&config.name).await {
        Ok(keys) => Ok((slot, keys)),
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
) -> Result<Slot, SlotError> {
    let (token, remark) = token(config, pin_policy)?;
    let options = hsm::PoolOptions {
        workers: config.hsm.workers,
        deadline: config.hsm.deadline,
        ..hsm::PoolOptions::default()
    };
    let opened = tokio::task::spawn_blocking(move || Slot::open(token, options)).await??;
    Ok(match remark {
        Some(remark) => opened.with_remark(remark),
        None => opened,
    })
}

pub(crate) fn kind(config: &Config) -> HsmKind {
    match config.hsm.token {
        Token::Embedded { .. } => HsmKind::Embedded,
        Token::Pkcs11 { .. } => HsmKind::Pkcs11,
    }
}

/// Returns the settings for opening the configured HSM token, and an optional warning to show in
/// `strongroom status`.
pub(crate) fn token(
    config: &Config,
    pin_policy: RejectedPinPolicy,
) -> Result<(TokenConfig, Option<&'static str>), OpenError> {
    Ok(match config.hsm.token.clone() {
        Token::Embedded { path, pin_file, own_pin_file } => {
            if config.is_arbiter() && !path.exists() {
                pin::generate(&pin_file)?;
            }
            let TokenPin { pin, is_generated: own } =
                pin::resolve(&path, &pin_file, own_pin_file.as_deref())?;
            let remark = own.then_some("ITS PIN IS IN THE SAME VOLUME");
            (TokenConfig::Embedded { path, pin }, remark)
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
            (TokenConfig::Pkcs11(token), None)
        }
    })
}
