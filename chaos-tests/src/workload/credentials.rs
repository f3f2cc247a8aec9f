//! Issues the tokens of the mixed workload, and chooses one for each command.
//!
//! Tokens are not cleaned up. The `default` namespace has no quota on them, and revoking the token
//! of a principal without a role binding would hide a binding that came back.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use client::Client;
use wire::{CreatedToken, TokenRole};

use super::command::{Command, Credential, Grant, Principal};
use super::xks::XksKey;
use super::{lock, rest};
use crate::aws;
use crate::random::Random;

/// The server stores at most 10,000 idempotency keys per token, each for a day. Changing tokens well
/// before that leaves room for several failures to create the next one.
const WRITES_PER_TOKEN: u64 = 1_000;

#[derive(Debug)]
pub(super) struct Credentials {
    client: Client,
    writer: Mutex<Credential>,
    writes: AtomicU64,
    /// All but the last of these principals have been revoked.
    principals: Mutex<Vec<Arc<Principal>>>,
    xks_key: Mutex<Option<Arc<XksKey>>>,
    pub xks_successes: Arc<AtomicU64>,
}

impl Credentials {
    pub(super) fn new(client: Client) -> Self {
        Self {
            client,
            writer: Mutex::default(),
            writes: AtomicU64::default(),
            principals: Mutex::default(),
            xks_key: Mutex::default(),
            xks_successes: Arc::default(),
        }
    }

    pub(super) async fn choose(&self, command: &Command, random: &mut Random) -> Credential {
        let action = command.action();
        if !action.is_read() {
            return self.for_write().await;
        }
        let principals = lock(&self.principals);
        if !action.is_crypto_operation() || principals.is_empty() {
            return self.for_read(command);
        }
        let index = match random.within(0..100) {
            0 => random.index(principals.len()),
            1..30 => principals.len() - 1,
            _ => return self.for_read(command),
        };
        Credential::Principal(Arc::clone(&principals[index]))
    }

    /// Returns a credential that is never revoked.
    pub(super) fn for_read(&self, command: &Command) -> Credential {
        let key = lock(&self.xks_key).clone().filter(|_| command.is_on_external_key());
        key.map_or(Credential::Initial, Credential::Xks)
    }

    /// Creates an XKS access key, unless there is one that works. Returns false if there is still
    /// none, as in a cluster whose state format is older than 6.
    pub(super) async fn ensure_xks_key(&self) -> bool {
        if lock(&self.xks_key).as_ref().is_some_and(|key| !key.was_rejected.load(Ordering::Relaxed))
        {
            return true;
        }
        let Some(key) = self.create_xks_key(&self.client, None).await else { return false };
        *lock(&self.xks_key) = Some(Arc::new(key));
        true
    }

    async fn create_xks_key(&self, client: &Client, principal: Option<String>) -> Option<XksKey> {
        let credentials = aws::Credentials::create_for_xks(client, principal).await.ok()?;
        let successes = Arc::clone(&self.xks_successes);
        Some(XksKey { credentials, was_rejected: false.into(), successes })
    }

    pub(super) async fn for_write(&self) -> Credential {
        let writes = self.writes.fetch_add(1, Ordering::Relaxed);
        if writes.is_multiple_of(WRITES_PER_TOKEN) {
            let name = format!("writer-{writes}");
            let roles = [TokenRole::Admin, TokenRole::Officer, TokenRole::User];
            if let Some(created) = rest::create_token(&self.client, &name, &roles).await {
                *lock(&self.writer) = Credential::Administrator(created.token);
            }
        }
        lock(&self.writer).clone()
    }

    /// Creates a principal, which clients start to use at once. Returns `None` if a request fails.
    pub(super) async fn add_principal(&self) -> Option<Arc<Principal>> {
        let number = lock(&self.principals).len() + 1;
        let name = format!("user-{number}");
        let loses_binding = number.is_multiple_of(2);
        // A token needs the role `admin` to create an access key for itself.
        let has_xks_key = !loses_binding && lock(&self.xks_key).is_some();
        let roles = [TokenRole::User, TokenRole::Admin];
        let roles = if has_xks_key { &roles[..] } else { &roles[..1] };
        let CreatedToken { id, token } = rest::create_token(&self.client, &name, roles).await?;
        let xks = if has_xks_key {
            let own = self.client.with_token(&token).ok()?;
            self.create_xks_key(&own, Some(format!("token:{id}"))).await
        } else {
            None
        };
        let grant = if loses_binding {
            rest::find_binding(&self.client, &id).await?
        } else {
            Grant::Token { id }
        };
        let principal = Arc::new(Principal { name, token, grant, xks });
        lock(&self.principals).push(Arc::clone(&principal));
        Some(principal)
    }

    pub(super) fn principals(&self) -> Vec<Arc<Principal>> {
        lock(&self.principals).clone()
    }
}
