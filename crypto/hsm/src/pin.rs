//! Reads a token's PIN and decides whether it may be used to log in.
//!
//! Tokens lock after a few wrong PINs, so a rejected PIN is retried only at an operator's request.

mod attempt;
mod history;
mod history_file;
mod provider;

use std::path::{Path, PathBuf};

use files::FileErrorKind;
use secrecy::SecretString;

use crate::error::OpenError;

pub(crate) use attempt::{LoginAttempt, LoginOutcome, LoginTarget, shared_fingerprint};
pub(crate) use provider::PinProvider;

const LINE_BREAKS: [char; 2] = ['\r', '\n'];

/// Where the PIN comes from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PinSource {
    /// A PIN file, read at startup and again whenever the token rejects the PIN.
    File(PathBuf),
    /// The operator authenticates at the device, for example with a PIN pad or a card. `C_Login` is
    /// called without a PIN.
    Protected,
}

/// Reads a PIN file: see [`PinFile`].
pub fn read(path: &Path) -> Result<SecretString, OpenError> {
    PinFile::read(path)?.pin
}

/// The parsed contents of a PIN file.
#[derive(Debug)]
pub struct PinFile {
    /// The PIN, without any byte-order mark or surrounding line breaks. Spaces are kept. An empty
    /// file is an error: it may be half written, and an empty PIN would waste one of the token's
    /// few login attempts.
    pub pin: Result<SecretString, OpenError>,
    /// The PIN as release 0.1 would have parsed it from this file, if that differs from `pin`. A
    /// software HSM file created by that release may still be encrypted with this value.
    pub legacy_pin: Option<SecretString>,
}

impl PinFile {
    pub fn read(path: &Path) -> Result<Self, OpenError> {
        let read_error = |kind: FileErrorKind| OpenError::PinFile {
            path: path.to_owned(),
            reason: kind.to_string(),
        };
        let bytes = files::read(path).map_err(|unusable| read_error(unusable.kind))?;
        let legacy = std::str::from_utf8(&bytes).unwrap_or_default();
        let legacy = legacy.trim_end_matches(LINE_BREAKS).to_owned();
        let pin =
            files::decode_text(&bytes).and_then(|text| match text.trim_matches(LINE_BREAKS) {
                "" => Err(FileErrorKind::Empty),
                pin => Ok(pin.to_owned()),
            });
        let differs = !legacy.is_empty() && pin.as_ref().ok() != Some(&legacy);
        let legacy = SecretString::from(legacy);
        Ok(Self {
            pin: pin.map(SecretString::from).map_err(read_error),
            legacy_pin: differs.then_some(legacy),
        })
    }
}

#[cfg(test)]
mod tests {
    use secrecy::ExposeSecret;

    use super::*;

    #[test]
    fn pin_file_yields_current_and_legacy_pin() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("pin");
        for (bytes, pin, legacy) in [
            ("1234", Some("1234"), None),
            ("1234\r\n\n", Some("1234"), None),
            (" 12 34 \n", Some(" 12 34 "), None),
            ("\u{feff}1234\n", Some("1234"), Some("\u{feff}1234")),
            ("\u{feff}\u{feff}1234", Some("1234"), Some("\u{feff}\u{feff}1234")),
            ("\n1234\n", Some("1234"), Some("\n1234")),
            ("a\0b\0c\0d\0", None, Some("a\0b\0c\0d\0")),
            ("\r\n", None, None),
            ("\u{feff}", None, Some("\u{feff}")),
        ] {
            std::fs::write(&file, bytes).unwrap();
            let read = PinFile::read(&file).unwrap();
            let text = |pin: Option<SecretString>| pin.map(|pin| pin.expose_secret().to_owned());
            assert_eq!(text(read.pin.ok()).as_deref(), pin, "{bytes:?}");
            assert_eq!(text(read.legacy_pin).as_deref(), legacy, "{bytes:?}");
        }
        std::fs::write(&file, b"\xff\xfe1\0\r\0\n\0").unwrap();
        assert_eq!(read(&file).unwrap().expose_secret(), "1");
        std::fs::write(&file, b"caf\xe9").unwrap();
        let error = read(&file).unwrap_err().to_string();
        assert!(error.contains("must be text in UTF-8"), "{error}");
    }
}
