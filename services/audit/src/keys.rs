//! The audit log's internal keys, stored wrapped in the `_system` namespace. One signs checkpoints,
//! one computes the HMACs that replace callers' AAD in audit records, and the others encrypt the
//! credentials and URLs of audit sinks and witnesses.

use std::sync::Arc;

use crypto::note::LogSigner;
use crypto::tag::TagKey;
use crypto::{Header, SecretBytes, Suite};
use merkle_log::Tag;
use model::{AddAuditKey, AuditLog, CreateKey, Key, KeyTraits, SinkSecret, view};
use model_types::{Algorithm, KeyName, Namespace, Version};
use pipeline::{Error, Tagger, active_epoch};
use wrapping::KeyBinding;

use crate::service::{AuditService, commit_deadline};

const TAG_KEY: &str = "audit-hmac";

struct HmacTagger(Version, TagKey);

impl Tagger for HmacTagger {
    fn tag(&self, text: &[u8]) -> Tag {
        Tag::Hmac(self.0.0, self.1.tag(text))
    }
}

impl AuditService {
    /// Loads the key for the HMACs that replace callers' AAD in audit records, and returns whether
    /// the key exists yet. Followers load it too, so that it is ready immediately after a failover.
    pub(crate) async fn load_tag_key(&self) -> Result<bool, Error> {
        if self.local.is_leader() {
            self.ensure_key(TAG_KEY, Algorithm::HmacSha256).await?;
        }
        let Some(key) = self.find_key(TAG_KEY)? else { return Ok(false) };
        let secret = self.unwrap_key(&key).await?;
        self.recorder.set_tagger(Arc::new(HmacTagger(key.primary, TagKey::new(&secret))));
        Ok(true)
    }

    fn find_key(&self, name: &str) -> Result<Option<Key>, Error> {
        self.read(|view| view::key(view, &Namespace::system(), name))
    }

    /// Creates an internal key unless it exists. Only the leader can.
    pub(crate) async fn ensure_key(&self, name: &str, algorithm: Algorithm) -> Result<(), Error> {
        if self.find_key(name)?.is_some() {
            return Ok(());
        }
        let (key, _) = self.generate_key(name, algorithm).await?;
        let created = self.system.commit(AddAuditKey { key, vkey: None }, commit_deadline()).await;
        // A concurrent request may have created it first.
        if self.find_key(name)?.is_some() { Ok(()) } else { created.map(drop) }
    }

    pub(crate) async fn unwrap_named_key(&self, name: &str) -> Result<(Key, SecretBytes), Error> {
        let key = self.find_key(name)?.ok_or_else(missing_key_error)?;
        let material = self.unwrap_key(&key).await?;
        Ok((key, material))
    }

    /// Loads the checkpoint signing key, creating it if this audit log has none yet.
    pub(crate) async fn load_log_key(&self, log: &AuditLog) -> Result<LogSigner, Error> {
        if let Some(log_key) = &log.log_key {
            let key = self
                .read(|view| view::key_by_id(view, log_key.key))?
                .ok_or_else(missing_key_error)?;
            return LogSigner::new(&self.unwrap_key(&key).await?).ok_or_else(missing_key_error);
        }
        let (key, binding) =
            self.generate_key(&format!("audit-log-{}", log.cluster), Algorithm::Ed25519).await?;
        let signer = LogSigner::new(&self.unwrapper.unwrap(&binding, &key.wrapped).await?)
            .ok_or_else(missing_key_error)?;
        self.system
            .commit(AddAuditKey { key, vkey: Some(signer.vkey(&log.origin())) }, commit_deadline())
            .await?;
        Ok(signer)
    }

    pub(crate) async fn encrypt_sink_secret(
        &self,
        sink: &str,
        secret: &SecretBytes,
    ) -> Result<(SinkSecret, CreateKey), Error> {
        let name = format!("audit-sink-{}", hex::encode(self.local.environment().random_id()?));
        let (key, binding) = self.generate_key(&name, Algorithm::Aes256Gcm).await?;
        let header = Header { suite: Suite::XAes256Gcm, key: key.id.0, version: Version::FIRST.0 };
        let material = self.unwrapper.unwrap(&binding, &key.wrapped).await?;
        let ciphertext = secret
            .expose(|secret| crypto::encrypt(header, &material, sink.as_bytes(), secret))
            .map_err(|error| Error::Internal(error.to_string()))?;
        Ok((SinkSecret { key: key.id, ciphertext }, key))
    }

    pub(crate) async fn decrypt_sink_secret(
        &self,
        sink: &str,
        secret: &SinkSecret,
    ) -> Result<SecretBytes, Error> {
        let key = self.read(|view| view::key_by_id(view, secret.key))?;
        // The key that encrypts this sink's credentials may be gone after a restore from backup,
        // because a restore also applies key destructions that happened after the backup was taken.
        let key = key.filter(|key| key.state == model::KeyState::Enabled).ok_or_else(|| {
            Error::WrongState("its secret was destroyed: update the sink with the secret".into())
        })?;
        crypto::decrypt(&self.unwrap_key(&key).await?, sink.as_bytes(), &secret.ciphertext)
            .map_err(|_| Error::Cryptographic)
    }

    async fn unwrap_key(&self, key: &Key) -> Result<SecretBytes, Error> {
        self.unwrapper.check()?;
        let version = self
            .read(|view| view::version(view, key.id, key.primary))?
            .ok_or_else(missing_key_error)?;
        let binding = KeyBinding::for_version(self.local.lineage(), key, key.primary);
        self.unwrapper
            .unwrap(&binding, version.wrapped.as_ref().ok_or_else(missing_key_error)?)
            .await
    }

    async fn generate_key(
        &self,
        name: &str,
        algorithm: Algorithm,
    ) -> Result<(CreateKey, KeyBinding), Error> {
        let id = self.local.environment().random_key_id()?;
        let purpose = algorithm.purpose();
        let traits = KeyTraits::default();
        let binding = KeyBinding {
            lineage: self.local.lineage(),
            key: id,
            version: Version::FIRST,
            algorithm,
            purpose,
            traits,
            is_migrated: false,
        };
        let epoch = self.local.read(|view| active_epoch(view))?;
        let key = CreateKey {
            wrapped: self.unwrapper.generate_wrapped(&epoch, &binding).await?,
            namespace: Namespace::system(),
            name: KeyName::new(name).expect("internal key names are valid"),
            id,
            algorithm,
            purpose,
            description: String::new(),
            labels: [].into(),
            rotation_period: None,
            traits,
            deletion_protection: true,
        };
        Ok((key, binding))
    }
}

fn missing_key_error() -> Error {
    Error::Internal("an internal key of the audit log is missing".into())
}
