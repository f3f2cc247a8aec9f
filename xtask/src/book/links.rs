//! Checks the links between the rendered pages. Links to other sites are not followed.

use std::collections::{BTreeMap, BTreeSet};

#[derive(Default)]
pub(super) struct CheckedLinks {
    /// The pictures and other files of the repository that the pages link to.
    pub(super) attachments: BTreeSet<String>,
    pub(super) broken: Vec<String>,
}

/// `pages` maps the path of each Markdown file to its HTML. `files` lists the repository's files.
pub(super) fn check(pages: &BTreeMap<String, String>, files: &[String]) -> CheckedLinks {
    let mut checked = CheckedLinks::default();
    for (page, html) in pages {
        for link in relative_links(html) {
            let (path, anchor) = link.split_once('#').unwrap_or((link, ""));
            let path = path.strip_suffix(".html").map_or(path.into(), |stem| format!("{stem}.md"));
            let target = if path.is_empty() { Some(page.clone()) } else { resolve(page, &path) };
            match target.filter(|target| files.contains(target)) {
                None => checked.broken.push(format!("{page}: there is no file {path}")),
                Some(target) => match pages.get(&target) {
                    Some(html) if anchor.is_empty() || has_anchor(html, anchor) => {}
                    Some(_) => checked.broken.push(format!("{page}: {target} has no #{anchor}")),
                    None => drop(checked.attachments.insert(target)),
                },
            }
        }
    }
    checked
}

/// The repository path that a relative link on `page` names, unless it leaves the repository.
pub(super) fn resolve(page: &str, link: &str) -> Option<String> {
    let mut parts: Vec<_> = page.split('/').collect();
    parts.pop();
    for part in link.split('/') {
        match part {
            "." => {}
            ".." => drop(parts.pop()?),
            _ => parts.push(part),
        }
    }
    Some(parts.join("/"))
}

/// The relative targets of the links and pictures in a page's own text, without mdBook's navigation.
fn relative_links(html: &str) -> impl Iterator<Item = &str> {
    let text = html.split_once("<main>").map_or(html, |(_, rest)| rest);
    let text = text.split_once("</main>").map_or(text, |(text, _)| text);
    let tags = text.split('<').filter_map(|rest| Some(rest.split_once('>')?.0));
    let values = tags.filter_map(|tag| tag.split_once(" href=\"").or(tag.split_once(" src=\"")));
    values.filter_map(|(_, value)| value.split('"').next()).filter(|link| !link.contains(':'))
}

fn has_anchor(html: &str, anchor: &str) -> bool {
    html.contains(&format!(" id=\"{anchor}\""))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_files_and_headings_are_reported() {
        let guide = r##"<a href="menu.html"><main><h1 id="top"><a href="#top"> <a href="#gone">
            <a href="../README.html#tour"> <a href="../README.html#top"> <a href="lost.html">
            <img src="chart.svg"> <a href="../../README.html"> <a href="https://example.com/a.html">
            <code>&lt;a href="quoted.html"&gt;</code></main>"##;
        let pages = BTreeMap::from([
            ("README.md".to_owned(), r#"<main><h2 id="tour"></main>"#.to_owned()),
            ("docs/guide.md".to_owned(), guide.to_owned()),
        ]);
        let checked =
            check(&pages, &["README.md", "docs/guide.md", "docs/chart.svg"].map(Into::into));
        assert_eq!(Vec::from_iter(checked.attachments), ["docs/chart.svg"]);
        let expected = [
            "docs/guide.md: docs/guide.md has no #gone",
            "docs/guide.md: README.md has no #top",
            "docs/guide.md: there is no file lost.md",
            "docs/guide.md: there is no file ../../README.md",
        ];
        assert_eq!(checked.broken, expected);
    }
}
