//! The secrets of a sink: a webhook's HMAC key, and the value of a header.
//!
//! A sink stores one ciphertext. If it has both secrets, the plaintext is the header's value, a line feed, and the
//! HMAC key.

use crypto::SecretBytes;
use model::{Destination, Sink};
use outbound::SinkSecrets;
use pipeline::Error;
use values::{Patch, SecretText, SinkKind};

use super::options::{check_length, header_name, invalid};
use crate::service::AuditService;
use values::audit::SinkOptionsPatch;

impl AuditService {
    pub(crate) async fn sink_secrets(&self, sink: &Sink) -> Result<SinkSecrets, Error> {
        let Some(stored) = &sink.secret else { return Ok(SinkSecrets::default()) };
        let plaintext = self.decrypt_sink_secret(&sink.id, stored).await?;
        let Some(name) = header_name(sink) else {
            return Ok(SinkSecrets { hmac_key: Some(plaintext), header: None });
        };
        Ok(plaintext.expose(|bytes| {
            let mut parts = bytes.splitn(2, |byte| *byte == b'\n').map(|it| secret(it.to_vec()));
            let header = parts.next().map(|value| (name, value));
            SinkSecrets { hmac_key: parts.next(), header }
        }))
    }

    /// Computes the change to a sink's stored secrets from the request's patch and the new
    /// destination.
    pub(super) async fn patch_secrets(
        &self,
        kind: SinkKind,
        old: Option<&Sink>,
        destination: &Destination,
        patch: &SinkOptionsPatch,
    ) -> Result<Patch<SecretBytes>, Error> {
        let keeps_key = kind == SinkKind::Webhook && old.is_some() && patch.secret.is_keep();
        let keeps_header = old.and_then(header_name).is_some() && patch.authorization.is_keep();
        if kind == SinkKind::Webhook && !keeps_key {
            check_length("secret", patch.secret.value().map_or("", SecretText::expose))?;
        }
        // A caller who changes the sink's destination must supply the authorization header again.
        // Otherwise they could learn the stored header by pointing the sink at their own server.
        if keeps_header && old.is_some_and(|old| old.destination != *destination) {
            return Err(invalid(
                "authorization",
                "must be given again for another `url`, `ca` or header",
            ));
        }
        if let Some(value) = patch.authorization.value() {
            check_length("authorization", value.expose())?;
            if value.expose().contains(char::is_control) {
                return Err(invalid("authorization", "must be one line"));
            }
        }
        if patch.secret.is_keep() && patch.authorization.is_keep() {
            return Ok(Patch::Keep);
        }
        // Decrypt the sink's stored secrets only if the update keeps one of them. Replacing all of
        // them then works even if they can no longer be decrypted, as can happen after a restore
        // from backup.
        let retained = match old.filter(|_| keeps_key || keeps_header) {
            Some(old) => self.sink_secrets(old).await?,
            None => SinkSecrets::default(),
        };
        let apply = |patch: &Patch<SecretText>, retained| match patch {
            Patch::Keep => retained,
            Patch::Clear => None,
            Patch::Set(text) => Some(secret(text.expose().as_bytes().to_vec())),
        };
        let header = apply(&patch.authorization, retained.header.map(|(_, value)| value));
        Ok(match (header, apply(&patch.secret, retained.hmac_key)) {
            (Some(header), Some(key)) => Patch::Set(
                header.expose(|header| key.expose(|key| secret([header, key].join(&b'\n')))),
            ),
            (Some(only), None) | (None, Some(only)) => Patch::Set(only),
            (None, None) => Patch::Clear,
        })
    }
}

fn secret(bytes: Vec<u8>) -> SecretBytes {
    SecretBytes::from_zeroizing(bytes.into())
}
