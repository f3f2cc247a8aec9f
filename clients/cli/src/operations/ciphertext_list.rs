//! Reads a list of any length, with one base64 ciphertext per line.

use std::io::{BufRead, BufReader, Read};
use std::path::Path;

use client::formats::file::MAGIC;
use encoding_rs_io::DecodeReaderBytes;
use files::FileErrorKind;
use wire::Bytes64;

use super::decrypt_input::begins_like_envelope;
use crate::CliError;
use crate::input::source;

/// Far above the longest ciphertext. Without a limit, a wrong path such as `/dev/zero` would exhaust
/// memory.
const LINE_BYTES_MAX: usize = 1 << 20;

const IS_ENVELOPE: &str = "it is an envelope: use `rewrap` of the Python or Rust client for it";

/// Returns each ciphertext with its line number.
pub(super) fn read(list: &Path) -> Result<Vec<(usize, Bytes64)>, CliError> {
    let (source, bar) = source::open(list)?;
    let parsed = parse(&mut bar.wrap_read(source), source::resolve_path(list));
    bar.finish_and_clear();
    parsed
}

fn parse(source: &mut dyn Read, path: &Path) -> Result<Vec<(usize, Bytes64)>, CliError> {
    let unreadable = |reason: FileErrorKind| CliError::unreadable(reason.with_path(path));
    let mut beginning = Vec::new();
    let read = source.take(LINE_BYTES_MAX as u64).read_to_end(&mut beginning);
    read.map_err(|error| unreadable(error.into()))?;
    if beginning.starts_with(MAGIC) {
        let reason = "files written by `strongroom encrypt` are rewritten in place: name the file \
             instead of piping it";
        return Err(CliError::in_file(path, reason));
    }
    if begins_like_envelope(&beginning) {
        return Err(CliError::in_file(path, IS_ENVELOPE));
    }
    let mut reader = BufReader::new(DecodeReaderBytes::new(beginning.chain(source)));
    let mut ciphertexts = Vec::new();
    let mut bytes = Vec::new();
    for line in 1.. {
        bytes.clear();
        let mut limited = (&mut reader).take(LINE_BYTES_MAX as u64 + 1);
        if limited.read_until(b'\n', &mut bytes).map_err(|error| unreadable(error.into()))? == 0 {
            break;
        }
        let line_error =
            |reason: String| CliError::local(format_args!("{}:{line}: {reason}", path.display()));
        if bytes.len() > LINE_BYTES_MAX {
            return Err(line_error(format!("a line must have at most {LINE_BYTES_MAX} bytes")));
        }
        let text = str::from_utf8(&bytes).ok().filter(|text| !text.contains('\0'));
        let text = text.ok_or_else(|| unreadable(FileErrorKind::NotText { line }))?;
        // Lists that were joined with `cat` can have a byte-order mark on any line.
        for (_, entry) in files::entries(text.trim_start_matches('\u{feff}')) {
            let tip =
                if entry.starts_with(['{', '[']) { "\ntip: JSON lines need --pointer" } else { "" };
            let ciphertext = Bytes64::parse_ciphertext(entry)
                .map_err(|reason| line_error(format!("{reason}{tip}")))?;
            if begins_like_envelope(&ciphertext.0) {
                return Err(line_error(IS_ENVELOPE.to_owned()));
            }
            ciphertexts.push((line, ciphertext));
        }
    }
    if ciphertexts.is_empty() { Err(unreadable(FileErrorKind::Empty)) } else { Ok(ciphertexts) }
}

#[cfg(test)]
mod tests {
    use std::io;

    use super::*;

    fn parsed(mut source: impl Read) -> Result<Vec<(usize, Bytes64)>, String> {
        parse(&mut source, Path::new("list")).map_err(|error| error.to_string())
    }

    #[test]
    fn a_list_is_read_as_people_save_it() {
        let text = "\u{feff}# rows\r\nAQID\r\n\r\n\u{feff} BA== # last";
        let utf16 = |bytes: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(bytes).collect();
        let files: [Vec<u8>; 3] = [text.into(), utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)];
        for file in files {
            let expected = [(2, Bytes64(vec![1, 2, 3])), (4, Bytes64(vec![4]))];
            assert_eq!(parsed(&file[..]).unwrap(), expected);
        }
    }

    #[test]
    fn a_bad_list_is_rejected_with_its_line() {
        for (file, cause) in [
            (&b"AQID\n!\n"[..], "list:2: "),
            (b"AQID\n\xff\n", "line 2 is not"),
            (b"A\0Q\0I\0D\0", "line 1 is not"),
            (b"{\"c\": 1}", "--pointer"),
            (b"SRSTREAM\x01\xff", "rewritten in place"),
            (b"# nothing\n", "it is empty"),
        ] {
            let error = parsed(file).unwrap_err();
            assert!(error.contains(cause), "{error}");
        }
        let envelope = [&[0, 94, 1, 1][..], &[7; 130]].concat();
        for file in [Bytes64(envelope.clone()).to_string().into_bytes(), envelope] {
            assert!(parsed(&file[..]).unwrap_err().contains("it is an envelope"));
        }
        let endless = parsed(io::repeat(0)).unwrap_err();
        assert!(endless.contains("list:1: a line must have at most 1048576 bytes"), "{endless}");
    }
}
