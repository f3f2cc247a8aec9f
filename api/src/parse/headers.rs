//! Parses the credential, idempotency and content headers of a request.

use axum::http::header::{CONTENT_ENCODING, CONTENT_TYPE};
use axum::http::{HeaderMap, HeaderName, HeaderValue, Method};
use bytes::Bytes;
use gateway::Credential;
use pipeline::Precondition;
use wire::Code;

use crate::parse::conditional;
use crate::parse::unique_header::unique_header;
use crate::problem::{ApiError, Problem};
use crate::routes::route::Route;

/// The maximum length of an `Idempotency-Key` header.
const IDEMPOTENCY_KEY_MAX: usize = 255;

/// The headers that make a change conditional or idempotent.
#[derive(Clone, Debug, Default)]
pub(crate) struct ChangeHeaders {
    pub(crate) precondition: Precondition,
    pub(crate) idempotency_key: Option<String>,
}

impl ChangeHeaders {
    pub(crate) fn parse(headers: &HeaderMap, route: &Route) -> Result<Self, ApiError> {
        let name = HeaderName::from_static(wire::header::IDEMPOTENCY_KEY);
        let idempotency_key = unique_header(headers, &name)?.map(idempotency_key);
        let precondition = conditional::for_change(headers, route)?;
        Ok(Self { precondition, idempotency_key: idempotency_key.transpose()? })
    }
}

pub(crate) fn credential(
    authorization: Option<&HeaderValue>,
    certificates: &[Vec<u8>],
) -> Result<Credential, ApiError> {
    let Some(authorization) = authorization else {
        return Ok(Credential::new(None, certificates));
    };
    let token = match authorization.as_bytes().split_at_checked(7) {
        Some((scheme, token)) if scheme.eq_ignore_ascii_case(b"bearer ") => token.trim_ascii(),
        _ => b"",
    };
    if token.is_empty() {
        let detail = "`Authorization` must be `Bearer <token>`";
        return Err(Problem::with_detail(Code::Unauthenticated, detail).into());
    }
    Ok(Credential::new(Some(token), certificates))
}

fn idempotency_key(value: &HeaderValue) -> Result<String, ApiError> {
    let text = value.to_str().ok().filter(|text| !text.is_empty());
    match text {
        Some(text) if text.len() <= IDEMPOTENCY_KEY_MAX => Ok(text.to_owned()),
        Some(text) => Err(ApiError::invalid(format!(
            "`Idempotency-Key` must have at most {IDEMPOTENCY_KEY_MAX} characters, got {}",
            text.len()
        ))),
        None => Err(ApiError::malformed("`Idempotency-Key` must be visible ASCII")),
    }
}

/// Checks that a non-empty body is declared as uncompressed JSON.
pub(crate) fn check_content(
    method: &Method,
    headers: &HeaderMap,
    body: &Bytes,
) -> Result<(), ApiError> {
    if body.is_empty() {
        return Ok(());
    }
    let codings = headers.get_all(CONTENT_ENCODING).iter();
    let codings = codings.flat_map(|value| value.as_bytes().split(|byte| *byte == b','));
    let mut codings = codings.map(<[u8]>::trim_ascii).filter(|coding| !coding.is_empty());
    if codings.any(|coding| !coding.eq_ignore_ascii_case(b"identity")) {
        return Err(Problem::unsupported_encoding().into());
    }
    let value = headers.get(CONTENT_TYPE).map_or(&b""[..], HeaderValue::as_bytes);
    let mut parts = value.split(|byte| *byte == b';').map(<[u8]>::trim_ascii);
    let essence = parts.next().unwrap_or_default();
    let is_patch = method == Method::PATCH && essence.eq_ignore_ascii_case(MERGE_PATCH.as_bytes());
    if !essence.eq_ignore_ascii_case(b"application/json") && !is_patch {
        let detail = "a request with a body must have `Content-Type: application/json`";
        return Err(Problem::with_detail(Code::UnsupportedMediaType, detail).into());
    }
    // JSON must be UTF-8 (RFC 8259). A body that is valid UTF-8 is accepted with any declared
    // charset.
    if parts.any(is_other_charset) && std::str::from_utf8(body).is_err() {
        return Err(
            Problem::with_detail(Code::UnsupportedMediaType, "JSON must be in UTF-8").into()
        );
    }
    Ok(())
}

fn is_other_charset(parameter: &[u8]) -> bool {
    let Some((name, charset)) = parameter.split_at_checked(8) else { return false };
    let charset = charset.trim_ascii().trim_ascii_start();
    let charset =
        charset.strip_prefix(b"\"").and_then(|it| it.strip_suffix(b"\"")).unwrap_or(charset);
    name.eq_ignore_ascii_case(b"charset=") && !charset.eq_ignore_ascii_case(b"utf-8")
}

pub(crate) const MERGE_PATCH: &str = "application/merge-patch+json";

#[cfg(test)]
mod tests {
    use axum::http::header::AUTHORIZATION;

    use super::*;
    use crate::problem::status_and_detail;

    fn header(text: &'static str) -> HeaderValue {
        HeaderValue::from_static(text)
    }

    #[test]
    fn credentials() {
        let bearer = |text| credential(Some(&header(text)), &[]);
        let text = Credential::Bearer(b"t0ken".to_vec().into());
        for good in ["Bearer t0ken", "bearer t0ken", "BEARER  t0ken "] {
            assert_eq!(bearer(good).unwrap(), text, "{good}");
        }
        for bad in ["Bearer", "Bearer ", "Basic dDp0", "t0ken", ""] {
            assert_eq!(status_and_detail(bearer(bad).unwrap_err()).0, 401, "{bad}");
        }
        let chain = [b"der".to_vec()];
        let certificate = Credential::Certificates(chain.to_vec());
        assert_eq!(credential(None, &chain).unwrap(), certificate);
        assert_eq!(credential(None, &[]).unwrap(), Credential::None);
        // With an `Authorization` header, even an invalid one, the client certificate is never
        // used.
        assert_eq!(credential(Some(&header("Bearer t0ken")), &chain).unwrap(), text);
        assert_eq!(
            status_and_detail(credential(Some(&header("Basic dDp0")), &chain).unwrap_err()).0,
            401
        );
    }

    #[test]
    fn a_header_with_two_values_is_rejected() {
        let parse = |values: &[&'static str]| {
            let headers: HeaderMap =
                values.iter().map(|value| (AUTHORIZATION, header(value))).collect();
            match unique_header(&headers, &AUTHORIZATION) {
                Ok(value) => Ok(value.cloned()),
                Err(error) => Err(status_and_detail(error)),
            }
        };
        assert_eq!(parse(&[]).unwrap(), None);
        assert_eq!(parse(&["Bearer a", "Bearer a"]).unwrap(), Some(header("Bearer a")));
        let (status, detail) = parse(&["Bearer a", "Bearer b"]).unwrap_err();
        assert!(status == 400 && detail.contains("`authorization`"), "{detail}");
    }

    #[test]
    fn idempotency_keys_have_limits() {
        let long = HeaderValue::try_from("k".repeat(255)).unwrap();
        assert_eq!(idempotency_key(&long).unwrap().len(), 255);
        let longer = HeaderValue::try_from("k".repeat(256)).unwrap();
        let (status, detail) = status_and_detail(idempotency_key(&longer).unwrap_err());
        assert!(status == 422 && detail.contains("255") && detail.contains("256"), "{detail}");
        assert_eq!(status_and_detail(idempotency_key(&header("")).unwrap_err()).0, 400);
    }

    #[test]
    fn media_types() {
        let check = |method, value: Option<&'static str>, body: &'static [u8]| {
            let headers = value.map(|value| (CONTENT_TYPE, header(value)));
            let body = Bytes::from_static(body);
            check_content(&method, &headers.into_iter().collect(), &body).is_ok()
        };
        assert!(check(Method::POST, Some("application/json"), b"{}"));
        assert!(check(Method::POST, Some("Application/JSON; charset=utf-8"), b"{}"));
        assert!(check(Method::POST, None, b""));
        assert!(check(Method::PATCH, Some("application/merge-patch+json"), b"{}"));
        assert!(!check(Method::POST, Some("application/merge-patch+json"), b"{}"));
        assert!(!check(Method::POST, Some("text/plain"), b"{}"));
        assert!(!check(Method::POST, Some("application/jsonx"), b"{}"));
        assert!(!check(Method::POST, None, b"{}"));
        assert!(check(Method::POST, Some("application/json;charset=\"UTF-8\""), "ä".as_bytes()));
        assert!(check(Method::POST, Some("application/json; charset=latin1"), b"{}"));
        assert!(!check(Method::POST, Some("application/json; charset=latin1"), b"\xe4"));
    }

    #[test]
    fn compressed_bodies_are_rejected() {
        let check = |coding| {
            let headers =
                [(CONTENT_ENCODING, header(coding)), (CONTENT_TYPE, header("application/json"))];
            let body = Bytes::from_static(b"{}");
            check_content(&Method::POST, &headers.into_iter().collect(), &body)
        };
        assert!(check("identity").is_ok() && check("Identity, identity").is_ok());
        for coding in ["gzip", "identity, gzip", "br", "x"] {
            let reply = check(coding).unwrap_err().reply("r-1");
            let reply = reply.into_response(header("r-1"), model_types::NodeId(1));
            assert_eq!(reply.status(), 415, "{coding}");
            assert_eq!(reply.headers()["accept-encoding"], "identity");
        }
    }
}
