//! Escapes text for HTML, and renders the small subset of Markdown that the API descriptions use.

use std::fmt::Write as _;

/// Escapes plain text for HTML.
pub(super) fn text(text: &str) -> String {
    text.chars().fold(String::with_capacity(text.len()), |mut escaped, character| {
        match character {
            '&' => escaped.push_str("&amp;"),
            '<' => escaped.push_str("&lt;"),
            '>' => escaped.push_str("&gt;"),
            '"' => escaped.push_str("&quot;"),
            '\'' => escaped.push_str("&#39;"),
            other => escaped.push(other),
        }
        escaped
    })
}

/// Renders one line of Markdown, with inline code and bold text.
pub(super) fn line(markdown: &str) -> String {
    let mut html = String::new();
    for (at, part) in markdown.split('`').enumerate() {
        if at % 2 == 1 {
            let _ = write!(html, "<code>{}</code>", text(part));
            continue;
        }
        for (at, part) in part.split("**").enumerate() {
            let (begin, end) = if at % 2 == 1 { ("<b>", "</b>") } else { ("", "") };
            let _ = write!(html, "{begin}{}{end}", text(part));
        }
    }
    html
}

/// Renders Markdown paragraphs and bullet lists.
pub(super) fn paragraphs(markdown: &str) -> String {
    let mut html = String::new();
    for block in markdown.split("\n\n").filter(|block| !block.trim().is_empty()) {
        if let Some(items) = block.strip_prefix("- ") {
            let items = items.split("\n- ").map(|item| format!("<li>{}</li>", line(item)));
            let _ = writeln!(html, "<ul>{}</ul>", items.collect::<String>());
        } else {
            let _ = writeln!(html, "<p>{}</p>", line(block));
        }
    }
    html
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_escaped() {
        assert_eq!(text(r#"<a href="x">&'"#), "&lt;a href=&quot;x&quot;&gt;&amp;&#39;");
        assert_eq!(line("`a<b` is **not** c"), "<code>a&lt;b</code> is <b>not</b> c");
        let blocks = paragraphs("One\nline\n\n- `a`: b\n- c\n");
        assert_eq!(blocks, "<p>One\nline</p>\n<ul><li><code>a</code>: b</li><li>c\n</li></ul>\n");
    }
}
