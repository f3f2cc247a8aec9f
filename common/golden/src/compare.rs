//! Compares how the current code encodes sample messages with the bytes recorded in a golden file.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::fmt::Write as _;

use crate::sampler::{Sample, join_names};

/// A function that decodes message bytes from a golden file and encodes them again with the current
/// code.
pub(crate) type Reencode = fn(&[u8]) -> Result<Vec<u8>, Box<dyn Error>>;

/// The sample values of one message type, encoded by the current code for comparison with the
/// golden file.
pub(crate) struct Message {
    pub(crate) samples: Vec<Sample>,
    /// Decodes bytes from the golden file as this message type and encodes them again. `None` if
    /// the message is a fixed byte string, which is compared directly.
    pub(crate) reencode: Option<Reencode>,
}

#[derive(Debug, Default)]
pub(crate) struct Report {
    /// Describes the lines of the golden file whose bytes the current code no longer reproduces.
    /// Only the first such line of each message type is listed.
    pub(crate) broken: Vec<String>,
    /// Generated samples that are not yet in the golden file.
    pub(crate) missing: Vec<String>,
    /// The lines to append to the golden file if the test runs with `GOLDEN=write`. Renaming a
    /// field adds a line even if the encoded bytes are unchanged, because the check for reordered
    /// fields needs the current names.
    pub(crate) new_lines: String,
}

pub(crate) fn compare(messages: &BTreeMap<&str, Message>, golden: &str) -> Report {
    assert!(golden.is_empty() || golden.ends_with('\n'), "a golden file must end with a newline");
    let mut report = Report::default();
    let mut pinned = BTreeSet::new();
    let mut broken_messages = BTreeSet::new();
    for (line, number) in golden.lines().zip(1..) {
        let Some((name, names, bytes)) = parse(line) else {
            report.broken.push(format!("line {number} must be `<message> <names> <hex>`"));
            continue;
        };
        let failure = match messages.get(name) {
            Some(message) => check_entry(message, names, &bytes),
            None => Some("this message no longer exists".to_owned()),
        };
        if let Some(failure) = failure
            && broken_messages.insert(name)
        {
            report.broken.push(format!("{name} (line {number}): {failure}"));
        }
        pinned.insert((name, bytes));
    }

    let lines: BTreeSet<&str> = golden.lines().collect();
    for (name, message) in messages {
        for sample in &message.samples {
            let names = join_names(&sample.names);
            let line = format!("{name} {names} {}", hex::encode(&sample.bytes));
            if !lines.contains(line.as_str()) {
                let _ = writeln!(report.new_lines, "{line}");
            }
            if !pinned.contains(&(*name, sample.bytes.clone())) {
                report.missing.push(format!("{name}: {names}"));
            }
        }
    }
    report
}

fn parse(line: &str) -> Option<(&str, &str, Vec<u8>)> {
    let (name, rest) = line.split_once(' ')?;
    let (names, bytes) = rest.split_once(' ')?;
    Some((name, names, hex::decode(bytes).ok()?))
}

/// Checks that the current code reproduces one encoded message from the golden file. Returns a
/// description of the mismatch, if any.
fn check_entry(message: &Message, names: &str, golden: &[u8]) -> Option<String> {
    let current = match message.reencode.map(|reencode| reencode(golden)) {
        None => message.samples[0].bytes.clone(),
        Some(Ok(bytes)) => bytes,
        Some(Err(error)) => return Some(format!("cannot decode {names:.200}\n    {error}")),
    };
    if current != golden {
        return Some(describe_difference(golden, &current));
    }
    let sample = message.samples.iter().find(|sample| sample.bytes == golden)?;
    find_moved_name(names, sample)
}

/// Detects reordered fields or variants, which can change a message's meaning without changing its
/// bytes. Reports a name from the golden file that is now at another position. A name that no
/// longer exists is taken to be a harmless rename.
fn find_moved_name(golden_names: &str, sample: &Sample) -> Option<String> {
    if golden_names.split(',').count() != sample.names.len() {
        return None;
    }
    let (golden, current) = golden_names
        .split(',')
        .zip(&sample.names)
        .find(|(golden, current)| *golden != current.text && current.siblings.contains(golden))?;
    Some(format!("`{golden}` has moved: `{}` is now at its position", current.text))
}

/// Describes where two encodings of a message first differ. The nearby bytes are shown as escaped
/// ASCII, so that field names in them are readable.
fn describe_difference(golden: &[u8], current: &[u8]) -> String {
    const CONTEXT: usize = 32;
    let offset = golden.iter().zip(current).take_while(|(left, right)| left == right).count();
    let excerpt = |bytes: &[u8]| {
        let range = offset.saturating_sub(CONTEXT)..bytes.len().min(offset + CONTEXT);
        bytes[range].escape_ascii().to_string()
    };
    let mut text = format!("the bytes differ at offset {offset}");
    let _ = write!(text, "\n    golden:  {}\n    current: {}", excerpt(golden), excerpt(current));
    // If a struct is encoded as a map and loses a field, the first differing byte is only the map's
    // length, which says little. So also list the names that occur only in the golden bytes.
    let current_words: BTreeSet<_> = words(current).collect();
    let lost: BTreeSet<_> = words(golden).filter(|word| !current_words.contains(word)).collect();
    if !lost.is_empty() {
        let lost: Vec<_> = lost.iter().map(|word| word.escape_ascii().to_string()).collect();
        let _ = write!(text, "\n    only in the golden bytes: {}", lost.join(", "));
    }
    text
}

fn words(bytes: &[u8]) -> impl Iterator<Item = &[u8]> {
    bytes.split(|byte| !byte.is_ascii_alphanumeric() && *byte != b'_').filter(|word| word.len() > 1)
}
