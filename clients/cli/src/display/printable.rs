//! Escapes untrusted text so that it cannot inject control sequences into a terminal.

use std::borrow::Cow;

/// Escapes control characters, including line breaks.
pub(crate) fn line(text: &str) -> Cow<'_, str> {
    escape(text, is_unsafe, |character| character.escape_default().to_string())
}

/// Escapes control characters other than line breaks.
pub(crate) fn lines(text: &str) -> Cow<'_, str> {
    let needs_escape = |character| character != '\n' && is_unsafe(character);
    escape(text, needs_escape, |character| character.escape_default().to_string())
}

/// Escapes terminal-unsafe characters that JSON allows unescaped, without changing the document's
/// meaning.
pub(crate) fn json(document: &str) -> Cow<'_, str> {
    let needs_escape = |character| character != '\n' && is_unsafe(character);
    escape(document, needs_escape, |character| format!("\\u{:04x}", u32::from(character)))
}

/// Returns whether this is a control character or a bidirectional text override.
fn is_unsafe(character: char) -> bool {
    let reorders = matches!(
        character,
        '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}'
    );
    character.is_control() || reorders
}

fn escape(
    text: &str,
    needs_escape: impl Fn(char) -> bool,
    escaped: impl Fn(char) -> String,
) -> Cow<'_, str> {
    if !text.contains(&needs_escape) {
        return Cow::Borrowed(text);
    }
    let one =
        |character| if needs_escape(character) { escaped(character) } else { character.into() };
    Cow::Owned(text.chars().map(one).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_are_escaped() {
        for (text, expected_line, expected_lines) in [
            ("Schlüssel 鍵 🔑", "Schlüssel 鍵 🔑", "Schlüssel 鍵 🔑"),
            ("\u{1b}[2J", "\\u{1b}[2J", "\\u{1b}[2J"),
            ("\u{9b}31m", "\\u{9b}31m", "\\u{9b}31m"),
            ("a\nb\tc\r", "a\\nb\\tc\\r", "a\nb\\tc\\r"),
            ("\u{202e}gpj.exe", "\\u{202e}gpj.exe", "\\u{202e}gpj.exe"),
        ] {
            assert_eq!(line(text), expected_line);
            assert_eq!(lines(text), expected_lines);
        }
    }

    #[test]
    fn json_keeps_its_meaning() {
        let text = "\u{9b}\u{7f}\u{202e}\u{1b}\n\"é";
        let document = serde_json::to_string_pretty(&[text]).unwrap();
        let printed = json(&document);
        assert!(
            !printed.contains(|character| character != '\n' && is_unsafe(character)),
            "{printed}"
        );
        let read: Vec<String> = serde_json::from_str(&printed).unwrap();
        assert_eq!(read, [text]);
    }
}
