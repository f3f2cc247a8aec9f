//! How long a seal's credential lasts.

use std::fmt;
use std::path::Path;
use std::time::Duration;

use serde_json::Value;
use values::Time;

use super::error::{Cause, SealError};
use super::session::Session;
use super::{AzureCredential, GcpLogin, SealConfig, SealService, vault_token};
use crate::aws::credentials::{CredentialsProvider, CredentialsSource};
use crate::aws::now;
use crate::aws::web_identity::read_token;
use crate::jwt;

/// What is known about the end of a seal's credential.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct SealCredential {
    pub limit: CredentialLimit,
    /// How long the credential lasts from now, if it needs another renewal within that time.
    pub lease: Option<Duration>,
    /// When the credential ends despite renewals, if that is known.
    pub ends_at: Option<Time>,
}

/// What ends a seal's credential.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum CredentialLimit {
    /// The Vault token never expires.
    None,
    /// The Vault token ends only if a renewal is missed.
    Renewed,
    /// A static secret, whose expiry only its issuer knows.
    Unobservable,
    /// A JWT whose file is not yet due to be replaced.
    FreshJwt,
    OldJwt,
    AwsSession,
    NotRenewable,
    MaximumTtl,
    Uses,
    RenewalDenied,
    LookupFailed,
    /// Vault allows neither a lookup nor a renewal.
    Rejected,
}

impl SealConfig {
    /// Renews the credential if it is a Vault token, and returns what is known about its end. No
    /// other credential causes a request. Each request may take `limit`.
    pub async fn renew_credential(&self, limit: Duration) -> Result<SealCredential, SealError> {
        let call = Box::pin(async {
            match &self.service {
                SealService::Vault(login) if login.role.is_none() => {
                    vault_token::renew(login, &mut Session::new(self, ""), limit).await
                }
                SealService::Aws { region, credentials: file @ CredentialsSource::File { .. } } => {
                    let provider = CredentialsProvider::new(file.clone(), region, None, None);
                    Ok(match provider.current().await?.token() {
                        Some(_) => CredentialLimit::AwsSession.into(),
                        None => CredentialLimit::Unobservable.into(),
                    })
                }
                SealService::Gcp(GcpLogin::KeyFile(_)) => Ok(CredentialLimit::Unobservable.into()),
                SealService::Aws { .. }
                | SealService::Gcp(_)
                | SealService::Azure(_)
                | SealService::Vault(_) => {
                    let token = self.credential_file().map(read_token).transpose()?;
                    let claims = token.and_then(|token| jwt::claims(&token));
                    Ok::<_, Cause>(describe_jwt(&claims.unwrap_or_default(), now().into()))
                }
            }
        });
        let operation = "renew the credential for";
        call.await.map_err(|cause| SealError::new(operation, self.kind(), &self.key, cause))
    }

    /// The file from which each call reads the credential.
    pub fn credential_file(&self) -> Option<&Path> {
        Some(match &self.service {
            SealService::Aws { credentials, .. } => match credentials {
                CredentialsSource::Keys(_) => return None,
                CredentialsSource::File { path, .. } => path,
                CredentialsSource::WebIdentity(identity) => &identity.token_file,
            },
            SealService::Gcp(
                GcpLogin::Federated { token_file: path, .. } | GcpLogin::KeyFile(path),
            ) => path,
            SealService::Azure(login) => match &login.credential {
                AzureCredential::FederatedToken(path) | AzureCredential::ClientSecret(path) => path,
            },
            SealService::Vault(login) => &login.token_file,
        })
    }
}

/// The kubelet replaces a token after 80% of its lifetime, so one in its last tenth is overdue.
fn describe_jwt(claims: &Value, now: Time) -> SealCredential {
    let time = |name: &str| {
        let seconds = Duration::try_from_secs_f64(claims[name].as_f64()?).ok()?;
        Some(unix_time(seconds.as_secs()))
    };
    let Some(ends_at) = time("exp") else { return CredentialLimit::Unobservable.into() };
    let issued = time("iat").or_else(|| time("nbf"));
    let left = ends_at.0.saturating_sub(now.0);
    let is_fresh = issued.is_some_and(|issued| left > ends_at.0.saturating_sub(issued.0) / 10);
    if is_fresh { CredentialLimit::FreshJwt } else { CredentialLimit::OldJwt }.at(ends_at)
}

pub(super) fn unix_time(seconds: u64) -> Time {
    Time(seconds.saturating_mul(1000))
}

impl CredentialLimit {
    /// Whether an operator must act, because the credential will end or may end without notice.
    pub fn needs_attention(self) -> bool {
        !matches!(self, Self::None | Self::Renewed | Self::Unobservable | Self::FreshJwt)
    }

    pub(super) fn at(self, ends_at: Time) -> SealCredential {
        SealCredential { ends_at: Some(ends_at), ..self.into() }
    }
}

impl From<CredentialLimit> for SealCredential {
    fn from(limit: CredentialLimit) -> Self {
        Self { limit, lease: None, ends_at: None }
    }
}

impl fmt::Display for SealCredential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self.limit {
            CredentialLimit::None => "the Vault token never expires",
            CredentialLimit::Renewed => "the Vault token lasts as long as a running node renews it",
            CredentialLimit::Unobservable => "the node cannot see whether the credential expires",
            CredentialLimit::FreshJwt => "another program must keep replacing the JWT",
            CredentialLimit::OldJwt => "nothing has replaced the JWT",
            CredentialLimit::AwsSession => {
                "the AWS credentials have a session token, so they will expire at an unknown time"
            }
            CredentialLimit::NotRenewable => "the Vault token is not renewable",
            CredentialLimit::MaximumTtl => "the Vault token cannot be renewed past its maximum TTL",
            CredentialLimit::Uses => "the Vault token will expire after a limited number of uses",
            CredentialLimit::RenewalDenied => "the Vault token may not renew itself",
            CredentialLimit::LookupFailed => {
                "the Vault token cannot look itself up, so it may expire without a warning"
            }
            CredentialLimit::Rejected => {
                "the Vault token can neither renew itself nor look itself up: it has expired, was \
                 revoked, or lacks the `default` policy and will expire without a warning"
            }
        })?;
        self.ends_at.map_or(Ok(()), |time| write!(f, ", and it expires at {}", time.to_minute()))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::CredentialLimit::{FreshJwt, OldJwt, Unobservable};
    use super::*;

    #[test]
    fn a_jwt_needs_attention_in_the_last_tenth_of_its_lifetime() {
        for (claims, expected) in [
            (json!({"iat": 200, "exp": 1200}), FreshJwt.at(unix_time(1200))),
            (json!({"nbf": 200, "exp": 1200.5}), FreshJwt.at(unix_time(1200))),
            (json!({"iat": 100, "nbf": 999, "exp": 1100}), OldJwt.at(unix_time(1100))),
            (json!({"iat": 100, "exp": 900}), OldJwt.at(unix_time(900))),
            (json!({"exp": 9000}), OldJwt.at(unix_time(9000))),
            (json!({"iat": 100, "exp": -1}), Unobservable.into()),
            (json!({"iat": 100}), Unobservable.into()),
            (Value::Null, Unobservable.into()),
        ] {
            assert_eq!(describe_jwt(&claims, unix_time(1000)), expected, "{claims}");
        }
    }
}
