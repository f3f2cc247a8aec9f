//! Vault's statuses and error texts. Clients look for these texts, so they are Vault's own words.

use axum::http::header::RETRY_AFTER;
use axum::http::{HeaderValue, StatusCode};
use axum::response::Response;
use gateway::http::UnauthenticatedMarker;
use gateway::{AuditTarget, BodyError, GatewayError, RequestError};
use model::Key;
use model_types::{KeyName, State, Version};
use pipeline::{EntityKind, Error, ErrorDetail};
use serde_json::json;

use crate::reply::json_response;
use crate::transit::key_type::type_name;

const PERMISSION_DENIED: &str = "permission denied";
/// Vault Agent logs in again when it sees the second line.
const INVALID_TOKEN: &str = "2 errors occurred:\n\t* permission denied\n\t* invalid token\n\n";
const TOO_OLD: &str = "ciphertext or signature version is disallowed by policy (too old)";

/// Why a request failed.
#[derive(Debug, PartialEq)]
pub(crate) enum VaultError {
    Gateway(GatewayError),
    /// A value of the request is wrong. The gateway authenticates the caller and audits this.
    Invalid(String),
    /// The request has no handler, or cannot be parsed. The gateway authenticates the caller first.
    Unserved(StatusCode, String),
    /// The outcome of a request that the leader has seen. An empty text gives an empty list of errors.
    Final(StatusCode, String),
}

impl From<GatewayError> for VaultError {
    fn from(error: GatewayError) -> Self {
        Self::Gateway(error)
    }
}

impl From<Error> for VaultError {
    fn from(error: Error) -> Self {
        Self::Gateway(error.into())
    }
}

impl VaultError {
    pub(crate) fn invalid(text: impl Into<String>) -> Self {
        Self::Invalid(text.into())
    }

    pub(crate) fn malformed(text: impl Into<String>) -> Self {
        Self::Unserved(StatusCode::BAD_REQUEST, text.into())
    }

    pub(crate) fn rejected(text: impl Into<String>) -> Self {
        Self::Final(StatusCode::BAD_REQUEST, text.into())
    }

    pub(crate) fn absent() -> Self {
        Self::Unserved(StatusCode::NOT_FOUND, String::new())
    }

    pub(crate) fn permission_denied() -> Self {
        Self::Unserved(StatusCode::FORBIDDEN, PERMISSION_DENIED.into())
    }

    pub(crate) fn no_handler(path: &str) -> Self {
        Self::Unserved(
            StatusCode::NOT_FOUND,
            format!("no handler for route {path:?}. route entry not found."),
        )
    }

    pub(crate) fn unsupported_path() -> Self {
        Self::Unserved(StatusCode::NOT_FOUND, "unsupported path".into())
    }

    pub(crate) fn unsupported_operation() -> Self {
        Self::Unserved(StatusCode::METHOD_NOT_ALLOWED, "unsupported operation".into())
    }

    pub(crate) fn not_served() -> Self {
        Self::Unserved(StatusCode::METHOD_NOT_ALLOWED, "not served here: see the native API".into())
    }

    /// The service's error, if this is one.
    pub(crate) fn service(&self) -> Option<&Error> {
        if let Self::Gateway(GatewayError::Service(error)) = self { Some(error) } else { None }
    }

    pub(crate) fn is_missing(&self, kind: EntityKind) -> bool {
        matches!(self.service(), Some(error @ Error::NotFound(_)) if error.detail() == Some(&ErrorDetail::Entity(kind)))
    }

    /// Tells the gateway what to check and to audit before it returns this error.
    pub(crate) fn classify(self, target: impl FnOnce() -> AuditTarget) -> RequestError<Self> {
        match self {
            Self::Gateway(error) => RequestError::Gateway(error),
            Self::Invalid(_) => RequestError::Invalid(self, target().into()),
            Self::Unserved(..) => RequestError::Malformed(self),
            Self::Final(..) => RequestError::Other(self),
        }
    }

    pub(crate) fn status(&self) -> StatusCode {
        self.parts().0
    }

    pub(crate) fn parts(&self) -> (StatusCode, String) {
        match self {
            Self::Gateway(error) => from_gateway(error),
            Self::Invalid(text) => (StatusCode::BAD_REQUEST, text.clone()),
            Self::Unserved(status, text) | Self::Final(status, text) => (*status, text.clone()),
        }
    }

    pub(crate) fn into_response(self) -> Response {
        let (status, text) = self.parts();
        let errors = Vec::from_iter(Some(text).filter(|text| !text.is_empty()));
        let mut body = json!({ "errors": errors });
        if let Some(subcode) = self.service().and_then(Error::subcode) {
            body["subcode"] = subcode.into();
        }
        let mut response = json_response(status, &body);
        if matches!(status, StatusCode::SERVICE_UNAVAILABLE | StatusCode::TOO_MANY_REQUESTS) {
            response.headers_mut().insert(RETRY_AFTER, HeaderValue::from_static("1"));
        }
        if self == Self::Gateway(GatewayError::MissingCredential)
            || self.service() == Some(&Error::Unauthenticated)
        {
            response.extensions_mut().insert(UnauthenticatedMarker);
        }
        response
    }
}

fn from_gateway(error: &GatewayError) -> (StatusCode, String) {
    let (status, text) = match error {
        GatewayError::Service(error) => return from_service(error),
        GatewayError::MissingCredential => (StatusCode::FORBIDDEN, PERMISSION_DENIED),
        GatewayError::TooManyFailures => {
            (StatusCode::TOO_MANY_REQUESTS, "too many failed logins from this address")
        }
        GatewayError::Body(BodyError::TooLarge { max_bytes }) => {
            return (
                StatusCode::PAYLOAD_TOO_LARGE,
                format!("the request body is larger than {max_bytes} bytes"),
            );
        }
        GatewayError::Body(BodyError::BudgetExhausted) => {
            (StatusCode::TOO_MANY_REQUESTS, "the server is busy")
        }
        GatewayError::Body(BodyError::Incomplete | BodyError::TimedOut) => {
            (StatusCode::BAD_REQUEST, "the request body is incomplete")
        }
        GatewayError::NotMigrated => (StatusCode::SERVICE_UNAVAILABLE, gateway::NOT_MIGRATED),
        GatewayError::Redirect { .. } | GatewayError::UnsupportedByLeader => {
            (StatusCode::SERVICE_UNAVAILABLE, "the leader runs an older release")
        }
    };
    (status, text.into())
}

fn from_service(error: &Error) -> (StatusCode, String) {
    let status = match error {
        Error::Unauthenticated => return (StatusCode::FORBIDDEN, INVALID_TOKEN.into()),
        Error::Forbidden => return (StatusCode::FORBIDDEN, PERMISSION_DENIED.into()),
        Error::NotFound(_)
            if error.detail() == Some(&ErrorDetail::Entity(EntityKind::Namespace)) =>
        {
            return (StatusCode::NOT_FOUND, "namespace not found".into());
        }
        Error::NotLeader { .. } => {
            return (StatusCode::SERVICE_UNAVAILABLE, "the cluster has no leader".into());
        }
        Error::Internal(reason) => {
            tracing::error!(reason, "a request to the Vault API failed");
            return (StatusCode::INTERNAL_SERVER_ERROR, "internal error".into());
        }
        Error::NeedsSignatures(_)
        | Error::AboveCeiling(_)
        | Error::Frozen
        | Error::ForbiddenBySetting(_)
        | Error::ApprovalRequired(_)
        | Error::SelfApproval
        | Error::ApprovalExpired => {
            return (StatusCode::FORBIDDEN, format!("{PERMISSION_DENIED}: {error}"));
        }
        Error::NotFound(_)
        | Error::AlreadyExists(_)
        | Error::WrongState(_)
        | Error::AlreadyDone { .. }
        | Error::RevisionMismatch
        | Error::Invalid(_)
        | Error::UnsupportedForKey(_)
        | Error::IdempotencyKeyReused
        | Error::Cryptographic
        | Error::DryRun
        | Error::TooFewSigners { .. }
        | Error::BoundReached
        | Error::LimitReached
        | Error::InUse { .. }
        | Error::InvalidPolicy(_)
        | Error::QuotaExceeded(_) => StatusCode::BAD_REQUEST,
        Error::RateLimited(_) => StatusCode::TOO_MANY_REQUESTS,
        Error::HsmUnavailable
        | Error::SigningTokenUnavailable(_)
        | Error::StorageFull
        | Error::ShuttingDown
        | Error::AuditDegraded(_)
        | Error::Superseded
        | Error::OutdatedLookup
        | Error::NotBackedUp
        | Error::IssuerUnavailable => StatusCode::SERVICE_UNAVAILABLE,
        Error::OutcomeUnknown => StatusCode::GATEWAY_TIMEOUT,
    };
    (status, error.to_string())
}

/// The operations on a key for which Vault words the same error differently.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum KeyOperation {
    Read,
    Encrypt,
    Decrypt,
    Sign,
    Verify,
    Hmac,
    VerifyHmac,
    Rotate,
    Configure,
    Trim,
    Delete,
    ImportVersion,
    Export,
    Backup,
}

/// What a request did with a key, to word its errors.
#[derive(Clone, Copy, Debug)]
pub(crate) struct KeyContext<'a> {
    pub(crate) operation: KeyOperation,
    pub(crate) name: &'a KeyName,
    /// This node's copy of the key. It is used only for errors that the leader gives to authorized callers.
    pub(crate) key: Option<&'a Key>,
    pub(crate) version: Option<Version>,
}

impl KeyContext<'_> {
    /// Replaces a service's error with Vault's, if Vault has one for this case.
    pub(crate) fn explain(self, error: VaultError) -> VaultError {
        let Some(cause) = error.service() else { return error };
        let name = self.name;
        let text = match (cause, cause.detail()) {
            (Error::NotFound(_), Some(ErrorDetail::Entity(EntityKind::Key)))
            | (
                _,
                Some(ErrorDetail::KeyState {
                    state: State::DestructionScheduled | State::Destroyed,
                    version: None,
                }),
            ) => return self.missing_key(),
            (_, Some(ErrorDetail::KeyState { state, version: None })) => {
                format!("key \"{name}\" is {state}")
            }
            (_, Some(ErrorDetail::VersionTooOld)) => self.too_old(),
            (Error::NotFound(_), Some(ErrorDetail::Entity(EntityKind::KeyVersion))) => {
                self.too_new()
            }
            (Error::Invalid(_), Some(ErrorDetail::Field { name })) if name == "context" => {
                "missing 'context' for key derivation; the key was created using a derived key"
                    .into()
            }
            _ => match self.key.and_then(|key| self.depending_on_key(cause, key)) {
                Some(text) => text,
                None => return error,
            },
        };
        VaultError::rejected(text)
    }

    pub(crate) fn missing_key(self) -> VaultError {
        use KeyOperation as Op;
        let name = self.name;
        VaultError::rejected(match self.operation {
            Op::Read | Op::Export => {
                return VaultError::Final(StatusCode::NOT_FOUND, String::new());
            }
            Op::Encrypt | Op::Decrypt | Op::Hmac | Op::VerifyHmac => {
                "encryption key not found".into()
            }
            Op::Sign => "signing key not found".into(),
            Op::Verify => "signature verification key not found".into(),
            Op::Rotate => "key not found".into(),
            Op::Configure => format!("no existing key named {name} could be found"),
            Op::Trim => "invalid key name".into(),
            Op::Delete => format!("error deleting policy {name}: could not delete key; not found"),
            Op::ImportVersion => format!(
                "no key found with name {name}; to import a new key, use the import/ endpoint"
            ),
            Op::Backup => format!("key \"{name}\" not found"),
        })
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "the others share one text")]
    fn too_old(self) -> String {
        match self.operation {
            KeyOperation::Encrypt => {
                "requested version for encryption is less than the minimum encryption key version"
            }
            KeyOperation::Sign => {
                "requested version for signing is less than the minimum encryption key version"
            }
            KeyOperation::Hmac => "cannot generate HMAC: version is too old (disallowed by policy)",
            KeyOperation::VerifyHmac => {
                "cannot verify HMAC: version is too old (disallowed by policy)"
            }
            KeyOperation::Export => "version for export is below minimum decryption version",
            _ => TOO_OLD,
        }
        .into()
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "the others share one text")]
    fn too_new(self) -> String {
        match self.operation {
            KeyOperation::Encrypt => {
                "requested version for encryption is higher than the latest key version"
            }
            KeyOperation::Sign => {
                "requested version for signing is higher than the latest key version"
            }
            KeyOperation::Decrypt => "invalid ciphertext: version is too new",
            KeyOperation::Verify => "invalid signature: version is too new",
            KeyOperation::VerifyHmac => "invalid HMAC: version is too new",
            KeyOperation::Hmac => {
                let latest = self.key.map_or(Version::FIRST, Key::latest);
                return format!("key version does not exist; latest key version is {latest}");
            }
            _ => "version does not exist or cannot be found",
        }
        .into()
    }

    fn depending_on_key(self, cause: &Error, key: &Key) -> Option<String> {
        use KeyOperation as Op;
        let name = self.name;
        let kind = type_name(key);
        let lacks =
            |key_use: model_types::KeyUse| !key_use.is_supported_by(key.algorithm, key.purpose);
        let is_export_limit = |limit: &_| *cause == Error::export_not_allowed(&key.name, *limit);
        Some(match (self.operation, cause) {
            (Op::Decrypt, Error::Cryptographic) => match self.version {
                Some(version) if version > key.latest() => self.too_new(),
                Some(version) if version < key.decrypt_from() => self.too_old(),
                Some(_) | None => "cipher: message authentication failed".into(),
            },
            (Op::Encrypt, Error::UnsupportedForKey(_)) if lacks(model_types::KeyUse::Encrypt) => {
                format!("message encryption not supported for key type {kind}")
            }
            (Op::Decrypt, Error::UnsupportedForKey(_)) if lacks(model_types::KeyUse::Decrypt) => {
                format!("message decryption not supported for key type {kind}")
            }
            (Op::Encrypt | Op::Decrypt, _) if *cause == Error::aad_for_rsa_key() => {
                format!("'associated_data' provided for non-AEAD cipher suite {kind}")
            }
            (Op::Sign, Error::UnsupportedForKey(_)) if lacks(model_types::KeyUse::Sign) => {
                format!("key type {kind} does not support signing")
            }
            (Op::Verify, Error::UnsupportedForKey(_)) if lacks(model_types::KeyUse::Verify) => {
                format!("key type {kind} does not support verification")
            }
            (
                Op::Rotate,
                Error::UnsupportedForKey(_) | Error::WrongState(_) | Error::Invalid(_),
            ) if key.needs_imports() => {
                format!("imported key {name} does not allow rotation within Vault")
            }
            (Op::Delete, Error::WrongState(_)) => {
                format!("error deleting policy {name}: deletion is not allowed for this policy")
            }
            (Op::ImportVersion, Error::UnsupportedForKey(_)) if !key.traits.is_imported() => {
                "the import_version endpoint can only be used with an imported key".into()
            }
            (Op::Export, _) if model_types::Export::ALL.iter().any(is_export_limit) => {
                "private key material is not exportable".into()
            }
            _ => return None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn not_found(kind: EntityKind) -> Error {
        Error::NotFound("x".into()).with_detail(ErrorDetail::Entity(kind))
    }

    #[tokio::test]
    async fn a_slow_key_generation_has_a_subcode() {
        let error = Error::RateLimited("x".into()).with_detail(ErrorDetail::KeyGeneration);
        let body = VaultError::from(error).into_response().into_body();
        let body = axum::body::to_bytes(body, usize::MAX).await.unwrap();
        assert_eq!(
            serde_json::from_slice::<serde_json::Value>(&body).unwrap(),
            json!({"errors": ["x"], "subcode": "key_generation"})
        );
    }

    #[test]
    fn each_error_has_vaults_status_and_text() {
        for (error, status, text) in [
            (Error::Unauthenticated, 403, "* invalid token"),
            (Error::Forbidden, 403, "permission denied"),
            (Error::Frozen, 403, "permission denied: "),
            (not_found(EntityKind::Namespace), 404, "namespace not found"),
            (not_found(EntityKind::Key), 400, "x"),
            (Error::NotLeader { leader: None }, 503, "no leader"),
        ] {
            let (actual, message) = VaultError::from(error).parts();
            assert!(actual == status && message.contains(text), "{text}: {actual} {message}");
        }
        assert_eq!(
            VaultError::from(Error::Internal("a private path".into())).parts().1,
            "internal error"
        );
    }

    #[test]
    fn a_vault_error_is_marked_if_it_is_temporary_or_rejects_the_credential() {
        for (error, is_temporary, is_unauthenticated) in [
            (GatewayError::MissingCredential, false, true),
            (Error::Unauthenticated.into(), false, true),
            (Error::Forbidden.into(), false, false),
            (GatewayError::TooManyFailures, true, false),
            (Error::HsmUnavailable.into(), true, false),
            (Error::OutcomeUnknown.into(), false, false),
        ] {
            let response = VaultError::Gateway(error.clone()).into_response();
            let marker = response.extensions().get::<UnauthenticatedMarker>();
            assert_eq!(response.headers().contains_key(RETRY_AFTER), is_temporary, "{error:?}");
            assert_eq!(marker.is_some(), is_unauthenticated, "{error:?}");
        }
    }

    #[test]
    fn a_key_error_is_worded_for_its_operation() {
        use KeyOperation::{Decrypt, Encrypt, Read, Sign, Verify};
        let name = &KeyName::new("orders").unwrap();
        let detailed = |detail| Error::WrongState("x".into()).with_detail(detail);
        let in_state = |state| detailed(ErrorDetail::KeyState { state, version: None });
        for (operation, error, status, text) in [
            (Read, not_found(EntityKind::Key), 404, ""),
            (Encrypt, not_found(EntityKind::Key), 400, "encryption key not found"),
            (Sign, in_state(State::DestructionScheduled), 400, "signing key not found"),
            (Sign, in_state(State::Disabled), 400, "key \"orders\" is disabled"),
            (Decrypt, detailed(ErrorDetail::VersionTooOld), 400, TOO_OLD),
            (
                Verify,
                not_found(EntityKind::KeyVersion),
                400,
                "invalid signature: version is too new",
            ),
            (Read, Error::Forbidden, 403, "permission denied"),
        ] {
            let context = KeyContext { operation, name, key: None, version: None };
            let (actual, message) = context.explain(error.into()).parts();
            assert_eq!((actual.as_u16(), message.as_str()), (status, text), "{operation:?}");
        }
    }
}
