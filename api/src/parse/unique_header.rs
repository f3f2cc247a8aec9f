//! Headers that a request has once.

use axum::http::{HeaderMap, HeaderName, HeaderValue};

use crate::problem::ApiError;

/// The value of a header. Of two that differ nobody can know which one was meant.
pub(crate) fn only<'a>(
    headers: &'a HeaderMap,
    name: &HeaderName,
) -> Result<Option<&'a HeaderValue>, ApiError> {
    let mut values = headers.get_all(name).iter();
    let first = values.next();
    if values.any(|other| Some(other) != first) {
        return Err(ApiError::malformed(format!("the header `{name}` has two values")));
    }
    Ok(first)
}
