//! The PIN of a sealed embedded token. It is random, and is stored beside the token, encrypted by a
//! key in an outside service (ADR 64).

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use crypto::{LockedMemory, SecretBytes};
use outbound::{SealConfig, SealError, SealedSecret};
use secrecy::SecretString;
use thiserror::Error;

use crate::config::{Config, Token};
use crate::logging::print_stderr;
use crate::secret_file;

const PIN_BYTES: usize = 32;

#[derive(Debug, Error)]
pub(crate) enum SealedPinError {
    #[error(transparent)]
    Service(Box<SealError>),
    #[error("the service decrypted the sealed PIN to another value")]
    Mismatch,
    #[error(
        "the token exists, but its sealed PIN {} does not. An existing token cannot be sealed: \
         restore that file or the earlier [hsm] section, or else replace the node", .0.display()
    )]
    Missing(PathBuf),
    #[error(
        "the sealed PIN {0} belongs to another token. If you have put an earlier token back, \
         replace that file with the token's own, which a start without the token has renamed to \
         {0}.old-*"
    )]
    OtherToken(String),
    #[error("{}: {source}", path.display())]
    File { path: PathBuf, source: io::Error },
    #[error("cannot generate a PIN: {0}")]
    Random(String),
    #[error(transparent)]
    Token(#[from] hsm::OpenError),
}

impl From<SealError> for SealedPinError {
    fn from(error: SealError) -> Self {
        Self::Service(error.into())
    }
}

/// A decrypted PIN in hexadecimal.
pub(crate) struct Pin(SecretBytes);

impl Pin {
    fn new(text: &[u8]) -> Self {
        let secret = SecretBytes::from_zeroizing(text.to_vec().into());
        Self(match LockedMemory::new(1) {
            Ok(pool) => secret.lock_in(&pool).unwrap_or_else(|unlocked| unlocked),
            Err(error) => {
                tracing::warn!(%error, "cannot lock the PIN in memory, so it may be swapped out");
                secret
            }
        })
    }

    fn generate() -> Result<Self, SealedPinError> {
        let random = SecretBytes::random(PIN_BYTES)
            .map_err(|error| SealedPinError::Random(error.to_string()))?;
        let mut text = zeroize::Zeroizing::new([0; 2 * PIN_BYTES]);
        let encoded = random.expose(|bytes| hex::encode_to_slice(bytes, &mut *text));
        encoded.expect("the buffer has two digits for each byte");
        Ok(Self::new(&*text))
    }

    pub(crate) fn text(&self) -> SecretString {
        self.0.expose(|text| String::from_utf8_lossy(text).as_ref().into())
    }
}

/// A node's embedded token and its seal, as one version of the configuration names them.
pub(crate) struct SealedToken<'a> {
    pub(crate) path: &'a Path,
    seal: &'a SealConfig,
    node: &'a str,
}

impl<'a> SealedToken<'a> {
    /// Returns `None` if the node is not sealed.
    pub(crate) fn configured(config: &'a Config) -> Option<Self> {
        let Token::Sealed { path, seal } = &config.hsm.token else { return None };
        Some(Self::new(path, seal, &config.name))
    }

    pub(super) fn new(path: &'a Path, seal: &'a SealConfig, node: &'a str) -> Self {
        Self { path, seal, node }
    }

    /// Returns the token's PIN, and first creates the token if there is none.
    pub(super) async fn unseal_or_create(&self) -> Result<Pin, SealedPinError> {
        if !self.exists()? {
            let pin = Pin::generate()?;
            if self.create(&pin, &self.encrypt(&pin).await?)? {
                return Ok(pin);
            }
        }
        self.unseal().await
    }

    /// Makes the calls of a start and of a reseal, and stores nothing. Without a token, the returned
    /// PIN is not the one that the node will use.
    pub(super) async fn probe(&self) -> Result<Pin, SealedPinError> {
        let exists = self.exists()?;
        let pin = if exists { self.unseal().await? } else { Pin::generate()? };
        if let Err(error) = self.encrypt(&pin).await {
            if !exists {
                return Err(error);
            }
            print_stderr(format_args!("warning: the node can start, but cannot reseal: {error}"));
        }
        Ok(pin)
    }

    /// Explains why the token has rejected the PIN that was unsealed for it.
    pub(super) fn wrong_pin_error(&self) -> SealedPinError {
        SealedPinError::OtherToken(self.file().display().to_string())
    }

    /// Fails unless the stored copy decrypts to `pin`.
    pub(crate) async fn verify(&self, pin: &Pin) -> Result<(), SealedPinError> {
        self.compare(&self.read()?, pin).await
    }

    /// Replaces the stored copy, and returns the key and version that now protect it.
    pub(crate) async fn reseal(&self, pin: &Pin) -> Result<String, SealedPinError> {
        let sealed = self.encrypt(pin).await?;
        self.write(&sealed).map_err(|source| self.file_error(source))?;
        Ok(sealed.key)
    }

    async fn unseal(&self) -> Result<Pin, SealedPinError> {
        Ok(Pin::new(&self.seal.decrypt(self.node, &self.read()?).await?))
    }

    /// Also decrypts the result, because a node may have only the permission to encrypt.
    async fn encrypt(&self, pin: &Pin) -> Result<SealedSecret, SealedPinError> {
        let text = pin.0.expose(|text| zeroize::Zeroizing::new(text.to_vec()));
        let sealed = self.seal.encrypt(self.node, &text).await?;
        self.compare(&sealed, pin).await?;
        Ok(sealed)
    }

    async fn compare(&self, sealed: &SealedSecret, pin: &Pin) -> Result<(), SealedPinError> {
        let decrypted = self.seal.decrypt(self.node, sealed).await?;
        let is_same = pin.0.expose(crypto::sha256) == crypto::sha256(&decrypted);
        if is_same { Ok(()) } else { Err(SealedPinError::Mismatch) }
    }

    /// Stores the sealed PIN and then the token. Returns `false` if another process was first.
    fn create(&self, pin: &Pin, sealed: &SealedSecret) -> Result<bool, SealedPinError> {
        let path = self.file().with_added_extension("lock");
        let lock = secret_file::write(&path, b"")
            .and_then(|()| File::options().write(true).open(&path))
            .and_then(|lock| lock.lock().map(|()| lock));
        let _lock = lock.map_err(|source| self.file_error(source))?;
        if self.exists()? {
            return Ok(false);
        }
        let written = self.set_aside().and_then(|()| self.write(sealed));
        written.map_err(|source| self.file_error(source))?;
        hsm::create_token(self.path.into(), &pin.text())?;
        Ok(true)
    }

    /// Renames the sealed PIN of a missing token, because an operator may put that token back.
    fn set_aside(&self) -> io::Result<()> {
        let file = self.file();
        match fs::read(&file) {
            Ok(bytes) => {
                let suffix = format!("old-{}", hex::encode(&crypto::sha256(&bytes)[..4]));
                let kept = file.with_added_extension(suffix);
                tracing::warn!(kept = %kept.display(), "a sealed PIN has no token, and was moved aside");
                fs::rename(&file, kept)
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// A token that cannot be examined must not count as missing.
    fn exists(&self) -> Result<bool, SealedPinError> {
        let exists = self.path.try_exists();
        exists.map_err(|source| SealedPinError::File { path: self.path.into(), source })
    }

    fn read(&self) -> Result<SealedSecret, SealedPinError> {
        let parse = |bytes: Vec<u8>| {
            serde_json::from_slice(&bytes)
                .map_err(|error| io::Error::other(format!("the sealed PIN is damaged: {error}")))
        };
        match fs::read(self.file()).and_then(parse) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                Err(SealedPinError::Missing(self.file()))
            }
            result => result.map_err(|source| self.file_error(source)),
        }
    }

    fn write(&self, sealed: &SealedSecret) -> io::Result<()> {
        secret_file::replace(&self.file(), &serde_json::to_vec(sealed)?)
    }

    fn file(&self) -> PathBuf {
        self.path.with_added_extension("sealed-pin")
    }

    fn file_error(&self, source: io::Error) -> SealedPinError {
        SealedPinError::File { path: self.file(), source }
    }
}
