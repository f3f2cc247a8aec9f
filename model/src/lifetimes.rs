//! Lists the lifetimes of the credentials that an administrator must renew.

use model_types::{Namespace, Span, Time, TokenId};

use crate::machine::records::parse;
use crate::machine::{Records, StateReadError, tables};
use crate::{AccessKey, ClientCertificate, MachineSecret, Principal, Token, view};

/// A credential that lives no longer than this is meant to expire.
const SHORT_LIFETIME_MAX: Span = Span::from_hours(24);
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
        let table = match self {
            Self::Token => tables::TOKEN,
            Self::MachineSecret => tables::SECRET,
            Self::AccessKey => tables::ACCESS_KEY,
            Self::ClientCertificate => tables::CLIENT_CERTIFICATE,
        };
        let page = records.scan(&[table], after, PAGE_SIZE)?;
        let mut credentials = Vec::new();
        for (record, bytes) in &page {
            let credential = match self {
                Self::Token => token(records, parse(record, bytes)?)?,
                Self::MachineSecret => secret(records, &parse(record, bytes)?)?,
                Self::AccessKey => access_key(parse(record, bytes)?),
                Self::ClientCertificate => Some(certificate(parse(record, bytes)?)),
            };
            credentials.extend(credential.filter(|credential| credential.ttl > SHORT_LIFETIME_MAX));
        }
        let next = page.get(PAGE_SIZE - 1).map(|(record, _)| record.clone());
        Ok(LifetimePage { credentials, next })
    }
}

fn lifetime(created_at: Time, expires_at: Option<Time>) -> Span {
    Span(expires_at.map_or(u64::MAX, |end| end.0.saturating_sub(created_at.0)))
}

fn token(
    records: &dyn Records,
    token: Token,
) -> Result<Option<CredentialLifetime>, StateReadError> {
    let Token { id, name, created_at, expires_at, .. } = token;
    let details = view::token_details(records, id)?.unwrap_or_default();
    if details.session.is_some() || !details.parents.is_empty() || details.is_recovery {
        return Ok(None);
    }
    let ttl = details.ttl.unwrap_or_else(|| lifetime(created_at, expires_at));
    Ok(Some(CredentialLifetime {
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

fn secret(
    records: &dyn Records,
    secret: &MachineSecret,
) -> Result<Option<CredentialLifetime>, StateReadError> {
    Ok(view::machine(records, secret.machine)?.map(|machine| CredentialLifetime {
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

fn access_key(key: AccessKey) -> Option<CredentialLifetime> {
    let AccessKey {
        namespace, id, name, principal, created_at, expires_at, session_digest, ..
    } = key;
    session_digest.is_none().then(|| CredentialLifetime {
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

fn certificate(certificate: ClientCertificate) -> CredentialLifetime {
    let ClientCertificate { namespace, id, name, principal, created_at, not_after, .. } =
        certificate;
    let expires_at = Some(certificate.expires_at.map_or(not_after, |end| end.min(not_after)));
    CredentialLifetime {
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
