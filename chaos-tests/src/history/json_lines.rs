//! Saves and loads a history as JSON Lines. Loading accepts what editors and Windows shells make of
//! the file: byte-order marks, CRLF, UTF-16 and blank lines.

use std::fs::File;
use std::io::{self, BufRead, BufReader, BufWriter, Read, Write};
use std::path::{Path, PathBuf};

use super::{History, Nanos, Operation};

/// Without a limit, a large file that is not a history could exhaust memory.
const LINE_BYTES_MAX: u64 = 1 << 20;

/// Why a history file could not be loaded.
#[derive(Debug, thiserror::Error)]
pub enum HistoryError {
    #[error("cannot read {}: {cause}", path.display())]
    Read { path: PathBuf, cause: io::Error },
    #[error("{}, line {line}: {cause}", path.display())]
    Line { path: PathBuf, line: usize, cause: LineError },
}

/// Why a line is not a valid operation.
#[derive(Debug, thiserror::Error)]
pub enum LineError {
    #[error("the file must be uncompressed UTF-8 or UTF-16 text")]
    NotText,
    #[error("each line must be one complete JSON object, as in the history.jsonl of a run")]
    NotJsonLines,
    #[error("{message} (column {column})")]
    Json { message: String, column: usize },
    #[error(
        r#"the outcome must have a form such as {{"ok":{{"used":{{"version":1}}}}}}, {{"refused":"wrong_state"}} or "unknown", but it is {0}"#
    )]
    Outcome(String),
    #[error("`returned` ({returned}) must not be less than `called` ({called})")]
    ReturnedBeforeCall { called: Nanos, returned: Nanos },
    #[error("a revocation of access must have a `principal`")]
    MissingPrincipal,
}

impl History {
    /// Writes the history to `path`, one JSON object per line.
    pub fn save(&self, path: &Path) -> io::Result<()> {
        let mut file = BufWriter::new(File::create(path)?);
        for operation in &self.0 {
            serde_json::to_writer(&mut file, operation)?;
            file.write_all(b"\n")?;
        }
        file.flush()
    }

    /// Reads a history written by [`History::save`], which may have been edited since.
    pub fn load(path: &Path) -> Result<Self, HistoryError> {
        let read_error = |cause| HistoryError::Read { path: path.to_owned(), cause };
        let mut file = BufReader::new(File::open(path).map_err(read_error)?);
        let encoding = Encoding::detect(file.fill_buf().map_err(read_error)?);
        let mut operations = Vec::new();
        for line in 1.. {
            let bytes = encoding.read_line(&mut file).map_err(read_error)?;
            if bytes.is_empty() {
                break;
            }
            let line_error = |cause| HistoryError::Line { path: path.to_owned(), line, cause };
            let text = encoding.decode(bytes).ok_or_else(|| line_error(LineError::NotText))?;
            let text = text.trim_start_matches('\u{feff}').trim_end();
            if !text.is_empty() {
                operations.push(parse(text).map_err(line_error)?);
            }
        }
        Ok(Self(operations))
    }
}

fn parse(line: &str) -> Result<Operation, LineError> {
    let operation: Operation = serde_json::from_str(line).map_err(|error| explain(line, &error))?;
    let Operation { called, returned, .. } = operation;
    if returned < called {
        return Err(LineError::ReturnedBeforeCall { called, returned });
    }
    if operation.action.revokes_access() && operation.principal.is_none() {
        return Err(LineError::MissingPrincipal);
    }
    Ok(operation)
}

fn explain(line: &str, error: &serde_json::Error) -> LineError {
    let is_edn = line.starts_with("{:");
    if error.is_eof() || is_edn || !line.trim_start().starts_with('{') {
        return LineError::NotJsonLines;
    }
    if let Ok(object) = serde_json::from_str::<serde_json::Value>(line)
        && let Some(outcome) = object.get("outcome")
        && serde_json::from_value::<super::Outcome>(outcome.clone()).is_err()
    {
        return LineError::Outcome(outcome.to_string());
    }
    // The parser sees one line at a time, so the line number in its message is always 1.
    let column = error.column();
    let message = error.to_string().replace(&format!(" at line 1 column {column}"), "");
    LineError::Json { message, column }
}

#[derive(Clone, Copy)]
enum Encoding {
    Utf8,
    /// Holds the function that reads a code unit in the file's byte order.
    Utf16(fn([u8; 2]) -> u16),
}

impl Encoding {
    /// Recognizes UTF-16 by its byte-order mark, or by the zero byte of an ASCII character.
    fn detect(start: &[u8]) -> Self {
        match start {
            [0xff, 0xfe, ..] | [1..=0x7f, 0, ..] => Self::Utf16(u16::from_le_bytes),
            [0xfe, 0xff, ..] | [0, 1..=0x7f, ..] => Self::Utf16(u16::from_be_bytes),
            _ => Self::Utf8,
        }
    }

    /// Reads up to and including the next line feed. Returns no bytes at the end of the file.
    fn read_line(self, file: impl BufRead) -> io::Result<Vec<u8>> {
        let mut file = file.take(LINE_BYTES_MAX);
        let mut line = Vec::new();
        while file.read_until(b'\n', &mut line)? > 0 {
            let Self::Utf16(unit) = self else { break };
            // The byte is only half of a code unit, which may be another character.
            file.by_ref().take(line.len() as u64 % 2).read_to_end(&mut line)?;
            if line.last_chunk().copied().map(unit) == Some(u16::from(b'\n')) {
                break;
            }
        }
        Ok(line)
    }

    fn decode(self, bytes: Vec<u8>) -> Option<String> {
        let Self::Utf16(unit) = self else { return String::from_utf8(bytes).ok() };
        let (units, []) = bytes.as_chunks() else { return None };
        char::decode_utf16(units.iter().copied().map(unit)).map(Result::ok).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::{Action, ObservedResponse, Outcome, Phase};

    /// In UTF-16, one byte of the key's name equals a line feed.
    const LINE: &str = r#"{"client":1,"node":2,"key":"Ċ","action":{"decrypt":3},"called":5,"returned":7,"outcome":"unknown"}"#;

    fn load(bytes: &[u8]) -> Result<History, HistoryError> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, bytes).unwrap();
        History::load(file.path())
    }

    #[test]
    fn a_history_round_trips_through_a_file() {
        let outcomes = [
            Outcome::Ok(ObservedResponse::Key { phase: Phase::Enabled, primary: 1 }),
            Outcome::Ok(ObservedResponse::Used { version: 3 }),
            Outcome::Ok(ObservedResponse::Wrong("other bytes".into())),
            Outcome::Refused("wrong_state".into()),
            Outcome::Unknown,
        ];
        let mut history =
            History(outcomes.map(|outcome| Operation { outcome, ..parse(LINE).unwrap() }).into());
        history.0.push(Operation {
            action: Action::RevokeToken,
            receipt: Some(9),
            replayed: true,
            attempts: 3,
            last_error: Some("not_found".into()),
            principal: Some("p".into()),
            final_read: true,
            ..parse(LINE).unwrap()
        });
        let file = tempfile::NamedTempFile::new().unwrap();
        history.save(file.path()).unwrap();
        assert_eq!(History::load(file.path()).unwrap(), history);
    }

    #[test]
    fn encodings_and_blank_lines_do_not_change_the_history() {
        let expected = History(vec![parse(LINE).unwrap(); 2]);
        assert_eq!(expected.0[0].attempts, 1);
        for text in [format!("{LINE}\n{LINE}"), format!("\u{feff}{LINE} \r\n\r\n\t{LINE}\r\n\n")] {
            let utf16 = |bytes: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(bytes).collect();
            for bytes in
                [text.clone().into_bytes(), utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)]
            {
                assert_eq!(load(&bytes).unwrap(), expected, "{bytes:?}");
            }
        }
    }

    #[test]
    fn errors_name_the_line_and_the_cause() {
        for (from, to, cause) in [
            (":7", ":4", "`returned` (4) must not be less than `called` (5)"),
            (r#""node":2,"#, "", "missing field `node` (column"),
            ("client", "cleint", "unknown field `cleint`"),
            ("unknown", "ok", r#"the outcome must have a form such as {"ok":{"used""#),
            (r#"{"decrypt":3}"#, r#""revoke_token""#, "a revocation of access must have"),
            (r#"nown"}"#, "", "each line must be one complete JSON object"),
            (LINE, "{:index 0}", "each line must be one complete JSON object"),
        ] {
            let text = format!("{LINE}\n\n{}\n", LINE.replace(from, to));
            let error = load(text.as_bytes()).unwrap_err().to_string();
            assert!(error.contains(&format!(", line 3: {cause}")), "{error}");
        }
        assert!(load(b"\x1f\x8b\x08").unwrap_err().to_string().contains("uncompressed"));
    }
}
