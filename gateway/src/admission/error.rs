//! Classifies the errors of a protocol's handler, so that the gateway can count and audit them.

use model_types::Namespace;
use pipeline::{Error, RequestTarget};

use crate::error::GatewayError;

/// Why a protocol's handler failed. `E` is the protocol's own error type.
#[derive(Debug)]
pub enum RequestError<E> {
    /// An error that the gateway returned to the protocol's handler. The handler must propagate it
    /// with `?`, so that the gateway can count failed logins.
    Gateway(GatewayError),
    /// The request cannot be parsed. A caller with an invalid credential gets an authentication
    /// error instead.
    Malformed(E),
    /// A value in the request is out of range. The gateway authenticates the caller and records the
    /// rejection in the audit log.
    Invalid(E, Box<AuditTarget>),
    /// The request names a resource that cannot exist, for example by a malformed id. The gateway
    /// records the rejection in the audit log.
    NotFound(E, Box<AuditTarget>),
    /// The credential is missing or malformed. Unlike a wrong credential, this does not count
    /// against the client address's limit on failed logins.
    Unauthenticated(E),
    /// Any other error, which the gateway returns unchanged.
    Other(E),
}

/// The namespace and resource to name in the audit record of a rejected request.
#[derive(Clone, Debug, Default)]
pub struct AuditTarget {
    pub namespace: Namespace,
    pub resource: RequestTarget,
    pub dry_run: bool,
}

impl<E> RequestError<E> {
    /// Names the error in logs and spans, unless only the protocol can read it.
    pub(super) fn code(&self) -> Option<&'static str> {
        match self {
            Self::Gateway(error) => Some(error.code()),
            Self::Malformed(_) => Some("malformed"),
            Self::Invalid(..) => Some("invalid_argument"),
            Self::NotFound(..) => Some("not_found"),
            Self::Unauthenticated(_) => Some("unauthenticated"),
            Self::Other(_) => None,
        }
    }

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
