//! Maps every error to one of ACME's problem documents (RFC 8555, section 6.7).

use axum::http::header::{CONTENT_TYPE, RETRY_AFTER};
use axum::http::{HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use gateway::http::UnauthenticatedMarker;
use gateway::{AcmeResource, BodyError, GatewayError, Jws, JwsError};
use pipeline::{AcmeProblem, Error};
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
            GatewayError::NotMigrated => {
                (StatusCode::SERVICE_UNAVAILABLE, "serverInternal", gateway::NOT_MIGRATED)
            }
            GatewayError::Redirect { .. }
            | GatewayError::UnsupportedByLeader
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
            (Error::WrongState(_) | Error::LimitReached, _) => {
                (StatusCode::FORBIDDEN, "unauthorized")
            }
            _ if error.is_denial() => (StatusCode::FORBIDDEN, "unauthorized"),
            (Error::NotFound(_), _) => (StatusCode::NOT_FOUND, "malformed"),
            (Error::Invalid(_), _) => (StatusCode::BAD_REQUEST, "malformed"),
            // A busy node must not make a client wait as long as a quota does.
            (Error::QuotaExceeded(_) | Error::RateLimited(_), _) if error.subcode().is_none() => {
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
        // RFC 8555, section 6.2, requires this error to list the supported algorithms.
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_error_has_an_acme_status_and_type() {
        let service = GatewayError::Service;
        let field = |name: &str| service(Error::invalid_field(name, "wrong"));
        for (error, status, kind) in [
            (service(AcmeProblem::BadNonce.error("wrong")), 400, "badNonce"),
            (service(AcmeProblem::BadCsr.error("wrong")), 400, "badCSR"),
            (service(AcmeProblem::OrderNotReady.error("wrong")), 403, "orderNotReady"),
            (field("ttl"), 400, "malformed"),
            (service(Error::Unauthenticated), 401, "unauthorized"),
            (service(Error::Forbidden), 403, "unauthorized"),
            (service(Error::Frozen), 403, "unauthorized"),
            (service(Error::WrongState("the CA is disabled".into())), 403, "unauthorized"),
            (service(Error::NotFound("the order".into())), 404, "malformed"),
            (service(Error::QuotaExceeded("orders".into())), 429, "rateLimited"),
            (service(Error::HsmUnavailable), 503, "serverInternal"),
            (GatewayError::TooManyFailures, 429, "rateLimited"),
            (GatewayError::Body(BodyError::TooLarge { max_bytes: 1 }), 413, "malformed"),
            (GatewayError::Body(BodyError::TimedOut), 400, "malformed"),
            (GatewayError::UnsupportedByLeader, 503, "serverInternal"),
        ] {
            let problem = Problem::from(error.clone());
            assert_eq!((problem.status.as_u16(), problem.kind), (status, kind), "{error:?}");
        }
    }

    #[test]
    fn only_a_failed_registration_is_explained_by_its_payload() {
        use AcmeResource::{NewAccount, NewOrder};
        use Error::{Forbidden, Unauthenticated};
        for (error, resource, payload, expected) in [
            (
                Unauthenticated,
                NewAccount,
                json!({"onlyReturnExisting": true}),
                (400, "accountDoesNotExist"),
            ),
            (Unauthenticated, NewAccount, json!({}), (400, "externalAccountRequired")),
            (
                Unauthenticated,
                NewAccount,
                json!({"externalAccountBinding": {}}),
                (401, "unauthorized"),
            ),
            (Unauthenticated, NewOrder, json!({}), (401, "unauthorized")),
            (Forbidden, NewAccount, json!({}), (403, "unauthorized")),
        ] {
            let problem = Problem::from(error).for_request(resource, &payload);
            assert_eq!((problem.status.as_u16(), problem.kind), expected, "{resource} {payload}");
        }
    }

    #[test]
    fn only_a_temporary_problem_asks_for_a_retry() {
        for (error, expected) in [
            (Error::RateLimited("orders".into()), Some("60")),
            (Error::ShuttingDown, Some("1")),
            (Error::SigningTokenUnavailable("release".into()), Some("1")),
            (Error::Forbidden, None),
        ] {
            let response = Problem::from(error).into_response();
            let delay = response.headers().get(RETRY_AFTER).map(|value| value.to_str().unwrap());
            assert_eq!(delay, expected, "{}", response.status());
        }
    }

    async fn document(problem: Problem) -> Value {
        let response = problem.into_response();
        assert_eq!(response.headers()[CONTENT_TYPE], "application/problem+json");
        let body = axum::body::to_bytes(response.into_body(), usize::MAX).await.unwrap();
        serde_json::from_slice(&body).unwrap()
    }

    #[tokio::test]
    async fn a_problem_document_hides_the_reason_for_an_internal_error() {
        let expected = json!({
            "type": "urn:ietf:params:acme:error:serverInternal", "detail": "internal error", "status": 500,
        });
        assert_eq!(document(Error::Internal("a private path".into()).into()).await, expected);
    }

    #[tokio::test]
    async fn only_a_rejected_algorithm_lists_the_supported_ones() {
        let rejected = document(JwsError::Algorithm.into()).await;
        assert_eq!(rejected["type"], "urn:ietf:params:acme:error:badSignatureAlgorithm");
        assert!(rejected["algorithms"].as_array().unwrap().contains(&json!("ES256")));
        assert_eq!(document(JwsError::Key.into()).await.get("algorithms"), None);
    }
}
