//! Finds the statements and entity references in a Cedar policy. The cluster validates the policy.

use std::ops::Range;

/// One `permit` or `forbid` statement.
#[derive(Clone, Debug)]
pub(super) struct Statement<'a> {
    /// The statement as written, with the comments before it.
    pub(super) text: &'a str,
    /// The tokens from the effect on, so that layout, comments and annotations do not count.
    pub(super) tokens: Vec<&'a str>,
}

impl PartialEq for Statement<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.tokens == other.tokens
    }
}

impl Statement<'_> {
    pub(super) fn is_forbid(&self) -> bool {
        self.tokens.first() == Some(&"forbid")
    }

    /// Whether the statement's scope limits it to one principal or group.
    pub(super) fn names_principal(&self) -> bool {
        let mut constraint = self.tokens.iter().take_while(|token| **token != ",");
        constraint.any(|token| token.starts_with('"'))
    }
}

pub(super) fn statements(policy: &str) -> Vec<Statement<'_>> {
    let mut start = 0;
    let mut statements = Vec::new();
    for ranges in tokens(policy).split_inclusive(|range| &policy[range.clone()] == ";") {
        let end = ranges.last().map_or(start, |range| range.end);
        let tokens: Vec<_> = ranges.iter().map(|range| &policy[range.clone()]).collect();
        let tokens = skip_annotations(&tokens).to_vec();
        statements.push(Statement { text: policy[start..end].trim(), tokens });
        start = end;
    }
    statements
}

fn skip_annotations<'a, 'b>(mut tokens: &'a [&'b str]) -> &'a [&'b str] {
    while let ["@", _, "(", _, ")", rest @ ..] | ["@", _, rest @ ..] = tokens {
        tokens = rest;
    }
    tokens
}

/// Replaces the id of each `Type::"id"` for which `replace` returns a new one.
pub(super) fn replace_entities(
    policy: &str,
    replace: &mut dyn FnMut(&str, &str) -> Option<String>,
) -> String {
    let mut copied = 0;
    let mut result = String::new();
    for window in tokens(policy).windows(4) {
        let token = |position: usize| &policy[window[position].clone()];
        let id = token(3).strip_prefix('"').and_then(|rest| rest.strip_suffix('"'));
        if let Some(id) = id.filter(|_| token(1) == ":" && token(2) == ":")
            && let Some(new) = replace(token(0), id)
        {
            result.push_str(&policy[copied..=window[3].start]);
            result.push_str(&new);
            copied = window[3].end - 1;
        }
    }
    result + &policy[copied..]
}

/// The positions of all words, strings and punctuation characters.
fn tokens(policy: &str) -> Vec<Range<usize>> {
    let is_word = |character: char| character.is_ascii_alphanumeric() || character == '_';
    let mut tokens = Vec::new();
    let mut start = 0;
    while let Some(first) = policy[start..].chars().next() {
        let rest = &policy[start..];
        let is_comment = rest.starts_with("//");
        let length = match first {
            _ if is_comment => rest.find(['\n', '\r']),
            '"' => string_length(rest),
            _ if is_word(first) => rest.find(|character| !is_word(character)),
            _ => Some(first.len_utf8()),
        };
        let end = start + length.unwrap_or(rest.len());
        if !is_comment && !first.is_whitespace() {
            tokens.push(start..end);
        }
        start = end;
    }
    tokens
}

/// The length of the string literal at the start of `text`, with both quotes.
fn string_length(text: &str) -> Option<usize> {
    let mut is_escaped = false;
    let end = text.bytes().skip(1).position(|byte| {
        let is_end = byte == b'"' && !is_escaped;
        is_escaped = byte == b'\\' && !is_escaped;
        is_end
    });
    end.map(|position| position + 2)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strings_comments_and_annotations_do_not_confuse_the_effect() {
        let policy = r#"// forbid(principal, action, resource);
            @id("forbid;") @forbid permit(principal, action, resource) when { context.aad == "a\";//" };
            @permit("x") // ends at a carriage return"#
            .to_owned()
            + "\rforbid (principal == User::\"a/é\", action, resource);";
        let found = statements(&policy);
        let effects: Vec<_> = found.iter().map(Statement::is_forbid).collect();
        assert_eq!(effects, [false, true]);
        assert_eq!([found[0].names_principal(), found[1].names_principal()], [false, true]);
        assert_eq!(found[1], statements("forbid(principal==User::\"a/é\",action,resource);")[0]);
    }

    #[test]
    fn only_entity_references_are_replaced() {
        let policy = r#"// Key::"a"
            permit(principal, action, resource == Key :: "a") when { context.aad == "Key::\"a\"" };"#;
        let replaced = replace_entities(policy, &mut |kind, id| Some(format!("{kind}-{id}")));
        assert_eq!(replaced, policy.replace(r#":: "a""#, r#":: "Key-a""#));
    }
}
