//! `key import`: runs all steps of a key import. The material is sent only encrypted to a
//! single-use public key of the cluster.

mod detect;
#[cfg(test)]
mod tests;

use std::path::PathBuf;

use clap::{Args, ValueHint};
use client::Client;
use crypto::SecretBytes;
use crypto::key::file::{self, DecodedKey, KeyUsage};
use model_types::Family;
use wire::{
    Algorithm, Code, CreateKey, ImportParametersRequest, Key, Origin, Purpose, Scheme, Time, Word,
};

use super::show;
use crate::access::pending_request::save_if_pending;
use crate::choice::one_of;
use crate::display::output::notice;
use crate::display::target::STDIO_PATH;
use crate::input::user_file::InputEncoding;
use crate::{CliError, GlobalOptions, input::source, input::values};

#[derive(Args, Debug)]
pub struct Import {
    /// The name of the key
    name: String,
    /// The key: raw bytes, PEM, DER, a JWK, an OpenSSH key or an age identity; `-` for stdin
    #[arg(default_value = STDIO_PATH, value_hint = ValueHint::FilePath)]
    file: PathBuf,
    #[command(flatten)]
    written: InputEncoding,
    /// The algorithm of the key, which is created if it does not exist; default: detected from the
    /// file. `key create --origin external` has more options
    #[arg(long, value_parser = one_of!(Algorithm))]
    algorithm: Option<Algorithm>,
    /// The purpose of a newly created key; the default depends on the algorithm
    #[arg(long, value_parser = one_of!(Purpose))]
    purpose: Option<Purpose>,
    /// Import different material as the key's new primary version
    #[arg(long)]
    new_version: bool,
    /// Delete the material at this time (RFC 3339, or a duration from now); it can be imported
    /// again
    #[arg(long, value_name = "TIME", value_parser = values::ahead)]
    material_expires_at: Option<Time>,
}

impl Import {
    pub(super) async fn run(self, client: &Client, global: &GlobalOptions) -> Result<(), CliError> {
        let bytes = self.written.read_bytes(&self.file)?;
        let material = match client.key(&self.name).await {
            Ok(key) => self.material_for(&key, &bytes)?,
            Err(error) if error.code() == Some(Code::NotFound) => {
                let decoded = self.decode(&bytes, self.algorithm)?;
                // Infer the algorithm from the file, so that the key can be created if it does not
                // exist. Skip this with `--new-version`, where a nonexistent key means that its
                // name was mistyped.
                let inferred = self.infer_algorithm(&decoded).filter(|_| !self.new_version);
                let Some(algorithm) = self.algorithm.or(inferred) else {
                    let tip = "pass --algorithm to create the key";
                    return Err(CliError::Rejected(format!("{error}\ntip: {tip}")));
                };
                if algorithm == Algorithm::Opaque {
                    return Err(CliError::local(
                        "an opaque secret is useless unless it can be exported: first run `key create NAME \
                         --algorithm opaque --origin external --export plaintext`",
                    ));
                }
                let new_key = self.new_key(algorithm, decoded.usage);
                // Validate the material before creating the key, so that a mistake leaves no empty
                // key behind.
                let material = self.check(algorithm, decoded)?;
                super::create::send(client, &new_key).await?;
                material
            }
            Err(error) => return Err(error.into()),
        };
        let scheme = ImportParametersRequest { scheme: Some(Scheme::HpkeX25519) };
        let parameters = client.import_parameters(&self.name, &scheme).await?;
        let sealed = material.expose(|bytes| {
            crypto::seal::seal(&parameters.public_key.0, &parameters.info.0, bytes)
        });
        let body = wire::Import {
            import_id: parameters.import_id,
            sealed: sealed.map_err(CliError::local)?.into(),
            material_expires_at: self.material_expires_at,
            new_version: self.new_version,
        };
        let imported = client.import_key(&self.name, &body).await;
        show::key(global, &imported.map_err(|error| save_if_pending(error, &body, None))?)
    }

    fn decode(&self, bytes: &[u8], algorithm: Option<Algorithm>) -> Result<DecodedKey, CliError> {
        // Skip format detection: any bytes can be a symmetric key, even if they look like a key
        // file.
        if self.written.is_explicit() && algorithm.is_some_and(|it| !it.has_public_key()) {
            self.written.check_secret(&self.file, bytes)?;
            return Ok(DecodedKey::raw(bytes));
        }
        let detected =
            detect::decode(bytes).map_err(|reason| source::read_error(&self.file, reason))?;
        if let Some(key) = detected {
            return Ok(key);
        }
        self.written.check_secret(&self.file, bytes)?;
        let bare = algorithm.and_then(|algorithm| file::from_bare(algorithm, bytes));
        Ok(bare.unwrap_or_else(|| DecodedKey::raw(bytes)))
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "only these curves have two purposes")]
    fn infer_algorithm(&self, decoded: &DecodedKey) -> Option<Algorithm> {
        let is_ecdh = self
            .purpose
            .map_or(decoded.usage == KeyUsage::Encryption, |it| it == Purpose::KeyAgreement);
        Some(match decoded.algorithm? {
            Algorithm::EcdsaP256 if is_ecdh => Algorithm::EcdhP256,
            Algorithm::EcdsaP384 if is_ecdh => Algorithm::EcdhP384,
            Algorithm::EcdsaP521 if is_ecdh => Algorithm::EcdhP521,
            stated => stated,
        })
    }

    fn new_key(&self, algorithm: Algorithm, usage: KeyUsage) -> CreateKey {
        let encrypts = algorithm.family() == Family::Rsa && usage == KeyUsage::Encryption;
        CreateKey {
            name: self.name.clone(),
            algorithm: Some(algorithm),
            purpose: self.purpose.or(encrypts.then_some(Purpose::EncryptDecrypt)),
            origin: Some(Origin::External),
            ..CreateKey::default()
        }
    }

    fn material_for(&self, key: &Key, bytes: &[u8]) -> Result<SecretBytes, CliError> {
        let Key { name, algorithm, purpose, .. } = key;
        if self.algorithm.is_some_and(|it| *algorithm != it)
            || self.purpose.is_some_and(|it| *purpose != it)
        {
            return Err(CliError::Rejected(format!(
                "{name} exists with the algorithm {algorithm} and the purpose {purpose}"
            )));
        }
        match algorithm {
            Word::Known(algorithm) => self.check(*algorithm, self.decode(bytes, Some(*algorithm))?),
            // This client does not know the algorithm, so leave validation to the cluster.
            Word::Unknown(_) => {
                let keys = files::pem::decoded_private_keys(bytes).unwrap_or_default();
                let key = files::single(keys.iter().map(|key| key.as_slice()), "private keys")
                    .map_err(|reason| source::read_error(&self.file, reason))?;
                let secret = key.unwrap_or(bytes);
                self.written.check_secret(&self.file, secret)?;
                Ok(DecodedKey::raw(secret).material)
            }
        }
    }

    /// Checks that the material fits `algorithm`. The cluster checks too, but its error gives no
    /// details.
    fn check(&self, algorithm: Algorithm, decoded: DecodedKey) -> Result<SecretBytes, CliError> {
        let DecodedKey { material, algorithm: stated, usage } = decoded;
        // Also check that the file's key and the target algorithm are both symmetric or both
        // asymmetric. Parsing alone would accept a private key as an HMAC key, or an AES key as an
        // Ed25519 key.
        let fits = stated.is_none_or(|it| it.has_public_key() == algorithm.has_public_key())
            && crypto::key::Key::import(algorithm, &material).is_ok();
        if !fits {
            let reason = match stated.filter(|it| *it != algorithm) {
                Some(stated) => format!("it is a key of {stated}, not of {algorithm}"),
                None => format!(
                    "its {} bytes are not a valid key for {algorithm}, which takes {}",
                    material.len(),
                    expected(algorithm)
                ),
            };
            return Err(source::read_error(&self.file, reason));
        }
        if usage == KeyUsage::PssSignatures {
            notice(
                "warning: the file restricts the key to RSA-PSS; it is imported as an ordinary RSA \
                 key, without that restriction",
            );
        }
        Ok(material)
    }
}

fn expected(algorithm: Algorithm) -> String {
    let bytes = algorithm.material().bytes;
    match algorithm.family() {
        Family::Aead | Family::KeyWrap | Family::RawAes => format!("{bytes} bytes"),
        Family::Opaque => format!("1 to {} bytes", model_types::limits::OPAQUE_MAX),
        Family::Hmac => "16 to 1024 bytes".to_owned(),
        Family::Rsa => format!("a private key of {} bits in PEM, DER or a JWK", 8 * bytes),
        Family::Ecdsa | Family::Ecdh | Family::EdDsa | Family::MlDsa | Family::Kem => {
            format!("{bytes} raw bytes, or a private key in PEM, DER or a JWK")
        }
    }
}
