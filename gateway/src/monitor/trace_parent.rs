//! Parses the `traceparent` header of W3C Trace Context.

use std::num::NonZeroU64;

use axum::http::{HeaderMap, HeaderName};

static HEADER: HeaderName = HeaderName::from_static("traceparent");

/// The caller's span. The header's flags are left out, because callers must not control sampling.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct TraceParent {
    pub(crate) trace_id: [u8; 16],
    pub(crate) span_id: NonZeroU64,
}

impl TraceParent {
    /// An invalid or repeated header is ignored, as the standard requires.
    pub(crate) fn from_headers(headers: &HeaderMap) -> Option<Self> {
        let mut values = headers.get_all(&HEADER).iter();
        Self::parse(values.next()?.as_bytes()).filter(|_| values.next().is_none())
    }

    fn parse(text: &[u8]) -> Option<Self> {
        let (known, rest) = text.split_first_chunk::<55>()?;
        let version = hexadecimal(&known[..2])?;
        let trace_id = u128::from(hexadecimal(&known[3..19])?) << 64
            | u128::from(hexadecimal(&known[19..35])?);
        let span_id = NonZeroU64::new(hexadecimal(&known[36..52])?)?;
        let is_valid = [known[2], known[35], known[52]] == *b"---"
            && hexadecimal(&known[53..]).is_some()
            && trace_id != 0
            && version != 0xff
            // A later version may append fields.
            && (rest.is_empty() || (version > 0 && rest.starts_with(b"-")));
        is_valid.then_some(Self { trace_id: trace_id.to_be_bytes(), span_id })
    }
}

/// Reads up to 16 lowercase digits.
fn hexadecimal(digits: &[u8]) -> Option<u64> {
    digits.iter().try_fold(0, |number, digit| match digit {
        b'0'..=b'9' => Some(number << 4 | u64::from(digit - b'0')),
        b'a'..=b'f' => Some(number << 4 | u64::from(digit - b'a' + 10)),
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const TRACE: &str = "0af7651916cd43dd8448eb211c80319c";
    const SPAN: &str = "b7ad6b7169203331";

    #[test]
    fn only_a_single_valid_header_is_accepted() {
        for (lines, is_valid) in [
            (format!("00-{TRACE}-{SPAN}-01"), true),
            (format!("00-{TRACE}-{SPAN}-00"), true),
            (format!("01-{TRACE}-{SPAN}-01-more"), true),
            (format!("01-{TRACE}-{SPAN}-01more"), false),
            (format!("00-{TRACE}-{SPAN}-01-more"), false),
            (format!("ff-{TRACE}-{SPAN}-01"), false),
            (format!("00-{TRACE}-{SPAN}-0"), false),
            (format!("00-{TRACE}-{SPAN}-\u{e9}"), false),
            (format!("00-{TRACE}_{SPAN}-01"), false),
            (format!("00-{TRACE}-{SPAN}-01").to_uppercase(), false),
            (format!("00-{:032}-{SPAN}-01", 0), false),
            (format!("00-{TRACE}-{:016}-01", 0), false),
            (format!("00-{TRACE}-{SPAN}-01\n").repeat(2), false),
        ] {
            let headers =
                lines.lines().map(|line| (HEADER.clone(), line.as_bytes().try_into().unwrap()));
            let parsed = TraceParent::from_headers(&headers.collect()).map(|parent| {
                format!("{}-{:x}", pipeline::id_to_hex(&parent.trace_id), parent.span_id)
            });
            assert_eq!(parsed, is_valid.then(|| format!("{TRACE}-{SPAN}")), "{lines}");
        }
    }
}
