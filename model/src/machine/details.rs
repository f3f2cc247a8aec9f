//! The details of a leaf, as every replica writes them.

use model_types::Span;

/// Those without a value are left out.
pub(crate) type Details = Vec<(&'static str, Option<String>)>;

#[expect(clippy::unnecessary_wraps, reason = "it stands among details that may be absent")]
pub(crate) fn text(value: impl std::fmt::Display) -> Option<String> {
    Some(format!("{value}"))
}

pub(crate) fn span(span: Option<Span>) -> Option<String> {
    span.map(
        |Span(ms)| if ms % 1_000 == 0 { format!("{}s", ms / 1_000) } else { format!("{ms}ms") },
    )
}

pub(crate) fn list(items: impl IntoIterator<Item: ToString>) -> Option<String> {
    text(items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>().join(","))
}

/// Left out where it is empty.
pub(crate) fn listed(items: impl IntoIterator<Item: ToString>) -> Option<String> {
    list(items).filter(|text| !text.is_empty())
}
