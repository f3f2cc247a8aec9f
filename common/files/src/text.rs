//! Decodes file contents as text.

use encoding_rs::{Encoding, UTF_8};
use zeroize::Zeroizing;

use crate::FileErrorKind;

/// Decodes UTF-8, or UTF-16 if a byte-order mark says so, and removes the mark. Line endings are
/// unchanged. Fails for invalid bytes, and for a NUL, which shows a binary file or unmarked UTF-16.
pub fn decode_text(bytes: &[u8]) -> Result<Zeroizing<String>, FileErrorKind> {
    let (text, has_invalid_bytes) = decode_with_replacement(bytes);
    let is_invalid = |letter| letter == '\0' || (has_invalid_bytes && letter == '\u{fffd}');
    match text.find(is_invalid) {
        Some(at) => Err(FileErrorKind::NotText { line: text[..at].split('\n').count() }),
        None => Ok(text),
    }
}

/// Like [`decode_text`], but replaces invalid bytes with U+FFFD, and returns whether there were any.
pub(crate) fn decode_with_replacement(bytes: &[u8]) -> (Zeroizing<String>, bool) {
    let mut decoder = encoding(bytes).new_decoder_without_bom_handling();
    let capacity = decoder.max_utf8_buffer_length(bytes.len()).expect("the bytes fit in memory");
    // The decoder only fills this capacity. Reallocation would leave copies of a secret in memory.
    let mut text = Zeroizing::new(String::with_capacity(capacity));
    let (_, _, has_invalid_bytes) = decoder.decode_to_string(bytes, &mut text, true);
    // A program that treats the mark as text adds another one when it saves the file.
    let mark_bytes = text.len() - text.trim_start_matches('\u{feff}').len();
    text.drain(..mark_bytes);
    (text, has_invalid_bytes)
}

/// Fails if a file begins with the byte-order mark of UTF-16. This is for files of unlimited size,
/// which are processed one line at a time.
pub fn require_utf8(beginning: &[u8]) -> Result<(), FileErrorKind> {
    if encoding(beginning) == UTF_8 { Ok(()) } else { Err(FileErrorKind::Utf16) }
}

fn encoding(bytes: &[u8]) -> &'static Encoding {
    Encoding::for_bom(bytes).map_or(UTF_8, |(encoding, _)| encoding)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// The text in UTF-8, UTF-16LE and UTF-16BE.
    fn encoded(text: &str) -> [Vec<u8>; 3] {
        let utf16 = |bytes: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(bytes).collect();
        [text.into(), utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)]
    }

    proptest! {
        #[test]
        fn marked_text_is_decoded_in_every_encoding(text in "[^\0\u{feff}]*", marks in 1..3_usize) {
            prop_assert_eq!(&*decode_text(text.as_bytes()).unwrap(), &text);
            let files = encoded(&("\u{feff}".repeat(marks) + &text));
            for bytes in &files {
                prop_assert_eq!(&*decode_text(bytes).unwrap(), &text);
            }
            prop_assert_eq!(files.map(|bytes| require_utf8(&bytes).is_ok()), [true, false, false]);
        }
    }

    #[test]
    fn nothing_is_guessed_and_the_error_names_the_line() {
        let [_, unmarked_little, unmarked_big] = encoded("1234");
        for (bytes, line) in [
            (&unmarked_little[..], 1),
            (&unmarked_big, 1),
            (b"a\r\nb\r\ncaf\xe9\n", 3),
            (b"a\n\xc3", 2),
            (b"a\n\0\n\xff", 2),
            // Half a code unit, half a surrogate pair, and UTF-32.
            (b"\xff\xfea\0\n\0b", 2),
            (b"\xfe\xff\xd8\x00\0a", 1),
            (b"\xff\xfe\0\0a\0\0\0", 1),
        ] {
            let error = decode_text(bytes).unwrap_err().to_string();
            assert!(error.ends_with(&format!("but line {line} is not")), "{bytes:?}: {error}");
        }
    }
}
