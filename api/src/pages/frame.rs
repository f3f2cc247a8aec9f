//! The HTML layout that all pages share.

use super::html;

pub(super) const STYLE: &str = include_str!("style.css");

/// Wraps `content`, which must already be escaped HTML, in a complete page.
pub(super) fn page(title: &str, content: &str) -> String {
    let title = html::text(title);
    format!(
        "<!doctype html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n\
         <meta name=\"viewport\" content=\"width=device-width\">\n<title>{title}</title>\n\
         <style>{STYLE}</style>\n</head>\n<body>\n\
         <nav><a href=\"/\">Strongroom</a> <a href=\"/docs\">API</a> <a href=\"/problems\">Problems</a></nav>\n\
         <main>\n<h1>{title}</h1>\n{content}</main>\n</body>\n</html>\n"
    )
}
