//! Issues the tokens of the mixed workload, and chooses one for each command.
//!
//! Tokens are not cleaned up. The `default` namespace has no quota on them, and revoking the token
//! of a principal without a role binding would hide a binding that came back.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use client::Client;
use wire::{CreatedToken, TokenRole};

use super::command::{Credential, Grant, Principal};
use super::{lock, rest};
use crate::history::Action;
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
}

impl Credentials {
    pub(super) fn new(client: Client) -> Self {
        Self {
            client,
            writer: Mutex::default(),
            writes: AtomicU64::default(),
            principals: Mutex::default(),
        }
    }

    pub(super) async fn choose(&self, action: Action, random: &mut Random) -> Credential {
        if !action.is_read() {
            return self.for_write().await;
        }
        let principals = lock(&self.principals);
        if !action.is_crypto_operation() || principals.is_empty() {
            return Credential::Initial;
        }
        let index = match random.within(0..100) {
            0 => random.index(principals.len()),
            1..30 => principals.len() - 1,
            _ => return Credential::Initial,
        };
        Credential::Principal(Arc::clone(&principals[index]))
    }

    pub(super) async fn for_write(&self) -> Credential {
        let writes = self.writes.fetch_add(1, Ordering::Relaxed);
        if writes.is_multiple_of(WRITES_PER_TOKEN) {
            let (name, roles) = (
                format!("writer-{writes}"),
                [TokenRole::Admin, TokenRole::Officer, TokenRole::User],
            );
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
        let CreatedToken { id, token } =
            rest::create_token(&self.client, &name, &[TokenRole::User]).await?;
        let grant = if number.is_multiple_of(2) {
            rest::find_binding(&self.client, &id).await?
        } else {
            Grant::Token { id }
        };
        let principal = Arc::new(Principal { name, token, grant });
        lock(&self.principals).push(Arc::clone(&principal));
        Some(principal)
    }

    pub(super) fn principals(&self) -> Vec<Arc<Principal>> {
        lock(&self.principals).clone()
    }
}
