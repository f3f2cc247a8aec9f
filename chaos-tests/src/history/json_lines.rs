//! Saves and loads a history as JSON Lines. Loading accepts what editors and Windows shells make of
//! the file: byte-order marks, CRLF, UTF-16 and blank lines.

use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};

use super::{History, Nanos, Operation};

/// Why a history file could not be loaded.
#[derive(Debug, thiserror::Error)]
pub enum HistoryError {
    #[error("cannot read {0}")]
    Read(#[from] files::FileReadError),
    #[error("{}, line {line}: {cause}", path.display())]
    Line { path: PathBuf, line: usize, cause: LineError },
}

/// Why a line is not a valid operation.
#[derive(Debug, thiserror::Error)]
pub enum LineError {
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
        let mut operations = Vec::new();
        for (line, text) in (1..).zip(files::read_long_text(path)?.lines().map(str::trim_end)) {
            let line_error = |cause| HistoryError::Line { path: path.to_owned(), line, cause };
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::{Action, ObservedResponse, Outcome, Phase};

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
        let edited = format!("\u{feff}{LINE} \r\n\r\n\t{LINE}\r\n\n");
        let utf16 = edited.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in [format!("{LINE}\n{LINE}").into_bytes(), edited.into_bytes(), utf16] {
            assert_eq!(load(&bytes).unwrap(), expected, "{bytes:?}");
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
        assert!(load(b"\x1f\x8b\x08").unwrap_err().to_string().contains("must be text"));
    }
}
