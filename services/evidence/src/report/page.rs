//! The frame and the tables of a printable page that loads nothing and has no script.

use std::collections::BTreeMap;
use std::fmt::Display;

use maud::{DOCTYPE, Markup, PreEscaped, html};
use values::Time;

/// Browsers cannot print much longer tables.
const ROWS_MAX: usize = 2_000;

/// Returns a complete HTML document with `title` as its main heading.
pub(crate) fn document(title: &str, created_at: Time, body: &Markup) -> String {
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'";
                title { (title) ", " (created_at) }
                style { (PreEscaped(include_str!("style.css"))) }
            }
            body { h1 { (title) } (body) }
        }
    };
    page.into_string() + "\n"
}

/// Renders a table with a title. Each column is `heading => { markup }`, so that a cell cannot
/// appear under the wrong heading.
macro_rules! table {
    ($title:expr, $rows:expr, |$row:pat_param| $($heading:literal => $cell:tt)+) => {
        $crate::report::page::render_table(
            $title,
            &[$($heading),+],
            &mut IntoIterator::into_iter($rows).map(|$row| vec![$(maud::html! $cell),+]),
        )
    };
}
pub(crate) use table;

/// The part of `table!` that does not depend on the type of the rows.
pub(crate) fn render_table(
    title: &str,
    headings: &[&str],
    rows: &mut dyn ExactSizeIterator<Item = Vec<Markup>>,
) -> Markup {
    let count = rows.len();
    html! {
        h3 { (title) }
        @if count > ROWS_MAX { p { b { "These are the first " (ROWS_MAX) " of " (count) " rows. The JSON file has all of them." } } }
        @if count == 0 { p.note { "None." } } @else {
            table {
                thead { tr { @for heading in headings { th scope="col" { (heading) } } } }
                tbody { @for cells in rows.take(ROWS_MAX) { "\n" tr { @for cell in cells { td { (cell) } } } } }
            }
        }
    }
}

/// Returns a principal's name, or its id if `names` does not have it.
pub(crate) fn name<'a>(names: &'a BTreeMap<String, String>, id: &'a str) -> &'a str {
    names.get(id).map_or(id, String::as_str)
}

/// Shows a principal's name above its id, because names are not unique.
pub(crate) fn principal(names: &BTreeMap<String, String>, id: &str) -> Markup {
    html! { (name(names, id)) @if names.contains_key(id) { small { (id) } } }
}

pub(crate) fn time(at: Time) -> Markup {
    html! { time { (at.to_string()[..19].replace('T', " ")) } }
}

pub(crate) fn optional_time(at: Option<Time>) -> Markup {
    at.map_or_else(|| html! { "-" }, time)
}

pub(crate) fn words(identifier: impl Display) -> String {
    identifier.to_string().replace('_', " ")
}

pub(crate) fn list(items: impl IntoIterator<Item: Display>) -> String {
    let items: Vec<_> = items.into_iter().map(|item| item.to_string()).collect();
    if items.is_empty() { "none".into() } else { items.join(", ") }
}
