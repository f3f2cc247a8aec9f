//! Seals with a key in the transit engine of Vault or OpenBao.

use std::path::PathBuf;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use tokio::time::timeout;
use zeroize::Zeroizing;

use super::error::{Cause, InvalidKey};
use super::json::SecretJson;
use super::session::{Post, Session};
use super::{SealedSecret, is_plain_path};
use crate::aws::signature::canonical_target;

pub(super) const KIND: &str = "vault";
/// Encryption creates a missing key if the token may, which would hide a typing error or undo a
/// deletion. Vault reads the key type only then, so an unknown type prevents it.
const UNKNOWN_KEY_TYPE: &str = "existing-key-only";
const TOKEN_UPKEEP_TIMEOUT: Duration = Duration::from_secs(2);

/// How a node gets a Vault token.
#[derive(Clone, Debug, PartialEq)]
pub struct VaultLogin {
    /// Contains a JWT if there is a role, and otherwise a Vault token.
    pub token_file: PathBuf,
    pub role: Option<String>,
    /// The path of the Kubernetes or JWT method, below `auth/`.
    pub auth_mount: String,
    /// The namespace of both the login and the key.
    pub namespace: Option<String>,
}

impl VaultLogin {
    pub(super) async fn encrypt(
        &self,
        session: &mut Session<'_>,
        secret: &[u8],
    ) -> Result<SealedSecret, Cause> {
        let (mount, name) = split_key(&session.config.key)?;
        let plaintext = session.secret(STANDARD.encode(secret));
        let body = json!({"plaintext": *plaintext, "type": UNKNOWN_KEY_TYPE});
        let response = match self.call(session, &format!("/v1/{mount}/encrypt/{name}"), body).await
        {
            // Vault has no error codes.
            Err(Cause::Rejected { status: 400, message, .. })
                if message.contains(UNKNOWN_KEY_TYPE) =>
            {
                return Err(Cause::NoVaultKey);
            }
            result => result?,
        };
        // The ciphertext starts like `vault:v3:`.
        let ciphertext = response.text("/data/ciphertext")?;
        let version = ciphertext.split(':').nth(1).ok_or(Cause::InvalidResponse("ciphertext"))?;
        Ok(SealedSecret::new(KIND, &format!("{mount}/{name}:{version}"), ciphertext))
    }

    pub(super) async fn decrypt(
        &self,
        session: &mut Session<'_>,
        sealed: &SealedSecret,
    ) -> Result<Zeroizing<Vec<u8>>, Cause> {
        let key = sealed.key.rsplit_once(':').map_or(&*sealed.key, |(key, _version)| key);
        let (mount, name) = split_key(key)?;
        let body = json!({"ciphertext": sealed.ciphertext});
        let response = self.call(session, &format!("/v1/{mount}/decrypt/{name}"), body).await?;
        response.bytes("/data/plaintext")
    }

    async fn call(
        &self,
        session: &mut Session<'_>,
        target: &str,
        mut body: Value,
    ) -> Result<SecretJson, Cause> {
        body["associated_data"] = STANDARD.encode(session.associated_data()).into();
        let post = self.post(body);
        let endpoint = session.config.endpoint.as_ref().ok_or(Cause::NoEndpoint)?;
        let auth_endpoint = session.config.auth_endpoint.as_ref().unwrap_or(endpoint);
        let mut token = session.read_secret(&self.token_file)?;
        if let Some(role) = &self.role {
            let target = canonical_target(&format!("/v1/auth/{}/login", self.auth_mount), &[]);
            let login = self.post(json!({"role": role, "jwt": *token}));
            let response = session.send(auth_endpoint, &target, login).await?;
            token = session.secret(response.text("/auth/client_token")?);
        }
        let result = session.send(endpoint, target, post.header("x-vault-token", &*token)).await;

        // A login would leave a lease behind, and a periodic token expires unless it is renewed.
        // Many valid tokens allow neither call, so a failure is not an error.
        let upkeep = match self.role {
            Some(_) => "/v1/auth/token/revoke-self",
            None => "/v1/auth/token/renew-self",
        };
        let post = self.post(json!({})).header("x-vault-token", &*token);
        drop(timeout(TOKEN_UPKEEP_TIMEOUT, session.send(auth_endpoint, upkeep, post)).await);
        result
    }

    fn post(&self, body: Value) -> Post<'static> {
        // Vault Agent and Vault Proxy can require this header.
        let post = Post::json(body).header("x-vault-request", "true");
        match &self.namespace {
            Some(namespace) => post.header("x-vault-namespace", namespace),
            None => post,
        }
    }
}

/// Splits a key into its mount, which may have several parts, and its name.
pub(super) fn split_key(key: &str) -> Result<(&str, &str), InvalidKey> {
    let parts = key.rsplit_once('/').filter(|(_, name)| is_plain_path(key) && !name.contains(':'));
    parts.ok_or(InvalidKey("a mount and a name, such as transit/strongroom"))
}
