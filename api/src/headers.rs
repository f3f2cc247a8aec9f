//! What the headers of a request say.

use std::net::IpAddr;

use axum::http::header::{AUTHORIZATION, CONTENT_ENCODING, CONTENT_TYPE};
use axum::http::{HeaderMap, HeaderName, HeaderValue, Method};
use bytes::Bytes;
use gateway::{Credential, Reach, Request};
use model_types::{Namespace, OperationId};
use pipeline::Precondition;
use tokio::time::Instant;
use wire::Code;

use crate::conditional;
use crate::problem::{Problem, Refusal};
use crate::route::Route;
use crate::serve::Connection;
use crate::single::only;

/// The longest `X-Request-Id`.
const REQUEST_ID_MAX: usize = 128;

/// The longest `Idempotency-Key`.
const IDEMPOTENCY_KEY_MAX: usize = 255;

/// What the headers of a request say, or what another node read from them.
#[derive(Clone, Debug)]
pub(crate) struct Headers {
    pub(crate) trace: pipeline::Trace,
    pub(crate) credential: Credential,
    pub(crate) source: Option<IpAddr>,
    pub(crate) is_forwarded: bool,
    pub(crate) request_id: String,
    pub(crate) operation: OperationId,
    pub(crate) precondition: Precondition,
    pub(crate) idempotency_key: Option<String>,
    pub(crate) deadline: Instant,
}

impl Headers {
    /// Who asks, and for how long: enough to know the caller.
    pub(crate) fn parse(
        headers: &HeaderMap,
        connection: &Connection,
        request_id: &str,
        operation: OperationId,
        deadline: Instant,
    ) -> Result<Self, Refusal> {
        Ok(Self {
            trace: pipeline::Trace::default(),
            credential: credential(only(headers, &AUTHORIZATION)?, &connection.certificates)?,
            source: connection.source,
            is_forwarded: connection.is_forwarded,
            request_id: request_id.to_owned(),
            operation,
            precondition: Precondition::default(),
            idempotency_key: None,
            deadline,
        })
    }

    /// Adds what a change depends on. What is wrong with it is told only to callers who are known.
    pub(crate) fn read_conditions(
        &mut self,
        headers: &HeaderMap,
        route: &Route,
    ) -> Result<(), Refusal> {
        let name = HeaderName::from_static(wire::header::IDEMPOTENCY_KEY);
        let idempotency_key = only(headers, &name)?.map(idempotency_key);
        self.precondition = conditional::for_change(headers, route)?;
        self.idempotency_key = idempotency_key.transpose()?;
        Ok(())
    }

    /// The request that they belong to, before anything else of it is known.
    pub(crate) fn request(&self) -> Request {
        Request {
            trace: self.trace.clone(),
            credential: self.credential.clone(),
            source: self.source,
            is_forwarded: self.is_forwarded,
            signed: None,
            id: self.request_id.clone(),
            operation: self.operation,
            namespace: Namespace::default(),
            deadline: self.deadline,
            dry_run: false,
            precondition: self.precondition.clone(),
            idempotency: None,
            stale: false,
            reach: Reach::Leader,
            older: None,
        }
    }
}

/// The request id that came, if it is one.
pub(crate) fn request_id(headers: &HeaderMap) -> Option<&HeaderValue> {
    let value = headers.get(wire::header::REQUEST_ID)?;
    let fits = (1..=REQUEST_ID_MAX).contains(&value.len());
    (fits && value.as_bytes().iter().all(u8::is_ascii_graphic)).then_some(value)
}

pub(crate) fn credential(
    authorization: Option<&HeaderValue>,
    certificates: &[Vec<u8>],
) -> Result<Credential, Refusal> {
    let Some(authorization) = authorization else {
        let none = certificates.is_empty();
        return Ok(if none {
            Credential::None
        } else {
            Credential::Certificates(certificates.to_vec())
        });
    };
    let token = match authorization.as_bytes().split_at_checked(7) {
        Some((scheme, token)) if scheme.eq_ignore_ascii_case(b"bearer ") => token.trim_ascii(),
        _ => b"",
    };
    if token.is_empty() {
        let detail = "`Authorization` is `Bearer <token>`";
        return Err(Problem::because(Code::Unauthenticated, detail).into());
    }
    Ok(Credential::Bearer(token.to_vec().into()))
}

fn idempotency_key(value: &HeaderValue) -> Result<String, Refusal> {
    let text = value.to_str().ok().filter(|text| !text.is_empty());
    match text {
        Some(text) if text.len() <= IDEMPOTENCY_KEY_MAX => Ok(text.to_owned()),
        Some(text) => Err(Refusal::invalid(format!(
            "`Idempotency-Key` has at most {IDEMPOTENCY_KEY_MAX} characters, got {}",
            text.len()
        ))),
        None => Err(Refusal::malformed("`Idempotency-Key` is visible ASCII")),
    }
}

/// The media type and the coding of a body, when there is one.
pub(crate) fn check_content(
    method: &Method,
    headers: &HeaderMap,
    body: &Bytes,
) -> Result<(), Refusal> {
    if body.is_empty() {
        return Ok(());
    }
    let codings = headers.get_all(CONTENT_ENCODING).iter();
    let codings = codings.flat_map(|value| value.as_bytes().split(|byte| *byte == b','));
    let mut codings = codings.map(<[u8]>::trim_ascii).filter(|coding| !coding.is_empty());
    if codings.any(|coding| !coding.eq_ignore_ascii_case(b"identity")) {
        return Err(Problem::coded().into());
    }
    let value = headers.get(CONTENT_TYPE).map_or(&b""[..], HeaderValue::as_bytes);
    let mut parts = value.split(|byte| *byte == b';').map(<[u8]>::trim_ascii);
    let essence = parts.next().unwrap_or_default();
    let is_patch = method == Method::PATCH && essence.eq_ignore_ascii_case(MERGE_PATCH.as_bytes());
    if !essence.eq_ignore_ascii_case(b"application/json") && !is_patch {
        let detail = "a body has the header `Content-Type: application/json`";
        return Err(Problem::because(Code::UnsupportedMediaType, detail).into());
    }
    // JSON is UTF-8 (RFC 8259); where a body is, it is no matter what its sender calls it.
    if parts.any(is_other_charset) && std::str::from_utf8(body).is_err() {
        return Err(Problem::because(Code::UnsupportedMediaType, "JSON is in UTF-8").into());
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
    use super::*;
    use crate::problem::told;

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
            assert_eq!(told(bearer(bad).unwrap_err()).0, 401, "{bad}");
        }
        let chain = [b"der".to_vec()];
        let shown = Credential::Certificates(chain.to_vec());
        assert_eq!(credential(None, &chain).unwrap(), shown);
        assert_eq!(credential(None, &[]).unwrap(), Credential::None);
        // Whoever names a credential never acts under that of the connection.
        assert_eq!(credential(Some(&header("Bearer t0ken")), &chain).unwrap(), text);
        assert_eq!(told(credential(Some(&header("Basic dDp0")), &chain).unwrap_err()).0, 401);
    }

    #[test]
    fn a_header_with_two_values_is_refused() {
        let of = |values: &[&'static str]| {
            let headers: HeaderMap =
                values.iter().map(|value| (AUTHORIZATION, header(value))).collect();
            match only(&headers, &AUTHORIZATION) {
                Ok(value) => Ok(value.cloned()),
                Err(refusal) => Err(told(refusal)),
            }
        };
        assert_eq!(of(&[]).unwrap(), None);
        assert_eq!(of(&["Bearer a", "Bearer a"]).unwrap(), Some(header("Bearer a")));
        let (status, detail) = of(&["Bearer a", "Bearer b"]).unwrap_err();
        assert!(status == 400 && detail.contains("`authorization`"), "{detail}");
    }

    #[test]
    fn idempotency_keys_and_request_ids_have_limits() {
        let long = HeaderValue::try_from("k".repeat(255)).unwrap();
        assert_eq!(idempotency_key(&long).unwrap().len(), 255);
        let longer = HeaderValue::try_from("k".repeat(256)).unwrap();
        let (status, detail) = told(idempotency_key(&longer).unwrap_err());
        assert!(status == 422 && detail.contains("255") && detail.contains("256"), "{detail}");
        assert_eq!(told(idempotency_key(&header("")).unwrap_err()).0, 400);

        let id = |value: &str| {
            let value = HeaderValue::try_from(value.to_owned()).unwrap();
            let headers =
                HeaderMap::from_iter([(wire::header::REQUEST_ID.parse().unwrap(), value)]);
            request_id(&headers).is_some()
        };
        assert!(id("a") && id(&"a".repeat(128)));
        assert!(!id("") && !id(&"a".repeat(129)) && !id("a b") && !id("\u{e9}"));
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
    fn no_coding_is_read() {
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
