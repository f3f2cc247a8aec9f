//! Small files that people bring: key material, public keys, signatures, what was wrapped.

use std::path::Path;

use clap::Args;
use wire::{Bytes64, KeyFormat, SecretBase64};
use zeroize::Zeroizing;

use crate::{Failure, source};

const BEGIN: &[u8] = b"-----BEGIN ";

/// How a file has its key material. It is never guessed: any text is also a valid key for HMAC.
#[derive(Args, Clone, Copy, Debug)]
pub(crate) struct Written {
    /// The file has the bytes as hexadecimal digits
    #[arg(long, conflicts_with = "base64")]
    hex: bool,
    /// The file has the bytes in base64
    #[arg(long)]
    base64: bool,
}

/// Secret bytes from a file.
pub(crate) struct Material {
    pub(crate) bytes: SecretBase64,
    /// Where the file says it.
    pub(crate) format: Option<KeyFormat>,
}

#[derive(Debug, thiserror::Error)]
enum Unfit {
    #[error(transparent)]
    Refused(#[from] files::Refused),
    #[error(transparent)]
    Base64(#[from] wire::NotBase64),
    #[error("it is not an even number of hexadecimal digits")]
    Hex,
    #[error("its private key is not PKCS#8: convert it with `openssl pkey -in FILE -out PKCS8`")]
    NotPkcs8,
}

impl Written {
    pub(crate) fn read(self, path: &Path) -> Result<Material, Failure> {
        self.decode(read(path)?).map_err(|why| source::unread(path, why))
    }

    /// Whether bytes that are taken as they are may have been meant as digits.
    pub(crate) fn may_be_forgotten(self, bytes: &[u8]) -> bool {
        let is_text = |byte: &u8| byte.is_ascii_graphic() || byte.is_ascii_whitespace();
        !self.hex && !self.base64 && bytes.iter().all(is_text)
    }

    fn decode(self, bytes: Zeroizing<Vec<u8>>) -> Result<Material, Unfit> {
        let (bytes, format) = if self.hex {
            let digits = joined(&files::text(bytes)?);
            let mut bytes = Zeroizing::new(vec![0; digits.len() / 2]);
            hex::decode_to_slice(digits.as_bytes(), &mut bytes).map_err(|_| Unfit::Hex)?;
            (bytes.into(), None)
        } else if self.base64 {
            (SecretBase64::parse(&joined(&files::text(bytes)?))?, None)
        } else if is_pem(&bytes) {
            let pem = files::pem::private_key(&bytes)?;
            let body = pem.strip_prefix("-----BEGIN PRIVATE KEY-----").ok_or(Unfit::NotPkcs8)?;
            let body = joined(body.split('-').next().unwrap_or_default());
            (SecretBase64::parse(&body)?, Some(KeyFormat::Pkcs8))
        } else {
            (bytes.into(), None)
        };
        if bytes.is_empty() {
            return Err(files::Refused::Empty.into());
        }
        Ok(Material { bytes, format })
    }
}

/// Public bytes: as they are, in base64, or as a command printed them under this name. What a key makes is too
/// long to look like text by chance.
pub(crate) fn bytes(path: &Path, name: &str) -> Result<Bytes64, Failure> {
    let bytes = read(path)?;
    let printed = files::text(bytes.clone()).ok().and_then(|text| printed(&text, name));
    Ok(as_meant(printed.as_ref().map_or(&bytes[..], String::as_bytes)))
}

/// A public key: the bytes of the file, or what it has in PEM or base64.
pub(crate) fn public_key(path: &Path) -> Result<Bytes64, Failure> {
    let bytes = read(path)?;
    if !is_pem(&bytes) {
        return Ok(as_meant(&bytes));
    }
    let decode = || -> Result<_, Unfit> {
        Ok(Bytes64::parse(&files::pem::public_key(&String::from_utf8_lossy(&bytes))?)?)
    };
    decode().map_err(|why| source::unread(path, why))
}

/// The text of a file without blanks and line ends, or what a command printed under this name.
pub(crate) fn word(path: &Path, name: &str) -> Result<String, Failure> {
    let text = files::text(read(path)?).map_err(|why| source::unread(path, why))?;
    Ok(printed(&text, name).unwrap_or_else(|| joined(&text).to_string()))
}

/// One value of the output of a command, in text or JSON.
fn printed(output: &str, name: &str) -> Option<String> {
    if let Ok(answer) = serde_json::from_str::<serde_json::Value>(output) {
        return answer[name].as_str().map(str::to_owned);
    }
    let value = output.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    value.map(|value| value.trim().to_owned())
}

pub(crate) fn read(path: &Path) -> Result<Zeroizing<Vec<u8>>, Failure> {
    let bytes = files::read(source::named(path)).map_err(Failure::unread)?;
    if bytes.is_empty() { Err(source::unread(path, files::Refused::Empty)) } else { Ok(bytes) }
}

fn as_meant(bytes: &[u8]) -> Bytes64 {
    let text = files::text(bytes.to_vec().into()).ok();
    text.and_then(|text| Bytes64::parse(&joined(&text)).ok())
        .unwrap_or_else(|| bytes.to_vec().into())
}

fn is_pem(bytes: &[u8]) -> bool {
    bytes.windows(BEGIN.len()).any(|window| window == BEGIN)
}

fn joined(text: &str) -> Zeroizing<String> {
    // Reserved in full: a buffer that grows leaves copies of a secret behind.
    let mut joined = Zeroizing::new(String::with_capacity(text.len()));
    joined.extend(text.split_whitespace());
    joined
}

#[cfg(test)]
mod tests {
    use super::*;

    const RAW: Written = Written { hex: false, base64: false };
    const HEX: Written = Written { hex: true, ..RAW };
    const BASE64: Written = Written { base64: true, ..RAW };

    fn decoded(written: Written, file: &str) -> Result<Vec<u8>, Unfit> {
        Ok(written.decode(file.as_bytes().to_vec().into())?.bytes.expose(<[u8]>::to_vec))
    }

    #[test]
    fn material_is_read_as_the_options_say() {
        assert_eq!(decoded(RAW, "0102\n").unwrap(), b"0102\n");
        assert_eq!(decoded(HEX, "\u{feff}01 02\r\nfF\r\n").unwrap(), [1, 2, 255]);
        assert_eq!(decoded(BASE64, "AQ\nL/\n").unwrap(), [1, 2, 255]);
        assert!(matches!(decoded(HEX, "012"), Err(Unfit::Hex)));
        assert!(matches!(decoded(HEX, "\n"), Err(Unfit::Refused(files::Refused::Empty))));
        assert!(RAW.may_be_forgotten(b"0102\n"));
        assert!(!RAW.may_be_forgotten(&[1, 2]) && !HEX.may_be_forgotten(b"0102"));
    }

    #[test]
    fn a_private_key_in_pem_has_to_be_pkcs8() {
        let pem =
            |label| format!("mine\r\n-----BEGIN {label}-----\r\nAQL/\r\n-----END {label}-----\r\n");
        assert_eq!(decoded(RAW, &pem("PRIVATE KEY")).unwrap(), [1, 2, 255]);
        for (label, told) in [
            ("RSA PRIVATE KEY", "openssl pkey"),
            ("ENCRYPTED PRIVATE KEY", "is encrypted"),
            ("PUBLIC KEY", "no private key"),
        ] {
            let refused = decoded(RAW, &pem(label)).unwrap_err().to_string();
            assert!(refused.contains(told), "{refused}");
        }
    }

    #[test]
    fn what_a_command_printed_is_read_again() {
        for output in ["mac      AQL/\r\nkey      mac\r\n", r#"{"key": "k", "mac": "AQL/"}"#] {
            assert_eq!(printed(output, "mac").as_deref(), Some("AQL/"), "{output}");
        }
        assert_eq!((printed("macAQL/", "mac"), printed("1234", "mac")), (None, None));
    }

    #[test]
    fn public_bytes_may_be_in_base64() {
        assert_eq!(as_meant(b"AQL/\r\n").0, [1, 2, 255]);
        assert_eq!(as_meant(&[1, 2, 255]).0, [1, 2, 255]);
    }
}
