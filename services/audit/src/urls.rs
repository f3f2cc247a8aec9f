//! Keeps the URLs of sinks and witnesses secret, because a path or query often contains a credential.
//!
//! From format 8, such a URL is stored in its redacted form, followed by a space and its ciphertext
//! in base64. No valid URL has a space.

use crypto::{Header, Suite};
use model::{EncryptAuditUrl, view};
use model_types::Algorithm;
use pipeline::Error;
use values::Bytes64;
use values::audit::redact_url;

use crate::service::{AuditService, commit_deadline};

const URL_KEY: &str = "audit-urls";

impl AuditService {
    /// Returns the form in which a valid URL is stored.
    pub(crate) async fn encrypt_url(&self, url: &str) -> Result<String, Error> {
        let shown = redact_url(url);
        if shown == url || !self.read(|view| view::has_format_8(view))? {
            return Ok(url.to_owned());
        }
        self.ensure_key(URL_KEY, Algorithm::Aes256Gcm).await?;
        let (key, material) = self.unwrap_named_key(URL_KEY).await?;
        let header = Header { suite: Suite::XAes256Gcm, key: key.id.0, version: key.primary.0 };
        let ciphertext = crypto::encrypt(header, &material, shown.as_bytes(), url.as_bytes())
            .map_err(|error| Error::Internal(error.to_string()))?;
        Ok(format!("{shown} {}", Bytes64(ciphertext)))
    }

    pub(crate) async fn decrypt_url(&self, stored: &str) -> Result<String, Error> {
        let Some((shown, encoded)) = stored.split_once(' ') else { return Ok(stored.to_owned()) };
        let (_, material) = self.unwrap_named_key(URL_KEY).await?;
        let url = Bytes64::parse(encoded)
            .ok()
            .and_then(|ciphertext| crypto::decrypt(&material, shown.as_bytes(), &ciphertext.0).ok())
            .ok_or_else(|| Error::Internal("a stored URL does not decrypt".into()))?;
        Ok(url.expose(|bytes| String::from_utf8_lossy(bytes).into_owned()))
    }

    /// On the leader, encrypts the URLs that were stored before format 8.
    pub(crate) async fn encrypt_stored_urls(&self) -> Result<(), Error> {
        if !self.local.is_leader() || !self.read(|view| view::has_format_8(view))? {
            return Ok(());
        }
        let sinks = self.read(|view| view::sinks(view))?.into_iter();
        let witnesses = self.read(|view| view::witnesses(view))?.into_iter();
        let urls = sinks.filter_map(|mut sink| sink.destination.url_mut().cloned());
        for url in urls.chain(witnesses.map(|(witness, _)| witness.url)) {
            if !url.contains(' ') && redact_url(&url) != url {
                let plaintext_sha256 = crypto::sha256(url.as_bytes());
                let encrypted = self.encrypt_url(&url).await?;
                let change = EncryptAuditUrl { plaintext_sha256, encrypted };
                self.system.commit(change, commit_deadline()).await?;
            }
        }
        Ok(())
    }
}

/// Returns the URL that a request means. A client that sends back what it was shown keeps the old one.
pub(crate) fn unredacted(given: String, old: Option<String>) -> Result<String, &'static str> {
    if !values::audit::is_redacted_url(&given) {
        return Ok(given);
    }
    old.filter(|old| redact_url(old) == given).ok_or("ends in `/...`: give the whole URL")
}
