//! Formats the detail fields of audit leaves. The output must be identical on all replicas.

use model_types::Span;

/// The name-value details of an audit leaf. Entries whose value is `None` are omitted.
pub(crate) type Details = Vec<(&'static str, Option<String>)>;

/// The names and values of texts that a caller supplied, which must not appear in the audit log.
pub type SensitiveFields<'a> = Vec<(String, &'a str)>;

pub(crate) fn field<'a>(name: &str, text: &'a str) -> SensitiveFields<'a> {
    vec![(name.to_owned(), text)]
}

#[expect(clippy::unnecessary_wraps, reason = "matches the type of optional details")]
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

/// Formats a list as a comma-separated value for a field of an audit record. Returns `None` for an
/// empty list, so that the field is omitted.
pub(crate) fn non_empty_list(items: impl IntoIterator<Item: ToString>) -> Option<String> {
    list(items).filter(|text| !text.is_empty())
}
