//! Maps every error to one of ACME's problem documents (RFC 8555, section 6.7).

use axum::http::header::{CONTENT_TYPE, RETRY_AFTER};
use axum::http::{HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use gateway::http::UnauthenticatedMarker;
use gateway::{AcmeProblem, AcmeResource, BodyError, GatewayError, Jws, JwsError};
use pipeline::Error;
use serde_json::{Value, json};

const BAD_ALGORITHM: &str = "badSignatureAlgorithm";

#[derive(Debug)]
pub(crate) struct Problem {
    status: StatusCode,
    kind: &'static str,
    detail: String,
}

impl Problem {
    fn new(status: StatusCode, kind: &'static str, detail: impl Into<String>) -> Self {
        Self { status, kind, detail: detail.into() }
    }

    pub(crate) fn not_found() -> Self {
        Self::new(StatusCode::NOT_FOUND, "malformed", "there is no such resource")
    }

    pub(crate) fn wrong_method() -> Self {
        Self::new(
            StatusCode::METHOD_NOT_ALLOWED,
            "malformed",
            "the resource does not support this method",
        )
    }

    pub(crate) fn wrong_media_type() -> Self {
        Self::new(
            StatusCode::UNSUPPORTED_MEDIA_TYPE,
            "malformed",
            "the body must be application/jose+json",
        )
    }

    pub(crate) fn wrong_url() -> Self {
        Self::new(
            StatusCode::FORBIDDEN,
            "unauthorized",
            "the signed `url` must be the request's URL",
        )
    }

    /// Explains a failed registration. The explanation depends only on the client's own `payload`,
    /// so it reveals nothing about existing accounts.
    pub(crate) fn for_request(self, resource: AcmeResource, payload: &Value) -> Self {
        if self.status != StatusCode::UNAUTHORIZED || resource != AcmeResource::NewAccount {
            self
        } else if payload["onlyReturnExisting"] == true {
            Self::new(StatusCode::BAD_REQUEST, "accountDoesNotExist", "this key has no account")
        } else if payload["externalAccountBinding"].is_null() {
            let detail = "give the client the `kid` and the `hmac_key` of an ACME binding";
            Self::new(StatusCode::BAD_REQUEST, "externalAccountRequired", detail)
        } else {
            Self {
                detail: "the `kid` or the `hmac_key` is wrong, or the binding was deleted".into(),
                ..self
            }
        }
    }
}

impl From<JwsError> for Problem {
    fn from(error: JwsError) -> Self {
        let (kind, detail) = match error {
            JwsError::Malformed(reason) => {
                ("malformed", format!("the body is not a valid JWS: {reason}"))
            }
            JwsError::Algorithm => (BAD_ALGORITHM, "`alg` is not supported".into()),
            JwsError::Key => {
                let kinds =
                    "RSA with 2048, 3072 or 4096 bits, ECDSA on P-256, P-384 or P-521, or Ed25519";
                ("badPublicKey", format!("the key must be {kinds}"))
            }
        };
        Self::new(StatusCode::BAD_REQUEST, kind, detail)
    }
}

impl From<GatewayError> for Problem {
    fn from(error: GatewayError) -> Self {
        let (status, kind, detail) = match error {
            GatewayError::Service(error) => return error.into(),
            GatewayError::TooManyFailures | GatewayError::Body(BodyError::BudgetExhausted) => (
                StatusCode::TOO_MANY_REQUESTS,
                "rateLimited",
                "there are too many unauthenticated requests",
            ),
            GatewayError::Body(BodyError::TooLarge { .. }) => {
                (StatusCode::PAYLOAD_TOO_LARGE, "malformed", "the body must have at most 128 KiB")
            }
            GatewayError::Body(BodyError::Incomplete | BodyError::TimedOut) => {
                (StatusCode::BAD_REQUEST, "malformed", "the body is incomplete")
            }
            GatewayError::Redirect { .. }
            | GatewayError::UnsupportedByLeader
            | GatewayError::LegacyResponse(_)
            | GatewayError::MissingCredential => (
                StatusCode::SERVICE_UNAVAILABLE,
                "serverInternal",
                "the leader runs an older release",
            ),
        };
        Self::new(status, kind, detail)
    }
}

impl From<Error> for Problem {
    fn from(error: Error) -> Self {
        let (status, kind) = match (&error, AcmeProblem::of(&error)) {
            (_, Some(kind @ AcmeProblem::OrderNotReady)) => (StatusCode::FORBIDDEN, kind.as_str()),
            (_, Some(kind)) => (StatusCode::BAD_REQUEST, kind.as_str()),
            (Error::Unauthenticated, _) => {
                let detail = "the signature is wrong, or the account does not exist any more";
                return Self::new(StatusCode::UNAUTHORIZED, "unauthorized", detail);
            }
            (Error::Internal(reason), _) => {
                tracing::error!(reason, "an ACME request failed");
                return Self::new(
                    StatusCode::INTERNAL_SERVER_ERROR,
                    "serverInternal",
                    "internal error",
                );
            }
            (Error::WrongState(_), _) => (StatusCode::FORBIDDEN, "unauthorized"),
            _ if error.is_denial() => (StatusCode::FORBIDDEN, "unauthorized"),
            (Error::NotFound(_), _) => (StatusCode::NOT_FOUND, "malformed"),
            (Error::Invalid(_), _) => (StatusCode::BAD_REQUEST, "malformed"),
            (Error::QuotaExceeded(_) | Error::RateLimited(_), _) => {
                (StatusCode::TOO_MANY_REQUESTS, "rateLimited")
            }
            _ => (StatusCode::SERVICE_UNAVAILABLE, "serverInternal"),
        };
        Self::new(status, kind, error.to_string())
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let Self { status, kind, detail } = self;
        let mut body = json!({"type": format!("urn:ietf:params:acme:error:{kind}"), "detail": detail, "status": status.as_u16()});
        if kind == BAD_ALGORITHM {
            body["algorithms"] = Jws::algorithms().collect();
        }
        let mut response = (status, [(CONTENT_TYPE, "application/problem+json")], body.to_string())
            .into_response();
        if matches!(status, StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE) {
            let seconds = if status == StatusCode::TOO_MANY_REQUESTS { "60" } else { "1" };
            response.headers_mut().insert(RETRY_AFTER, HeaderValue::from_static(seconds));
        }
        if status == StatusCode::UNAUTHORIZED {
            response.extensions_mut().insert(UnauthenticatedMarker);
        }
        response
    }
}
