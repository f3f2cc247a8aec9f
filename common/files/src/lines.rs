//! Texts of one word, and of one entry a line.

use crate::Refused;

/// The one word of a text, such as a token.
pub fn word(text: &str) -> Result<&str, Refused> {
    let mut words = text.split_whitespace();
    match (words.next(), words.count()) {
        (None, _) => Err(Refused::Empty),
        (Some(word), 0) => Ok(word),
        (Some(_), more) => Err(Refused::Words(more + 1)),
    }
}

/// The lines that say something, with their numbers. A comment begins with `#`, at the start of a line or
/// behind an entry.
pub fn entries(text: &str) -> impl Iterator<Item = (usize, &str)> {
    (1..).zip(text.lines().map(entry)).filter(|(_, entry)| !entry.is_empty())
}

fn entry(line: &str) -> &str {
    line.split('#').next().unwrap_or_default().trim()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_one_word() {
        assert_eq!(word(" \r\nsr.1.2 \n\n").unwrap(), "sr.1.2");
        assert_eq!(word(" \r\n").unwrap_err().to_string(), "it is empty");
        let several = word("export TOKEN = x").unwrap_err().to_string();
        assert_eq!(several, "it has 4 words, and one is expected");
    }

    #[test]
    fn comments_and_blank_lines_are_no_entries() {
        let text = "# ours\r\n\r\n age1a # alice\r\nage1b\t\n#\n  # c";
        assert_eq!(entries(text).collect::<Vec<_>>(), [(3, "age1a"), (4, "age1b")]);
    }
}
