//! Unencrypted Ed25519 keys in the format of OpenSSH. `ssh-keygen` converts its other keys to PKCS#8.

use model_types::Algorithm;

use super::decoded::{DecodedKey, KeyFileError};

const DAMAGED: KeyFileError = KeyFileError::Damaged("OpenSSH key");

/// Decodes the binary contents of an OpenSSH private key's PEM block. Returns `None` for any other
/// format.
pub fn from_openssh(bytes: &[u8]) -> Option<Result<DecodedKey, KeyFileError>> {
    bytes.strip_prefix(b"openssh-key-v1\0").map(parse)
}

fn parse(bytes: &[u8]) -> Result<DecodedKey, KeyFileError> {
    let ([cipher, _kdf, _options], rest) = strings(bytes)?;
    let one_key = rest.strip_prefix(&1_u32.to_be_bytes()).ok_or(DAMAGED)?;
    let ([public, private], _) = strings(one_key)?;
    let ([key_type], _) = strings(public)?;
    if key_type.starts_with(b"sk-") {
        return Err(KeyFileError::Unsupported("a reference to a key in a FIDO authenticator"));
    }
    if cipher != b"none" || key_type != b"ssh-ed25519" {
        return Err(KeyFileError::OpenSsh);
    }
    let (_check_numbers, private) = private.split_at_checked(8).ok_or(DAMAGED)?;
    let ([_key_type, public, pair], _) = strings(private)?;
    let seed = pair.strip_suffix(public).ok_or(DAMAGED)?;
    DecodedKey::from_seed(Algorithm::Ed25519, seed, Some(public)).ok_or(DAMAGED)
}

/// The next `N` length-prefixed strings (RFC 4251, section 5), and the bytes after them.
fn strings<const N: usize>(mut bytes: &[u8]) -> Result<([&[u8]; N], &[u8]), KeyFileError> {
    let mut strings = [&[][..]; N];
    for string in &mut strings {
        let (length, rest) = bytes.split_first_chunk().ok_or(DAMAGED)?;
        (*string, bytes) =
            rest.split_at_checked(u32::from_be_bytes(*length) as usize).ok_or(DAMAGED)?;
    }
    Ok((strings, bytes))
}
