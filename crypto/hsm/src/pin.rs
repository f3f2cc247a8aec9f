//! The PIN of a token: where it comes from, and whether a PKCS#11 token gets it.
//!
//! Tokens lock after a few wrong PINs, so a refused PIN is presented again only at the wish of an operator.

mod attempt;
mod pins;
mod tries;
mod tries_file;

use std::path::{Path, PathBuf};

use files::Refused;
use secrecy::SecretString;

use crate::error::OpenError;

pub(crate) use attempt::{Attempt, Target, Verdict};
pub(crate) use pins::Pins;

const LINE_BREAKS: [char; 2] = ['\r', '\n'];

/// Where the PIN comes from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PinSource {
    /// A file. It is read at the start, and again after the token refused the PIN from it.
    File(PathBuf),
    /// The operator enters it at the device (a PED, an operator card): `C_Login` gets no PIN.
    Protected,
}

/// Reads a PIN file: see [`PinFile`].
pub fn read(path: &Path) -> Result<SecretString, OpenError> {
    PinFile::read(path)?.pin
}

/// What a PIN file says.
#[derive(Debug)]
pub struct PinFile {
    /// A byte-order mark and the line breaks around it are not part of the PIN; blanks are. An empty
    /// file is refused: somebody is writing it, and an empty PIN would use up one of the few attempts
    /// that a token allows.
    pub pin: Result<SecretString, OpenError>,
    /// The PIN that version 0.1 took from the same file, where it is another one. An embedded token may
    /// be encrypted with it.
    pub older: Option<SecretString>,
}

impl PinFile {
    pub fn read(path: &Path) -> Result<Self, OpenError> {
        let unread =
            |why: Refused| OpenError::PinFile { path: path.to_owned(), reason: why.to_string() };
        let bytes = files::read(path).map_err(|unusable| unread(unusable.why))?;
        let older = std::str::from_utf8(&bytes).unwrap_or_default();
        let older = older.trim_end_matches(LINE_BREAKS).to_owned();
        let pin = files::text(bytes).and_then(|text| match text.trim_matches(LINE_BREAKS) {
            "" => Err(Refused::Empty),
            pin => Ok(pin.to_owned()),
        });
        let is_other = !older.is_empty() && pin.as_ref().ok() != Some(&older);
        let older = SecretString::from(older);
        Ok(Self {
            pin: pin.map(SecretString::from).map_err(unread),
            older: is_other.then_some(older),
        })
    }
}

#[cfg(test)]
mod tests {
    use secrecy::ExposeSecret;

    use super::*;

    #[test]
    fn a_pin_is_read_as_it_was_typed_and_as_version_0_1_read_it() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("pin");
        for (bytes, pin, older) in [
            ("1234", Some("1234"), None),
            ("1234\r\n\n", Some("1234"), None),
            (" 12 34 \n", Some(" 12 34 "), None),
            ("\u{feff}1234\n", Some("1234"), Some("\u{feff}1234")),
            ("\n1234\n", Some("1234"), Some("\n1234")),
            ("a\0b\0c\0d\0", None, Some("a\0b\0c\0d\0")),
            ("\r\n", None, None),
            ("\u{feff}", None, Some("\u{feff}")),
        ] {
            std::fs::write(&file, bytes).unwrap();
            let read = PinFile::read(&file).unwrap();
            let text = |pin: Option<SecretString>| pin.map(|pin| pin.expose_secret().to_owned());
            assert_eq!(text(read.pin.ok()).as_deref(), pin, "{bytes:?}");
            assert_eq!(text(read.older).as_deref(), older, "{bytes:?}");
        }
        std::fs::write(&file, b"\xff\xfe1\0").unwrap();
        let refused = read(&file).unwrap_err().to_string();
        assert!(refused.contains("iconv -f UTF-16"), "{refused}");
    }
}
