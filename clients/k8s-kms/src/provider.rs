//! Implements `Status`, `Encrypt` and `Decrypt` as calls to the cluster.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use client::Client;
use tokio::time::Instant;
use wire::{Bytes64, Decrypt, Encrypt};

use crate::error::ProviderError;
use crate::key_version::{KeyVersion, key_id_prefix};
use crate::messages::{
    DecryptRequest, DecryptResponse, EncryptRequest, EncryptResponse, StatusResponse,
};
use crate::metrics::{HEALTHY, KEY_VERSION};

/// Authenticated with every seed, so that the socket cannot decrypt other data under the same key.
/// Stored Secrets depend on these bytes.
const AAD: &[u8] = b"strongroom.k8s-kms.v2";
/// The API server waits 3 s for `Status` by default, and should learn the cause of a failure.
const STATUS_TIMEOUT: Duration = Duration::from_millis(2_500);
/// The value of `healthz` that Kubernetes accepts as healthy.
pub(crate) const HEALTHZ_OK: &str = "ok";

/// Encrypts and decrypts the API server's seeds under one key.
#[derive(Debug)]
pub struct Provider {
    client: Client,
    key: String,
    timeout: Duration,
    log: fn(String),
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    newest_version: Option<KeyVersion>,
    last_health_message: String,
}

impl Provider {
    /// Creates a provider whose calls take at most `timeout`. `log` receives a line for each failed
    /// call and each change of health.
    pub fn new(client: Client, key: String, timeout: Duration, log: fn(String)) -> Self {
        Self { client, key, timeout, log, state: Mutex::default() }
    }

    /// The time by which a call must end, given the caller's own limit.
    pub(crate) fn deadline(&self, caller_timeout: Option<Duration>) -> Instant {
        // End a little early, so that the caller learns the cause instead of timing out.
        let limit = caller_timeout.map_or(self.timeout, |it| it.mul_f64(0.95).min(self.timeout));
        Instant::now() + limit
    }

    /// Encrypts and decrypts a test value. Reading the key's metadata would miss a failed HSM or a
    /// missing permission.
    pub(crate) async fn status(&self, deadline: Instant) -> StatusResponse {
        let deadline = deadline.min(Instant::now() + STATUS_TIMEOUT);
        let round_trip = async {
            let request = EncryptRequest { plaintext: b"status".to_vec(), uid: String::new() };
            let EncryptResponse { ciphertext, key_id } = self.encrypt(request, deadline).await?;
            let request = DecryptRequest { ciphertext, uid: String::new(), key_id: key_id.clone() };
            self.decrypt(request, deadline).await.map(|_| key_id)
        };
        let (healthz, key_id) = match round_trip.await {
            Ok(key_id) => (HEALTHZ_OK.to_owned(), key_id),
            // Return no key id. Otherwise the API server keeps encrypting Secrets with its current seed,
            // which the cluster may no longer be able to decrypt.
            Err(error) => (self.unhealthy_reason(&error), String::new()),
        };
        let status = StatusResponse { version: "v2".to_owned(), healthz, key_id };
        self.record_health(&status);
        status
    }

    pub(crate) async fn encrypt(
        &self,
        request: EncryptRequest,
        deadline: Instant,
    ) -> Result<EncryptResponse, ProviderError> {
        // Read this first, because a concurrent call may rightly see a newer version than this one.
        let newest = self.state().newest_version;
        let plaintext = request.plaintext.into();
        let item = Encrypt { plaintext, aad: Bytes64(AAD.to_vec()), ..Encrypt::default() };
        let encrypted = self.client(&request.uid, deadline).encrypt(&self.key, &item).await?;
        let key = encrypted.key;
        let primary = encrypted.version;

        let versions = self.client(&request.uid, deadline).versions(&key).await?;
        let Some(version) = versions.iter().find(|it| it.version == primary) else {
            return Err(ProviderError::VersionMissing { key, version: primary });
        };
        let version = KeyVersion { number: primary, created_at: version.created_at };
        if let Some(newest) = newest.filter(|newest| version.is_older_than(*newest)) {
            return Err(ProviderError::VersionDecreased { key, newest: newest.number, primary });
        }
        self.record_version(version);
        Ok(EncryptResponse { ciphertext: encrypted.ciphertext.0, key_id: version.key_id(&key) })
    }

    pub(crate) async fn decrypt(
        &self,
        request: DecryptRequest,
        deadline: Instant,
    ) -> Result<DecryptResponse, ProviderError> {
        let ciphertext = Bytes64(request.ciphertext);
        let item = Decrypt { ciphertext, aad: Bytes64(AAD.to_vec()), ..Decrypt::default() };
        let client = || self.client(&request.uid, deadline);
        let wire::Plaintext { plaintext, key, version, .. } =
            match client().decrypt(&self.key, &item).await {
                Ok(decrypted) => decrypted,
                Err(error) => return Err(self.explain(error, &client(), &request.key_id).await),
            };
        if !request.key_id.starts_with(&key_id_prefix(&key, version)) {
            return Err(ProviderError::WrongKeyId { key, version });
        }
        Ok(DecryptResponse { plaintext: plaintext.expose(<[u8]>::to_vec) })
    }

    /// Finds out whether a decryption failed because the key no longer has the version in `key_id`.
    async fn explain(&self, error: client::Error, client: &Client, key_id: &str) -> ProviderError {
        let is_rejected = matches!(&error, client::Error::Problem(problem) if matches!(problem.status, 400 | 404 | 422));
        let Some((key, wanted)) = KeyVersion::parse(key_id).filter(|_| is_rejected) else {
            return error.into();
        };
        let is_wanted = |it: &wire::Version| {
            KeyVersion { number: it.version, created_at: it.created_at } == wanted
        };
        match client.versions(&self.key).await {
            Ok(versions) if key == self.key && !versions.iter().any(is_wanted) => {
                ProviderError::VersionLost { key: self.key.clone(), version: wanted }
            }
            Ok(_) | Err(_) => error.into(),
        }
    }

    pub(crate) fn log(&self, line: String) {
        (self.log)(line);
    }

    /// Returns a client that sends `uid` as the request id, which links the audit record to the API
    /// server's log. The cluster replaces an id that it cannot use.
    pub(crate) fn client(&self, uid: &str, deadline: Instant) -> Client {
        let client = self.client.with_deadline(deadline.saturating_duration_since(Instant::now()));
        client.with_header("x-request-id", uid).unwrap_or(client)
    }

    fn record_version(&self, version: KeyVersion) {
        let newest = &mut self.state().newest_version;
        if newest.is_none_or(|newest| !version.is_older_than(newest)) {
            *newest = Some(version);
            KEY_VERSION.set(version.number);
        }
    }

    /// Names the key, because the cluster may report a misspelled one as a missing permission.
    fn unhealthy_reason(&self, error: &ProviderError) -> String {
        let namespace = self.client.namespace_name().unwrap_or("default");
        format!("cannot use the key {} in the namespace {namespace}: {error}", self.key)
    }

    fn record_health(&self, status: &StatusResponse) {
        let is_healthy = status.healthz == HEALTHZ_OK;
        HEALTHY.set(is_healthy);
        let message = if is_healthy {
            format!("healthy, with the key id {}", status.key_id)
        } else {
            format!("unhealthy: {}", status.healthz)
        };
        let previous = std::mem::replace(&mut self.state().last_health_message, message.clone());
        if previous != message {
            self.log(message);
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
