//! Decodes file contents as text.

use zeroize::Zeroizing;

use crate::FileErrorKind;

const BYTE_ORDER_MARK: &str = "\u{feff}";

/// Decodes UTF-8 and strips leading byte-order marks. Line endings are unchanged.
pub fn text(mut bytes: Zeroizing<Vec<u8>>) -> Result<Zeroizing<String>, FileErrorKind> {
    if is_utf16(&bytes) {
        return Err(FileErrorKind::Utf16);
    }
    let marks = bytes.len() - strip_byte_order_marks(&bytes).len();
    bytes.drain(..marks);
    // The bytes move into the string, so that no copy of a secret is left.
    match String::from_utf8(std::mem::take(&mut *bytes)) {
        Ok(text) if !text.contains('\0') => Ok(Zeroizing::new(text)),
        Ok(binary) => {
            drop(Zeroizing::new(binary));
            Err(FileErrorKind::NotText)
        }
        Err(error) => {
            drop(Zeroizing::new(error.into_bytes()));
            Err(FileErrorKind::NotText)
        }
    }
}

/// Like [`text`], but also decodes UTF-16, which Windows PowerShell writes. `None` if the bytes are not text.
pub fn decode_text(bytes: &[u8]) -> Option<Zeroizing<String>> {
    if !is_utf16(bytes) {
        return text(bytes.to_vec().into()).ok();
    }
    let (units, []) = bytes.as_chunks() else { return None };
    let is_big_endian = matches!(bytes, [0xfe, 0xff, ..] | [0, ..]);
    let unit = if is_big_endian { u16::from_be_bytes } else { u16::from_le_bytes };
    // Preallocate the full size, because reallocation leaves copies of secrets in memory.
    let mut decoded = Zeroizing::new(String::with_capacity(3 * units.len()));
    for character in char::decode_utf16(units.iter().copied().map(unit)) {
        decoded.push(character.ok()?);
    }
    text(std::mem::take(&mut *decoded).into_bytes().into()).ok()
}

fn strip_byte_order_marks(mut bytes: &[u8]) -> &[u8] {
    while let Some(rest) = bytes.strip_prefix(BYTE_ORDER_MARK.as_bytes()) {
        bytes = rest;
    }
    bytes
}

/// Detects UTF-16 by its byte-order mark, or by the zero in every second byte of ASCII text.
pub(crate) fn is_utf16(bytes: &[u8]) -> bool {
    let marked = bytes.starts_with(&[0xff, 0xfe]) || bytes.starts_with(&[0xfe, 0xff]);
    let zeros = |first: usize| {
        let mut every_other = bytes.iter().skip(first).step_by(2).take(16);
        bytes.len() >= 4 && every_other.all(|byte| *byte == 0)
    };
    marked || zeros(0) != zeros(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(bytes: &[u8]) -> Result<String, String> {
        let text = text(Zeroizing::new(bytes.to_vec()));
        text.map(|text| text.to_string()).map_err(|cause| cause.to_string())
    }

    #[test]
    fn strips_bom_and_reports_other_encodings() {
        let utf16 = |text: &str, big: bool| -> Vec<u8> {
            let bytes = |unit: u16| if big { unit.to_be_bytes() } else { unit.to_le_bytes() };
            text.encode_utf16().flat_map(bytes).collect()
        };
        assert_eq!(read("\u{feff}\u{feff}a\r\n".as_bytes()).unwrap(), "a\r\n");
        for (text, big) in
            [("\u{feff}pé", false), ("\u{feff}pé", true), ("pé", false), ("pé", true)]
        {
            assert_eq!(decode_text(&utf16(text, big)).unwrap().as_str(), "pé");
        }
        assert_eq!(read(b"").unwrap(), "");
        for (bytes, cause) in [
            (utf16("\u{feff}1234\r\n", false), "iconv -f UTF-16"),
            (utf16("\u{feff}1234\r\n", true), "iconv -f UTF-16"),
            (utf16("1234", false), "iconv -f UTF-16"),
            (utf16("1234", true), "iconv -f UTF-16"),
            (b"caf\xe9".to_vec(), "not UTF-8"),
            (b"a\0b".to_vec(), "not UTF-8"),
            (vec![0; 32], "not UTF-8"),
        ] {
            let error = read(&bytes).unwrap_err();
            assert!(error.contains(cause), "{bytes:?}: {error}");
        }
    }
}
