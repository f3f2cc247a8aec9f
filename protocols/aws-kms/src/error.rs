//! AWS's error types and statuses, and the table that maps the services' errors to them.

#![expect(
    unexpected_cfgs,
    reason = "`words!` tests for the feature `openapi`, which this crate lacks"
)]

use axum::http::StatusCode;
use gateway::{AuditTarget, BodyError, GatewayError, RequestError};
use model_types::{State, words};
use pipeline::{Error, ErrorDetail, SignatureFailure};

words! {
    /// The `__type` of an error.
    Code {
        AccessDenied = "AccessDeniedException",
        AlreadyExists = "AlreadyExistsException",
        DependencyTimeout = "DependencyTimeoutException",
        CustomKeyStoreNotFound = "CustomKeyStoreNotFoundException",
        Disabled = "DisabledException",
        DryRunOperation = "DryRunOperationException",
        ExpiredImportToken = "ExpiredImportTokenException",
        ExpiredToken = "ExpiredTokenException",
        IdpCommunicationError = "IDPCommunicationError",
        IncompleteSignature = "IncompleteSignatureException",
        IncorrectKey = "IncorrectKeyException",
        IncorrectKeyMaterial = "IncorrectKeyMaterialException",
        InvalidAliasName = "InvalidAliasNameException",
        InvalidArn = "InvalidArnException",
        InvalidCiphertext = "InvalidCiphertextException",
        InvalidGrantId = "InvalidGrantIdException",
        InvalidGrantToken = "InvalidGrantTokenException",
        InvalidIdentityToken = "InvalidIdentityToken",
        InvalidImportToken = "InvalidImportTokenException",
        InvalidKeyUsage = "InvalidKeyUsageException",
        InvalidMarker = "InvalidMarkerException",
        InvalidSignature = "InvalidSignatureException",
        KeyUnavailable = "KeyUnavailableException",
        LimitExceeded = "LimitExceededException",
        MalformedPolicyDocument = "MalformedPolicyDocumentException",
        MissingAuthenticationToken = "MissingAuthenticationTokenException",
        NotFound = "NotFoundException",
        RequestEntityTooLarge = "RequestEntityTooLargeException",
        Serialization = "SerializationException",
        Tag = "TagException",
        Throttling = "ThrottlingException",
        UnknownOperation = "UnknownOperationException",
        UnrecognizedClient = "UnrecognizedClientException",
        UnsupportedOperation = "UnsupportedOperationException",
        Validation = "ValidationException",
        Internal = "KMSInternalException",
        InvalidMac = "KMSInvalidMacException",
        InvalidState = "KMSInvalidStateException",
        WrongSignature = "KMSInvalidSignatureException",
    }
}

impl Code {
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "AWS reports every fault of the caller as 400"
    )]
    pub(crate) fn status(self) -> StatusCode {
        match self {
            Self::DependencyTimeout => StatusCode::SERVICE_UNAVAILABLE,
            Self::Internal | Self::KeyUnavailable => StatusCode::INTERNAL_SERVER_ERROR,
            Self::RequestEntityTooLarge => StatusCode::PAYLOAD_TOO_LARGE,
            _ => StatusCode::BAD_REQUEST,
        }
    }

    /// An error in the request itself.
    pub(crate) fn invalid(self, message: impl Into<String>) -> AwsError {
        AwsError::Invalid(self, message.into())
    }

    /// An error for a caller whom the leader has authenticated.
    pub(crate) fn with(self, message: impl Into<String>) -> AwsError {
        AwsError::Final(self, message.into())
    }
}

/// Why a request failed.
#[derive(Debug, PartialEq)]
pub(crate) enum AwsError {
    Gateway(GatewayError),
    /// The signature's headers are malformed or incomplete.
    Unauthenticated(Code, String),
    /// The request is invalid. The gateway authenticates the caller and audits the request before
    /// it returns this error.
    Invalid(Code, String),
    /// The leader has already authenticated the caller, so this error is returned as it is.
    Final(Code, String),
}

impl From<GatewayError> for AwsError {
    fn from(error: GatewayError) -> Self {
        Self::Gateway(error)
    }
}

impl From<Error> for AwsError {
    fn from(error: Error) -> Self {
        Self::Gateway(error.into())
    }
}

impl From<SignatureFailure> for AwsError {
    fn from(failure: SignatureFailure) -> Self {
        let (code, message) = match failure {
            SignatureFailure::UnknownCredential => {
                (Code::UnrecognizedClient, "The security token included in the request is invalid.")
            }
            SignatureFailure::ExpiredSession => {
                (Code::ExpiredToken, "The security token included in the request is expired")
            }
            SignatureFailure::OtherRegion => {
                (Code::InvalidSignature, "Credential should be scoped to a valid region.")
            }
            SignatureFailure::TooOld => (
                Code::InvalidSignature,
                "Signature expired: its time is more than 5 minutes before the cluster's.",
            ),
            SignatureFailure::TooNew => (
                Code::InvalidSignature,
                "Signature not yet current: its time is more than 5 minutes after the cluster's.",
            ),
            SignatureFailure::Mismatch => (
                Code::InvalidSignature,
                "The request signature we calculated does not match the signature you provided. Check your AWS Secret Access Key and signing method.",
            ),
        };
        Self::Unauthenticated(code, message.into())
    }
}

impl AwsError {
    /// The service's error, if this is one.
    pub(crate) fn service(&self) -> Option<&Error> {
        if let Self::Gateway(GatewayError::Service(error)) = self { Some(error) } else { None }
    }

    /// Whether the credential was rejected, or not even checked after many rejections.
    pub(crate) fn is_rejected_credential(&self) -> bool {
        matches!(
            self,
            Self::Gateway(
                GatewayError::TooManyFailures | GatewayError::Service(Error::Unauthenticated)
            )
        )
    }

    /// Reports a validation error on one of `fields` as `code`. Other errors stay unchanged.
    pub(crate) fn for_fields(self, fields: &[&str], code: Code) -> Self {
        match self.service().map(|error| (error, error.detail())) {
            Some((error, Some(ErrorDetail::Field { name }))) if fields.contains(&&name[..]) => {
                code.with(error.to_string())
            }
            Some(_) | None => self,
        }
    }

    /// Tells the gateway what to check and to audit before it returns this error.
    pub(crate) fn classify(self, target: AuditTarget) -> RequestError<Self> {
        match self {
            Self::Gateway(error) => RequestError::Gateway(error),
            Self::Unauthenticated(..) => RequestError::Unauthenticated(self),
            Self::Invalid(..) => RequestError::Invalid(self, target.into()),
            Self::Final(..) => RequestError::Other(self),
        }
    }

    /// `needs_enabled_key` tells whether the operation reports a disabled key with an error of its own.
    pub(crate) fn parts(&self, needs_enabled_key: bool) -> (Code, String) {
        let (code, message) = match self {
            Self::Unauthenticated(code, message)
            | Self::Invalid(code, message)
            | Self::Final(code, message) => return (*code, message.clone()),
            Self::Gateway(GatewayError::Service(error)) => {
                return from_service(error, needs_enabled_key);
            }
            Self::Gateway(GatewayError::MissingCredential) => {
                (Code::MissingAuthenticationToken, "Missing Authentication Token")
            }
            Self::Gateway(GatewayError::TooManyFailures) => {
                return Self::from(SignatureFailure::UnknownCredential).parts(false);
            }
            Self::Gateway(GatewayError::Body(BodyError::TooLarge { .. })) => {
                (Code::RequestEntityTooLarge, "The request body must have at most 1 MiB.")
            }
            Self::Gateway(GatewayError::Body(BodyError::BudgetExhausted)) => {
                (Code::Throttling, "Rate exceeded")
            }
            Self::Gateway(GatewayError::Body(BodyError::Incomplete | BodyError::TimedOut)) => {
                (Code::Serialization, "The request body is incomplete.")
            }
            Self::Gateway(GatewayError::NotMigrated) => {
                (Code::DependencyTimeout, gateway::NOT_MIGRATED)
            }
            Self::Gateway(GatewayError::Redirect { .. } | GatewayError::UnsupportedByLeader) => {
                (Code::DependencyTimeout, "The leader runs an older release.")
            }
        };
        (code, message.into())
    }
}

/// The error for a key whose state forbids an operation.
pub(crate) fn for_state(state: State, needs_enabled_key: bool) -> Code {
    match state {
        State::Destroyed => Code::NotFound,
        State::DestructionScheduled | State::PendingImport | State::Enabled => Code::InvalidState,
        State::Disabled
        | State::PreActive
        | State::Suspended
        | State::Deactivated
        | State::Compromised => {
            if needs_enabled_key {
                Code::Disabled
            } else {
                Code::InvalidState
            }
        }
    }
}

fn from_service(error: &Error, needs_enabled_key: bool) -> (Code, String) {
    let code = match error {
        Error::Unauthenticated => {
            return AwsError::from(SignatureFailure::UnknownCredential).parts(false);
        }
        Error::DryRun => {
            return (
                Code::DryRunOperation,
                "The request would have succeeded, but the DryRun option is set.".into(),
            );
        }
        Error::NotLeader { .. } => {
            return (Code::DependencyTimeout, "The cluster has no leader.".into());
        }
        Error::Internal(reason) => {
            tracing::error!(reason, "a request to the AWS API failed");
            return (Code::Internal, "internal error".into());
        }
        Error::WrongState(_) => match error.detail() {
            Some(ErrorDetail::KeyState { state: State::Destroyed, version: Some(_) }) => {
                Code::InvalidCiphertext
            }
            Some(ErrorDetail::KeyState { state, .. }) => for_state(*state, needs_enabled_key),
            Some(_) | None => Code::InvalidState,
        },
        Error::Forbidden
        | Error::NeedsSignatures(_)
        | Error::AboveCeiling(_)
        | Error::Frozen
        | Error::ForbiddenBySetting(_)
        | Error::ApprovalRequired(_)
        | Error::SelfApproval
        | Error::ApprovalExpired
        | Error::TooFewSigners { .. } => Code::AccessDenied,
        Error::NotFound(_) => Code::NotFound,
        Error::AlreadyExists(_) => Code::AlreadyExists,
        Error::AlreadyDone { .. }
        | Error::RevisionMismatch
        | Error::BoundReached
        | Error::InUse { .. } => Code::InvalidState,
        Error::Invalid(_) | Error::IdempotencyKeyReused => Code::Validation,
        Error::UnsupportedForKey(_) => Code::InvalidKeyUsage,
        Error::Cryptographic => Code::InvalidCiphertext,
        Error::InvalidPolicy(_) => Code::MalformedPolicyDocument,
        Error::LimitReached | Error::QuotaExceeded(_) => Code::LimitExceeded,
        Error::RateLimited(_) => Code::Throttling,
        Error::HsmUnavailable | Error::SigningTokenUnavailable(_) => Code::KeyUnavailable,
        Error::ShuttingDown
        | Error::Superseded
        | Error::OutdatedLookup
        | Error::IssuerUnavailable
        | Error::NotBackedUp => Code::DependencyTimeout,
        Error::StorageFull | Error::AuditDegraded(_) | Error::OutcomeUnknown => Code::Internal,
    };
    (code, error.to_string())
}
