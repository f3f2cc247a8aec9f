//! Reads small user-supplied files: key material, public keys, signatures and wrapped keys.

use std::path::Path;

use base64::Engine;
use base64::engine::general_purpose::{STANDARD_NO_PAD, URL_SAFE_NO_PAD};
use clap::Args;
use wire::{Bytes64, KeyFormat, SecretBase64};
use zeroize::Zeroizing;

use crate::display::output::notice;
use crate::{CliError, input::source};

const PEM_BEGIN: &[u8] = b"-----BEGIN ";

/// The options that state how key material is encoded in a file. The encoding is never guessed,
/// because text that looks like hex or base64 could equally be a raw HMAC key.
#[derive(Args, Clone, Copy, Debug)]
#[group(multiple = false)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag of the command line")]
pub(crate) struct InputEncoding {
    /// Decode the file as hexadecimal
    #[arg(long)]
    hex: bool,
    /// Decode the file as base64 or base64url
    #[arg(long)]
    base64: bool,
    /// The secret is the text in the file: as UTF-8, without a byte-order mark or final line breaks
    #[arg(long)]
    text: bool,
    /// The secret is every byte of the file, even if that is text; the default for a binary file
    #[arg(long)]
    raw: bool,
}

/// Secret bytes from a file.
pub(crate) struct InputMaterial {
    pub(crate) bytes: SecretBase64,
    /// The key format, if the file's content identifies it.
    pub(crate) format: Option<KeyFormat>,
}

#[derive(Debug, thiserror::Error)]
enum DecodeError {
    #[error(transparent)]
    File(#[from] files::FileErrorKind),
    #[error(transparent)]
    Base64(#[from] wire::NotBase64),
    #[error("it is not an even number of hexadecimal digits")]
    Hex,
    #[error("it is neither base64 nor base64url")]
    AnyBase64,
    #[error("its private key is not PKCS#8: convert it with `openssl pkey -in FILE -out PKCS8`")]
    NotPkcs8,
    #[error(
        "it is text, so you must say what the secret is: --hex or --base64 decode it, --text takes \
         it without a byte-order mark and final line breaks, and --raw takes every byte"
    )]
    AmbiguousText,
}

impl InputEncoding {
    /// Reads key material to wrap. PKCS#8 is not parsed, because the key may use an algorithm that
    /// we do not support.
    pub(crate) fn read(self, path: &Path) -> Result<InputMaterial, CliError> {
        let material =
            self.material(read(path)?).map_err(|error| source::read_error(path, error))?;
        material.bytes.expose(|bytes| self.check_secret(path, bytes))?;
        Ok(material)
    }

    /// Reads the file, decoding it only if `--hex`, `--base64` or `--text` was given.
    pub(crate) fn read_bytes(self, path: &Path) -> Result<Zeroizing<Vec<u8>>, CliError> {
        self.decode(read(path)?).map_err(|error| source::read_error(path, error))
    }

    /// Returns whether the user passed one of the options.
    pub(crate) fn is_explicit(self) -> bool {
        self.hex || self.base64 || self.text || self.raw
    }

    /// Checks the bytes of a secret that has no key format. Text needs one of the options. With
    /// `--text`, warns about non-ASCII characters and surrounding white space.
    pub(crate) fn check_secret(self, path: &Path, bytes: &[u8]) -> Result<(), CliError> {
        if !self.is_explicit() && is_text(bytes) {
            return Err(source::read_error(path, DecodeError::AmbiguousText));
        }
        if self.text && (!bytes.is_ascii() || bytes.trim_ascii() != bytes) {
            notice(
                "warning: the text has non-ASCII characters or surrounding white space, which are \
                 part of the secret",
            );
        }
        Ok(())
    }

    fn material(self, bytes: Zeroizing<Vec<u8>>) -> Result<InputMaterial, DecodeError> {
        if self.is_explicit() || !is_pem(&as_utf8(&bytes)) {
            return Ok(InputMaterial { bytes: self.decode(bytes)?.into(), format: None });
        }
        let pem = files::pem::only_private_key(&bytes)?;
        let body = pem.strip_prefix("-----BEGIN PRIVATE KEY-----").ok_or(DecodeError::NotPkcs8)?;
        let body = strip_whitespace(body.split('-').next().unwrap_or_default());
        if body.is_empty() {
            return Err(files::FileErrorKind::Empty.into());
        }
        Ok(InputMaterial { bytes: SecretBase64::parse(&body)?, format: Some(KeyFormat::Pkcs8) })
    }

    fn decode(self, bytes: Zeroizing<Vec<u8>>) -> Result<Zeroizing<Vec<u8>>, DecodeError> {
        if self.raw || !self.is_explicit() {
            return Ok(bytes);
        }
        let text = files::decode_text(&bytes)?;
        let bytes = if self.hex {
            // OpenSSL separates bytes with colons, and .NET with hyphens.
            let mut digits = strip_whitespace(&text);
            digits.retain(|it| !matches!(it, ':' | '-'));
            let digits = digits.strip_prefix("0x").unwrap_or(&digits);
            let mut bytes = Zeroizing::new(vec![0; digits.len() / 2]);
            hex::decode_to_slice(digits, &mut bytes).map_err(|_| DecodeError::Hex)?;
            bytes
        } else if self.base64 {
            let digits = strip_whitespace(&text);
            let engine =
                if digits.contains(['-', '_']) { URL_SAFE_NO_PAD } else { STANDARD_NO_PAD };
            let mut bytes = Zeroizing::new(Vec::new());
            engine
                .decode_vec(digits.trim_end_matches('='), &mut bytes)
                .map_err(|_| DecodeError::AnyBase64)?;
            bytes
        } else {
            text.trim_end_matches(['\r', '\n']).as_bytes().to_vec().into()
        };
        if bytes.is_empty() { Err(files::FileErrorKind::Empty.into()) } else { Ok(bytes) }
    }
}

fn is_text(bytes: &[u8]) -> bool {
    let is_printable = |letter: char| !letter.is_control() || letter.is_ascii_whitespace();
    match files::decode_text(bytes) {
        Ok(text) => text.chars().all(is_printable),
        // A line in a single-byte encoding. Fewer than one in a million random 32-byte keys match.
        Err(_) => {
            bytes.ends_with(b"\n") && bytes.iter().map(|byte| char::from(*byte)).all(is_printable)
        }
    }
}

/// Converts text to UTF-8 without a byte-order mark. Binary input is returned unchanged.
fn as_utf8(bytes: &[u8]) -> Zeroizing<Vec<u8>> {
    files::decode_text(bytes).as_ref().map_or(bytes, |text| text.as_bytes()).to_vec().into()
}

/// Reads a non-secret value, such as a signature, from a file. The file may hold raw bytes, base64,
/// or a command's saved output with the field `name`. The form is detected automatically, which is
/// safe because such values are too long to look like text by chance.
pub(crate) fn bytes(path: &Path, name: &str) -> Result<Bytes64, CliError> {
    decode_bytes(&read(path)?, name).map_err(|error| source::read_error(path, error))
}

/// Decodes file content that is raw bytes, base64, or saved command output with the field `name`.
pub(crate) fn decode_bytes(bytes: &[u8], name: &str) -> Result<Bytes64, files::FileErrorKind> {
    let printed = files::decode_text(bytes).map_or(Ok(None), |text| output_field(&text, name))?;
    Ok(decode_if_base64(printed.as_ref().map_or(bytes, String::as_bytes)))
}

/// Reads a public key in binary, PEM or base64 form.
pub(crate) fn public_key(path: &Path) -> Result<Bytes64, CliError> {
    let bytes = read(path)?;
    let text = as_utf8(&bytes);
    let decode = || -> Result<_, DecodeError> {
        if is_pem(&text) {
            return Ok(Bytes64::parse(&files::pem::public_key(&files::decode_text(&bytes)?)?)?);
        }
        match files::ForeignFormat::detect(&text) {
            Some(format) => Err(files::FileErrorKind::from(format).into()),
            None => Ok(decode_if_base64(&bytes)),
        }
    };
    decode().map_err(|error| source::read_error(path, error))
}

/// Reads the field `name` from saved command output, or else the file's whole text with whitespace
/// removed.
pub(crate) fn text_value(path: &Path, name: &str) -> Result<String, CliError> {
    let text = read_text(path)?;
    let printed = output_field(&text, name).map_err(|error| source::read_error(path, error))?;
    Ok(printed.unwrap_or_else(|| strip_whitespace(&text).to_string()))
}

/// Extracts the field `name` from a command's table or JSON output.
fn output_field(output: &str, name: &str) -> Result<Option<String>, files::FileErrorKind> {
    if let Ok(response) = serde_json::from_str::<serde_json::Value>(output) {
        return Ok(response[name].as_str().or(response.as_str()).map(str::to_owned));
    }
    let values = output.lines().filter_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    // A label such as `secret id` starts with the same word, but belongs to another field.
    let values = values.map(str::trim).filter(|value| !value.contains(' '));
    Ok(files::single(values, "results")?.map(str::to_owned))
}

pub(crate) fn read(path: &Path) -> Result<Zeroizing<Vec<u8>>, CliError> {
    let bytes = files::read(source::resolve_path(path)).map_err(CliError::unreadable)?;
    if bytes.is_empty() {
        Err(source::read_error(path, files::FileErrorKind::Empty))
    } else {
        Ok(bytes)
    }
}

/// Like [`read`], for a file that must be text.
pub(crate) fn read_text(path: &Path) -> Result<Zeroizing<String>, CliError> {
    files::decode_text(&read(path)?).map_err(|error| source::read_error(path, error))
}

fn decode_if_base64(bytes: &[u8]) -> Bytes64 {
    let text = files::decode_text(bytes).ok();
    text.and_then(|text| Bytes64::parse(&strip_whitespace(&text)).ok())
        .unwrap_or_else(|| bytes.to_vec().into())
}

pub(crate) fn is_pem(bytes: &[u8]) -> bool {
    bytes.windows(PEM_BEGIN.len()).any(|window| window == PEM_BEGIN)
}

fn strip_whitespace(text: &str) -> Zeroizing<String> {
    // Reserve the full size up front: reallocation would leave copies of the secret in memory.
    let mut joined = Zeroizing::new(String::with_capacity(text.len()));
    joined.extend(text.split_whitespace());
    joined
}

#[cfg(test)]
mod tests {
    use super::*;

    const RAW: InputEncoding = InputEncoding { hex: false, base64: false, text: false, raw: false };
    const HEX: InputEncoding = InputEncoding { hex: true, ..RAW };
    const BASE64: InputEncoding = InputEncoding { base64: true, ..RAW };

    fn decoded(written: InputEncoding, file: &str) -> Result<Vec<u8>, DecodeError> {
        Ok(written.material(file.as_bytes().to_vec().into())?.bytes.expose(<[u8]>::to_vec))
    }

    #[test]
    fn material_is_read_as_the_options_say() {
        assert_eq!(decoded(RAW, "0102\n").unwrap(), b"0102\n");
        assert_eq!(decoded(HEX, "\u{feff}01 02\r\nfF\r\n").unwrap(), [1, 2, 255]);
        assert_eq!(decoded(BASE64, "AQ\nL/\n").unwrap(), [1, 2, 255]);
        assert!(matches!(decoded(HEX, "012"), Err(DecodeError::Hex)));
        assert!(matches!(decoded(HEX, "\n"), Err(DecodeError::File(files::FileErrorKind::Empty))));
        assert_eq!(decoded(BASE64, "AQL_AQ").unwrap(), [1, 2, 255, 1]);
        assert_eq!(decoded(HEX, "0x01:02-ff").unwrap(), [1, 2, 255]);
    }

    #[test]
    fn a_raw_key_that_begins_like_a_byte_order_mark_is_not_decoded() {
        for mark in [&b"\xff\xfe"[..], b"\xfe\xff", b"\xef\xbb\xbf"] {
            let key = [mark, &[0x5a; 30]].concat();
            let material = RAW.material(key.clone().into()).unwrap();
            assert_eq!(material.bytes.expose(<[u8]>::to_vec), key);
        }
    }

    #[test]
    fn text_is_a_secret_only_with_an_option() {
        let check = |encoding: InputEncoding, file| encoding.check_secret(Path::new("FILE"), file);
        let raw = InputEncoding { raw: true, ..RAW };
        for file in [
            "pé\r\n".as_bytes(),
            "\u{feff}pé".as_bytes(),
            b"\xff\xfep\0\xe9\0\r\0\n\0",
            b"\xfe\xff\0p\0\xe9",
        ] {
            assert!(check(RAW, file).unwrap_err().to_string().contains("--raw takes every byte"));
            check(raw, file).unwrap();
            assert_eq!(*raw.decode(file.to_vec().into()).unwrap(), file);
            let text = InputEncoding { text: true, ..RAW }.decode(file.to_vec().into());
            assert_eq!(*text.unwrap(), "pé".as_bytes());
        }
        check(RAW, b"00112233445566778899aabbccddeeff").unwrap_err();
        check(RAW, b"p\xe4ssw\xf6rd\n").unwrap_err();
        check(RAW, &[1, 2]).unwrap();
    }

    #[test]
    fn a_private_key_in_pem_has_to_be_pkcs8() {
        let pem =
            |label| format!("mine\r\n-----BEGIN {label}-----\r\nAQL/\r\n-----END {label}-----\r\n");
        assert_eq!(decoded(RAW, &pem("PRIVATE KEY")).unwrap(), [1, 2, 255]);
        for (label, expected) in [
            ("RSA PRIVATE KEY", "openssl pkey"),
            ("ENCRYPTED PRIVATE KEY", "is encrypted"),
            ("PUBLIC KEY", "no private key"),
        ] {
            let error = decoded(RAW, &pem(label)).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn command_output_is_accepted_as_input() {
        for output in ["mac      AQL/\r\nkey      mac\r\n", r#"{"key": "k", "mac": "AQL/"}"#] {
            assert_eq!(output_field(output, "mac").unwrap().as_deref(), Some("AQL/"), "{output}");
        }
        for output in ["macAQL/", "1234"] {
            assert_eq!(output_field(output, "mac").unwrap(), None);
        }
        assert!(output_field("mac AQL/\nmac size  3\nmac  AQL/\n", "mac").is_ok());
        assert!(output_field("mac AQL/\nkey k\nmac AAAA\n", "mac").is_err());
    }

    #[test]
    fn public_bytes_may_be_in_base64() {
        assert_eq!(decode_if_base64(b"AQL/\r\n").0, [1, 2, 255]);
        assert_eq!(decode_if_base64(&[1, 2, 255]).0, [1, 2, 255]);
    }
}
