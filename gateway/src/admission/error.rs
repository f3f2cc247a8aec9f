//! Classifies the errors of a protocol's handler, so that the gateway can count and audit them.

use model_types::Namespace;
use pipeline::{Error, RequestTarget};

use crate::error::GatewayError;

/// Why a protocol's handler failed. `E` is the protocol's own error type.
#[derive(Debug)]
pub enum RequestError<E> {
    /// An error from admission or dispatch. Pass it on with `?`, so that failed logins are counted.
    Gateway(GatewayError),
    /// The request cannot be parsed. Only an authenticated caller gets this error.
    Malformed(E),
    /// A value is out of range. The gateway authenticates the caller and audits the rejection.
    Invalid(E, Box<AuditTarget>),
    /// The request names a resource that cannot exist. It is audited like an invalid value.
    NotFound(E, Box<AuditTarget>),
    /// The request has no usable credential. This is not a guess, so the address is not throttled.
    Unauthenticated(E),
    /// Any other error, which the gateway returns unchanged.
    Other(E),
}

/// What the audit record of a rejected request refers to.
#[derive(Clone, Debug, Default)]
pub struct AuditTarget {
    pub namespace: Namespace,
    pub resource: RequestTarget,
    pub dry_run: bool,
}

impl<E> RequestError<E> {
    pub(super) fn is_failed_login(&self) -> bool {
        matches!(self, Self::Gateway(GatewayError::Service(Error::Unauthenticated)))
    }

    pub(super) fn is_unauthenticated(&self) -> bool {
        self.is_failed_login()
            || matches!(
                self,
                Self::Unauthenticated(_)
                    | Self::Gateway(
                        GatewayError::MissingCredential | GatewayError::TooManyFailures
                    )
            )
    }

    pub(super) fn into_inner(self) -> E
    where
        E: From<GatewayError>,
    {
        match self {
            Self::Gateway(error) => error.into(),
            Self::Malformed(error)
            | Self::Invalid(error, _)
            | Self::NotFound(error, _)
            | Self::Unauthenticated(error)
            | Self::Other(error) => error,
        }
    }
}

impl<E> From<GatewayError> for RequestError<E> {
    fn from(error: GatewayError) -> Self {
        Self::Gateway(error)
    }
}
