//! Reads headers that must have only one value.

use axum::http::{HeaderMap, HeaderName, HeaderValue};

use crate::problem::ApiError;

/// Returns the value of a header, and rejects the request as ambiguous if it has differing values.
pub(crate) fn unique_header<'a>(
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
