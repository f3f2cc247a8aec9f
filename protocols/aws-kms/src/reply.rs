//! Renders responses.

use axum::body::Body;
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderValue, StatusCode};
use axum::response::Response;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use crypto::SecretBytes;
use gateway::SecretOutput;
use pipeline::Error;
use serde_json::{Value, json};
use zeroize::Zeroizing;

use crate::error::{AwsError, Code};

const JSON: &str = "application/x-amz-json-1.1";
const XML: &str = "text/xml";
const STS_NAMESPACE: &str = "https://sts.amazonaws.com/doc/2011-06-15/";

/// A handler's successful response.
pub(crate) enum Reply {
    Empty,
    /// An object, and possibly a further member that is kept out of memory that is not zeroized.
    Json(Value, Option<(&'static str, SecretBytes)>),
    Xml(XmlResult),
}

/// The result of an STS operation. It can contain secrets.
pub(crate) struct XmlResult {
    operation: &'static str,
    elements: Zeroizing<String>,
}

impl XmlResult {
    /// Enough for any response, so that the text is never moved and leaves no copy behind.
    const CAPACITY: usize = 16 * 1024;

    pub(crate) fn new(operation: &'static str) -> Self {
        Self { operation, elements: String::with_capacity(Self::CAPACITY).into() }
    }

    pub(crate) fn text(&mut self, name: &str, text: &str) {
        push_element(&mut self.elements, name, text);
    }

    pub(crate) fn group(&mut self, name: &str, fill: impl FnOnce(&mut Self)) {
        self.elements.extend(["<", name, ">"]);
        fill(self);
        self.elements.extend(["</", name, ">"]);
    }
}

impl From<Value> for Reply {
    fn from(object: Value) -> Self {
        Self::Json(object, None)
    }
}

impl Reply {
    pub(crate) fn with_secret(
        object: Value,
        member: &'static str,
        secret: Option<SecretOutput>,
    ) -> Result<Self, AwsError> {
        match secret {
            Some(SecretOutput::Plain(secret)) => Ok(Self::Json(object, Some((member, secret)))),
            None => Ok(object.into()),
            Some(SecretOutput::Sealed(_)) => {
                Err(Error::Internal("the secret is sealed to no recipient".into()).into())
            }
        }
    }

    pub(crate) fn into_response(self, request_id: &str) -> Response {
        match self {
            Self::Empty => response(StatusCode::OK, JSON, Body::empty()),
            Self::Json(mut object, secret) => {
                drop_nulls(&mut object);
                let text = object.to_string();
                let Some((member, secret)) = secret else {
                    return response(StatusCode::OK, JSON, text.into());
                };
                let mut body = Zeroizing::new(String::with_capacity(
                    text.len() + member.len() + 2 * secret.len() + 16,
                ));
                body.extend(["{\"", member, "\":\""]);
                secret.expose(|bytes| STANDARD.encode_string(bytes, &mut body));
                body.extend(["\"", if text == "{}" { "" } else { "," }, &text[1..]]);
                response(StatusCode::OK, JSON, Bytes::from_owner(body).into())
            }
            Self::Xml(XmlResult { operation, elements }) => {
                let id = element("RequestId", request_id);
                let start =
                    format!("<{operation}Response xmlns=\"{STS_NAMESPACE}\"><{operation}Result>");
                let end = format!(
                    "</{operation}Result><ResponseMetadata>{id}</ResponseMetadata></{operation}Response>"
                );
                let body = Zeroizing::new([&start[..], &elements[..], &end[..]].concat());
                response(StatusCode::OK, XML, Bytes::from_owner(body).into())
            }
        }
    }
}

pub(crate) fn error_response(code: Code, message: &str) -> Response {
    let mut response = response(
        code.status(),
        JSON,
        json!({"__type": code, "message": message}).to_string().into(),
    );
    response.headers_mut().insert("x-amzn-errortype", HeaderValue::from_static(code.as_str()));
    response
}

/// STS has XML errors, and other names for those of authentication.
#[expect(clippy::wildcard_enum_match_arm, reason = "the others keep their status")]
pub(crate) fn sts_error_response(code: Code, message: &str, request_id: &str) -> Response {
    let short = code.as_str().trim_end_matches("Exception");
    let (status, name) = match code {
        Code::UnrecognizedClient => (StatusCode::FORBIDDEN, "InvalidClientTokenId"),
        Code::InvalidSignature => (StatusCode::FORBIDDEN, "SignatureDoesNotMatch"),
        Code::ExpiredToken | Code::MissingAuthenticationToken | Code::AccessDenied => {
            (StatusCode::FORBIDDEN, short)
        }
        Code::Validation => (code.status(), "ValidationError"),
        Code::UnknownOperation => (code.status(), "InvalidAction"),
        _ => (code.status(), short),
    };
    let side = if status.is_server_error() { "Receiver" } else { "Sender" };
    let error =
        [element("Type", side), element("Code", name), element("Message", message)].concat();
    let id = element("RequestId", request_id);
    response(
        status,
        XML,
        format!(
            "<ErrorResponse xmlns=\"{STS_NAMESPACE}\"><Error>{error}</Error>{id}</ErrorResponse>"
        )
        .into(),
    )
}

pub(crate) fn blob(bytes: &[u8]) -> Value {
    STANDARD.encode(bytes).into()
}

/// Seconds since 1970, with milliseconds.
#[expect(clippy::cast_precision_loss, reason = "times have fewer than 53 bits")]
pub(crate) fn timestamp(milliseconds: u64) -> Value {
    (milliseconds as f64 / 1_000.0).into()
}

fn element(name: &str, text: &str) -> String {
    let mut xml = String::new();
    push_element(&mut xml, name, text);
    xml
}

fn push_element(xml: &mut String, name: &str, text: &str) {
    xml.extend(["<", name, ">"]);
    for character in text.chars() {
        match character {
            '&' => xml.push_str("&amp;"),
            '<' => xml.push_str("&lt;"),
            '>' => xml.push_str("&gt;"),
            other => xml.push(other),
        }
    }
    xml.extend(["</", name, ">"]);
}

/// AWS leaves out the members that have no value.
fn drop_nulls(value: &mut Value) {
    if let Value::Object(members) = value {
        members.retain(|_, value| !value.is_null());
        members.values_mut().for_each(drop_nulls);
    } else if let Value::Array(items) = value {
        items.iter_mut().for_each(drop_nulls);
    }
}

fn response(status: StatusCode, content_type: &'static str, body: Body) -> Response {
    let mut response = Response::new(body);
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}
