//! Lists the lifetimes of the credentials that an administrator must renew.

use model_types::{Namespace, Span, Time, TokenId};

use crate::machine::records::parse;
use crate::machine::{Records, StateReadError, tables};
use crate::{AccessKey, ClientCertificate, MachineSecret, Principal, Token, view};

/// A credential that lives no longer than this is meant to expire, so it is not reported, and is deleted
/// when it expires. All nodes must delete it in the same command, so a new value needs a new state format.
const SHORT_LIFETIME_MAX: Span = Span::from_hours(24);
/// The longest time for which a credential is reported before its expiry, and is kept and reported after
/// it. This also decides when a record is deleted, so a new value needs a new state format.
pub const EXPIRY_NOTICE_MAX: Span = Span::from_hours(30 * 24);
const PAGE_SIZE: usize = 256;

/// The kinds of credential that can have a long lifetime.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub enum LifetimeKind {
    Token,
    MachineSecret,
    AccessKey,
    ClientCertificate,
}

/// When a long-lived credential expires.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct CredentialLifetime {
    pub kind: LifetimeKind,
    pub namespace: Namespace,
    pub id: TokenId,
    /// For a machine's secret, the machine's name.
    pub name: String,
    /// The principal that the credential acts as, unless it is a token.
    pub principal: Option<Principal>,
    pub created_at: Time,
    pub expires_at: Option<Time>,
    /// How long the credential is valid after its creation or renewal.
    pub ttl: Span,
}

/// The long-lived credentials among a page of records.
#[derive(Debug)]
pub struct LifetimePage {
    pub credentials: Vec<CredentialLifetime>,
    /// The `after` of the next page, if there can be one.
    pub next: Option<Vec<u8>>,
}

impl CredentialLifetime {
    /// Returns `None` for a session, a child token or a recovery token.
    pub fn of_token(records: &dyn Records, token: Token) -> Result<Option<Self>, StateReadError> {
        let Token { id, name, created_at, expires_at, .. } = token;
        let details = view::token_details(records, id)?.unwrap_or_default();
        if details.session.is_some() || !details.parents.is_empty() || details.is_recovery {
            return Ok(None);
        }
        let ttl = details.ttl.unwrap_or_else(|| lifetime(created_at, expires_at));
        Ok(Some(Self {
            kind: LifetimeKind::Token,
            namespace: details.namespace,
            id,
            name,
            principal: None,
            created_at,
            expires_at,
            ttl,
        }))
    }

    /// Returns `None` if the machine no longer exists.
    pub fn of_secret(
        records: &dyn Records,
        secret: &MachineSecret,
    ) -> Result<Option<Self>, StateReadError> {
        Ok(view::machine(records, secret.machine)?.map(|machine| Self {
            kind: LifetimeKind::MachineSecret,
            namespace: machine.namespace,
            id: secret.id,
            name: machine.name.to_string(),
            principal: Some(Principal::Machine(machine.id)),
            created_at: secret.created_at,
            expires_at: Some(secret.expires_at),
            ttl: lifetime(secret.created_at, Some(secret.expires_at)),
        }))
    }

    /// Returns `None` for a temporary access key.
    pub fn of_access_key(key: AccessKey) -> Option<Self> {
        let AccessKey {
            namespace,
            id,
            name,
            principal,
            created_at,
            expires_at,
            session_digest,
            ..
        } = key;
        session_digest.is_none().then(|| Self {
            kind: LifetimeKind::AccessKey,
            namespace,
            id,
            name,
            principal: Some(principal),
            created_at,
            expires_at,
            ttl: lifetime(created_at, expires_at),
        })
    }

    pub fn of_certificate(certificate: ClientCertificate) -> Self {
        let ClientCertificate { namespace, id, name, principal, created_at, not_after, .. } =
            certificate;
        let expires_at = Some(certificate.expires_at.map_or(not_after, |end| end.min(not_after)));
        Self {
            kind: LifetimeKind::ClientCertificate,
            namespace,
            id,
            name,
            principal: Some(principal),
            created_at,
            expires_at,
            ttl: lifetime(created_at, expires_at),
        }
    }

    /// Whether the credential has expired, but so recently that an application may still need it.
    pub fn has_expired_recently(&self, now: Time) -> bool {
        self.expires_at.is_some_and(|end| end <= now && now < end.plus(EXPIRY_NOTICE_MAX))
    }

    /// Whether the credential is long-lived, and so near its end that it should be renewed.
    pub fn expires_soon(&self, now: Time) -> bool {
        let notice = match self.kind {
            // The state has only the time of a certificate's registration, which can be late in its life.
            LifetimeKind::ClientCertificate => EXPIRY_NOTICE_MAX,
            LifetimeKind::Token | LifetimeKind::MachineSecret | LifetimeKind::AccessKey => {
                EXPIRY_NOTICE_MAX.min(Span(self.ttl.0 / 4))
            }
        };
        self.ttl > SHORT_LIFETIME_MAX && self.expires_at.is_some_and(|end| end <= now.plus(notice))
    }
}

impl LifetimeKind {
    pub const ALL: [Self; 4] =
        [Self::Token, Self::MachineSecret, Self::AccessKey, Self::ClientCertificate];

    /// Reads a page of all namespaces' credentials. Leaves out sessions, child tokens, recovery
    /// tokens, temporary access keys and short-lived credentials.
    pub fn page(
        self,
        records: &dyn Records,
        after: Option<&[u8]>,
    ) -> Result<LifetimePage, StateReadError> {
        let page = records.scan(&[self.table()], after, PAGE_SIZE)?;
        let mut credentials = Vec::new();
        for (record, bytes) in &page {
            credentials.extend(self.parse_long_lived(records, record, bytes)?);
        }
        let next = page.get(PAGE_SIZE - 1).map(|(record, _)| record.clone());
        Ok(LifetimePage { credentials, next })
    }

    fn table(self) -> u8 {
        match self {
            Self::Token => tables::TOKEN,
            Self::MachineSecret => tables::SECRET,
            Self::AccessKey => tables::ACCESS_KEY,
            Self::ClientCertificate => tables::CLIENT_CERTIFICATE,
        }
    }

    fn parse_long_lived(
        self,
        records: &dyn Records,
        record: &[u8],
        bytes: &[u8],
    ) -> Result<Option<CredentialLifetime>, StateReadError> {
        let credential = match self {
            Self::Token => CredentialLifetime::of_token(records, parse(record, bytes)?)?,
            Self::MachineSecret => CredentialLifetime::of_secret(records, &parse(record, bytes)?)?,
            Self::AccessKey => CredentialLifetime::of_access_key(parse(record, bytes)?),
            Self::ClientCertificate => {
                Some(CredentialLifetime::of_certificate(parse(record, bytes)?))
            }
        };
        Ok(credential.filter(|credential| credential.ttl > SHORT_LIFETIME_MAX))
    }
}

/// Returns when a long-lived credential is deleted, or `None` for any other record and before format 8.
///
/// The credential is kept after its expiry, so that it can be reported. It counts against quotas
/// meanwhile, so it is kept for no longer than it was valid.
pub(crate) fn retained_until(
    records: &dyn Records,
    record: &[u8],
    bytes: &[u8],
) -> Result<Option<Time>, StateReadError> {
    let credential = match LifetimeKind::ALL.into_iter().find(|kind| kind.table() == record[0]) {
        Some(kind) if view::has_format_8(records)? => {
            kind.parse_long_lived(records, record, bytes)?
        }
        Some(_) | None => None,
    };
    Ok(credential.and_then(|found| Some(found.expires_at?.plus(found.ttl.min(EXPIRY_NOTICE_MAX)))))
}

fn lifetime(created_at: Time, expires_at: Option<Time>) -> Span {
    Span(expires_at.map_or(u64::MAX, |end| end.0.saturating_sub(created_at.0)))
}
