//! Parses the `page_size` and `page_token` parameters of list requests.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use pipeline::Page;
use wire::{PAGE_SIZE_DEFAULT, PAGE_SIZE_MAX};

use crate::parse::request::{RestRequest, number};
use crate::problem::ApiError;
use crate::routes::route::Parameter;

pub(crate) const SIZE: Parameter =
    Parameter { name: "page_size", values: &[], description: "1 to 1000; the default is 100" };
pub(crate) const TOKEN: Parameter = Parameter {
    name: "page_token",
    values: &[],
    description: "The `next_page_token` of the previous page",
};
/// The query parameters of a list that has no filters.
pub(crate) const PAGE: &[Parameter] = &[SIZE, TOKEN];

pub(crate) fn page(call: &RestRequest) -> Result<Page, ApiError> {
    let size = call.parameter(SIZE.name).map_or(Ok(PAGE_SIZE_DEFAULT as usize), size)?;
    let after = call.parameter(TOKEN.name).map(decode_token).transpose()?;
    Ok(Page { size, after })
}

/// Encodes the last entry of a page as an opaque page token.
pub(crate) fn token(last: Option<String>) -> Option<String> {
    last.map(|last| URL_SAFE_NO_PAD.encode(last))
}

fn size(text: &str) -> Result<usize, ApiError> {
    let max = PAGE_SIZE_MAX as usize;
    match number::<usize>(text) {
        Some(size) if (1..=max).contains(&size) => Ok(size),
        Some(size) => {
            Err(ApiError::invalid(format!("`page_size` is {size}, but must be 1 to {max}")))
        }
        None => Err(ApiError::malformed("`page_size` must be a number")),
    }
}

fn decode_token(token: &str) -> Result<String, ApiError> {
    let bytes = URL_SAFE_NO_PAD.decode(token).ok();
    bytes.and_then(|bytes| String::from_utf8(bytes).ok()).ok_or_else(|| {
        ApiError::malformed("`page_token` must be a `next_page_token` from this list")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tokens_round_trip() {
        let given = token(Some("payments.card-pan_v2".to_owned())).unwrap();
        assert_eq!(decode_token(&given).unwrap(), "payments.card-pan_v2");
        assert!(decode_token("***").is_err());
        assert_eq!(token(None), None);
    }

    #[test]
    fn sizes_have_bounds() {
        assert_eq!(size("1").unwrap(), 1);
        assert_eq!(size("1000").unwrap(), 1000);
        for bad in ["0", "1001", "-1", "x", ""] {
            assert!(size(bad).is_err(), "{bad}");
        }
    }
}
