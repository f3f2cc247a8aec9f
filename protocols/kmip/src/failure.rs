//! Why an operation failed, and the Result Reason that each protocol version has for it.

use gateway::GatewayError;
use model_types::{Export, State};
use pipeline::{Error, ErrorDetail};
use ttlv::Item;

use crate::version::{V1_4, V2_0, Version};

/// The result of a failed operation.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Failure {
    pub(crate) reason: Reason,
    pub(crate) message: String,
    /// Whether the gateway returned the error. It has then authenticated and audited the request.
    pub(crate) is_from_gateway: bool,
    /// Only Check has a payload when it fails.
    pub(crate) payload: Vec<Item>,
}

macro_rules! reasons {
    ($($reason:ident = $before_1_4:literal, $in_1_4:literal, $from_2_0:literal;)+) => {
        #[derive(Clone, Copy, Debug, Eq, PartialEq)]
        pub(crate) enum Reason {
            $($reason,)+
        }

        impl Reason {
            /// The value of Result Reason. Older versions have fewer, more general values.
            pub(crate) fn code(self, version: Version) -> u32 {
                let codes = match self {
                    $(Self::$reason => [$before_1_4, $in_1_4, $from_2_0],)+
                };
                codes[usize::from(version >= V1_4) + usize::from(version >= V2_0)]
            }
        }
    };
}

// In 1.x, 0x01 is Item Not Found, 0x04 Invalid Message, 0x07 Invalid Field, 0x0B Illegal Operation,
// 0x0C Permission Denied and 0x100 General Failure. KMIP 2 has more specific values for a missing IV,
// a bad tag length and a usage limit, but its mandatory test cases expect these.
#[rustfmt::skip]
reasons! {
    //                          to 1.3    1.4  from 2.0
    NotFound                  =   0x01,  0x01,  0x37;
    Destroyed                 =   0x01,  0x01,  0x36;
    WrappingKeyNotFound       =   0x01,  0x01,  0x42;
    AttributeNotFound         =   0x01,  0x01,  0x21;
    ResponseTooLarge          =   0x02,  0x02,  0x02;
    NotAuthenticated          =   0x03,  0x03,  0x03;
    InvalidMessage            =   0x04,  0x04,  0x04;
    UnsupportedVersion        =   0x04,  0x04,  0x3F;
    Asynchronous              =   0x04,  0x04,  0x08;
    OperationNotSupported     =   0x05,  0x05,  0x05;
    InvalidField              =   0x07,  0x07,  0x07;
    UnsupportedAttribute      =   0x07,  0x07,  0x1F;
    NameNotUnique             =   0x07,  0x07,  0x35;
    BadParameters             =   0x07,  0x07,  0x24;
    UnsupportedParameters     =   0x07,  0x07,  0x3E;
    MissingIv                 =   0x04,  0x04,  0x04;
    BadTagLength              =  0x100, 0x100, 0x100;
    LimitExceeded             =   0x07,  0x07,  0x3A;
    FeatureNotSupported       =   0x08,  0x08,  0x08;
    CryptographicFailure      =   0x0A,  0x0A,  0x0A;
    IllegalOperation          =   0x0B,  0x0B,  0x0B;
    SingleValued              =   0x0B,  0x0B,  0x23;
    PermissionDenied          =   0x0C,  0x0C,  0x0C;
    WrongState                =   0x0C,  0x0C,  0x43;
    UsageMask                 =   0x0C,  0x0C,  0x29;
    UsageLimit                =   0x0C,  0x0C,  0x0C;
    ReadOnly                  =   0x0C,  0x0C,  0x22;
    Sensitive                 =   0x0C,  0x16,  0x16;
    NotExtractable            =   0x0C,  0x17,  0x17;
    KeyFormatNotSupported     =   0x10,  0x10,  0x10;
    CompressionNotSupported   =   0x11,  0x11,  0x11;
    Overloaded                =  0x100, 0x100,  0x3A;
    HsmUnavailable            =  0x100, 0x100,  0x44;
    NotBackedUp               =  0x100, 0x100,  0x44;
    Internal                  =  0x100, 0x100,  0x2A;
}

impl Reason {
    pub(crate) fn because(self, message: impl Into<String>) -> Failure {
        Failure {
            reason: self,
            message: message.into(),
            is_from_gateway: false,
            payload: Vec::new(),
        }
    }
}

impl From<GatewayError> for Failure {
    fn from(error: GatewayError) -> Self {
        let failure = match error {
            GatewayError::Service(error) => from_service(&error),
            GatewayError::MissingCredential | GatewayError::TooManyFailures => {
                from_service(&Error::Unauthenticated)
            }
            GatewayError::NotMigrated => Reason::Internal.because(gateway::NOT_MIGRATED),
            GatewayError::Redirect { .. }
            | GatewayError::UnsupportedByLeader
            | GatewayError::Body(_) => {
                Reason::Internal.because("retry: the cluster must finish its upgrade")
            }
        };
        Self { is_from_gateway: true, ..failure }
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        GatewayError::Service(error).into()
    }
}

fn from_service(error: &Error) -> Failure {
    let retry = |reason: Reason| reason.because(format!("retry: {error}"));
    let reason = match error {
        Error::Unauthenticated => {
            let message =
                "the client certificate is not registered, or has expired or been revoked";
            return Reason::NotAuthenticated.because(message);
        }
        Error::Forbidden => {
            let message = "a policy forbids this, or no role or policy permits it; without a policy, a client may get, revoke and destroy only its own objects";
            return Reason::PermissionDenied.because(message);
        }
        Error::ForbiddenBySetting(_)
        | Error::Frozen
        | Error::AboveCeiling(_)
        | Error::NeedsSignatures(_)
        | Error::ApprovalRequired(_)
        | Error::SelfApproval
        | Error::ApprovalExpired
        | Error::InUse { .. } => Reason::PermissionDenied,
        Error::NotFound(_) => Reason::NotFound,
        Error::AlreadyExists(_) => Reason::NameNotUnique,
        Error::WrongState(_) => wrong_state(error.detail()),
        Error::Invalid(_) => invalid(error.detail()),
        Error::UnsupportedForKey(_) => Reason::IllegalOperation,
        Error::Cryptographic => Reason::CryptographicFailure,
        Error::LimitReached | Error::BoundReached => Reason::UsageLimit,
        Error::QuotaExceeded(_) => Reason::Overloaded,
        Error::RateLimited(_) => return retry(Reason::Overloaded),
        Error::NotBackedUp => return retry(Reason::NotBackedUp),
        Error::HsmUnavailable | Error::SigningTokenUnavailable(_) => {
            return retry(Reason::HsmUnavailable);
        }
        Error::NotLeader { .. } => {
            return Reason::Internal.because("retry: the cluster has no leader");
        }
        Error::ShuttingDown
        | Error::StorageFull
        | Error::AuditDegraded(_)
        | Error::Superseded
        | Error::OutdatedLookup
        | Error::RevisionMismatch => return retry(Reason::Internal),
        Error::OutcomeUnknown => {
            return Reason::Internal
                .because("the outcome is unknown: the operation may have taken effect");
        }
        Error::Internal(_)
        | Error::AlreadyDone { .. }
        | Error::IdempotencyKeyReused
        | Error::DryRun
        | Error::TooFewSigners { .. }
        | Error::InvalidPolicy(_)
        | Error::IssuerUnavailable => {
            tracing::error!(%error, "a KMIP operation failed");
            return Reason::Internal
                .because("an internal error occurred; the node's log has details");
        }
    };
    reason.because(error.to_string())
}

fn wrong_state(detail: Option<&ErrorDetail>) -> Reason {
    match detail {
        Some(ErrorDetail::KeyState {
            state: State::DestructionScheduled | State::Destroyed,
            ..
        }) => Reason::Destroyed,
        Some(ErrorDetail::UsageMask) => Reason::UsageMask,
        Some(ErrorDetail::ExportLimit(Export::None)) => Reason::NotExtractable,
        Some(ErrorDetail::ExportLimit(_)) => Reason::Sensitive,
        _ => Reason::WrongState,
    }
}

fn invalid(detail: Option<&ErrorDetail>) -> Reason {
    match detail {
        Some(ErrorDetail::FieldLimit { name, .. }) if name != "key_material" => {
            Reason::LimitExceeded
        }
        Some(ErrorDetail::Field { name })
            if matches!(name.as_str(), "mode" | "iv" | "aad" | "kdf") =>
        {
            Reason::BadParameters
        }
        _ => Reason::InvalidField,
    }
}

#[cfg(test)]
mod tests {
    use model::KeyState;
    use model_types::Time;

    use super::*;
    use crate::version::{V1_2, V2_1};

    #[test]
    fn errors_have_the_reason_of_each_version() {
        let wrong = |detail| Error::WrongState("".into()).with_detail(detail);
        let cases = [
            (Error::Unauthenticated, [0x03, 0x03, 0x03]),
            (Error::Forbidden, [0x0C, 0x0C, 0x0C]),
            (Error::Frozen, [0x0C, 0x0C, 0x0C]),
            (Error::NotFound("".into()), [0x01, 0x01, 0x37]),
            (
                Error::wrong_key_state(KeyState::DestructionScheduled { at: Time(1) }),
                [0x01, 0x01, 0x36],
            ),
            (Error::wrong_key_state(KeyState::Disabled), [0x0C, 0x0C, 0x43]),
            (wrong(ErrorDetail::UsageMask), [0x0C, 0x0C, 0x29]),
            (wrong(ErrorDetail::ExportLimit(Export::None)), [0x0C, 0x17, 0x17]),
            (wrong(ErrorDetail::ExportLimit(Export::Sealed)), [0x0C, 0x16, 0x16]),
            (Error::HsmUnavailable, [0x100, 0x100, 0x44]),
            (Error::NotBackedUp, [0x100, 0x100, 0x44]),
        ];
        for (error, codes) in cases {
            let reason = Failure::from(error.clone()).reason;
            assert_eq!([V1_2, V1_4, V2_1].map(|version| reason.code(version)), codes, "{error}");
        }
    }

    #[test]
    fn only_errors_without_an_effect_ask_for_a_retry() {
        assert!(Failure::from(Error::NotLeader { leader: None }).message.starts_with("retry:"));
        assert!(!Failure::from(Error::OutcomeUnknown).message.starts_with("retry:"));
        assert!(!Failure::from(Error::Internal("secret path".into())).message.contains("secret"));
    }
}
