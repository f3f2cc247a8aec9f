//! The provider's errors, and their gRPC status codes.

use tonic::{Code, Status};

use crate::key_version::KeyVersion;

#[derive(Debug, thiserror::Error)]
pub(crate) enum ProviderError {
    #[error(transparent)]
    Client(#[from] client::Error),
    #[error(
        "the primary version of the key {key} went back from {newest} to {primary}, but Kubernetes \
         must not see a key id twice: run `strongroom key rotate {key}`"
    )]
    VersionDecreased { key: String, newest: u32, primary: u32 },
    #[error("the key {key} no longer has version {version}")]
    VersionMissing { key: String, version: u32 },
    #[error(
        "the ciphertext belongs to version {version} of the key {key}, but its key id does not"
    )]
    WrongKeyId { key: String, version: u32 },
    #[error(
        "version {} of the key {key}, created at {}, is not in this cluster: it was lost in a \
         restore from an older backup, or another key has taken the name. Do not restart an API \
         server, because its cache may have the only copy of this seed: rewrite all Secrets first",
        version.number,
        version.created_at
    )]
    VersionLost { key: String, version: KeyVersion },
}

impl From<ProviderError> for Status {
    fn from(error: ProviderError) -> Self {
        let code = match &error {
            ProviderError::Client(client::Error::Problem(problem)) => match problem.status {
                400 | 413 | 422 => Code::InvalidArgument,
                401 => Code::Unauthenticated,
                403 => Code::PermissionDenied,
                404 => Code::NotFound,
                409 | 410 => Code::FailedPrecondition,
                429 => Code::ResourceExhausted,
                502..=504 => Code::Unavailable,
                _ => Code::Internal,
            },
            ProviderError::Client(client::Error::Unreachable { .. }) => Code::Unavailable,
            ProviderError::Client(client::Error::Protocol { .. } | client::Error::Local(_)) => {
                Code::Internal
            }
            ProviderError::VersionDecreased { .. }
            | ProviderError::VersionMissing { .. }
            | ProviderError::VersionLost { .. } => Code::FailedPrecondition,
            ProviderError::WrongKeyId { .. } => Code::InvalidArgument,
        };
        Self::new(code, error.to_string())
    }
}
