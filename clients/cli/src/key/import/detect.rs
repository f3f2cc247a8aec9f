//! Detects the format of a key file.

use std::error::Error;

use crypto::key::file::{self, AGE_PREFIX, DecodedKey, KeyFileError};
use files::ForeignFormat;

use crate::display::output::notice;
use crate::input::user_file::is_pem;

/// Decodes a key file. Returns `None` for an unrecognized format, which may be a raw key.
pub(super) fn decode(bytes: &[u8]) -> Result<Option<DecodedKey>, Box<dyn Error>> {
    let decoded = files::decode_text(bytes);
    let (text, content) =
        decoded.as_ref().map_or(("", bytes), |text| (text.trim(), text.trim().as_bytes()));
    if is_pem(content) {
        let keys = files::pem::decoded_private_keys(content)?;
        if keys.len() > 1 {
            notice(format!("warning: the file has {} private keys; using the first", keys.len()));
        }
        let key = file::from_openssh(&keys[0]).or_else(|| file::from_der(&keys[0]));
        return Ok(Some(key.ok_or(KeyFileError::Damaged("private key"))??));
    }
    if let Some(format) = ForeignFormat::detect(content) {
        return Err(format.into());
    }
    let lines = text.split(['\r', '\n']).filter_map(|line| line.split_whitespace().next());
    let identities: Vec<_> = lines.filter(|line| line.starts_with(AGE_PREFIX)).collect();
    let key = match identities[..] {
        [] if text.starts_with("age1") && text.parse::<crypto::backup::Recipient>().is_ok() => {
            Some(Err(KeyFileError::Public("an age recipient")))
        }
        [] => file::from_jwk(text).or_else(|| file::from_der(bytes)),
        [identity] => Some(file::from_age(identity)),
        _ => Some(Err(KeyFileError::KeyCount(identities.len()))),
    };
    Ok(key.transpose()?)
}
