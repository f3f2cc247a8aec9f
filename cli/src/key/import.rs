//! `key import`: the whole ceremony. The material leaves this program only sealed to a key of the cluster
//! that is good for one import.

use std::path::PathBuf;

use clap::{Args, ValueHint};
use client::Client;
use crypto::SecretBytes;
use terms::Family;
use wire::{
    Algorithm, Code, CreateKey, ImportParametersRequest, Key, KeyFormat, Origin, Purpose, Scheme,
    Time, Word,
};

use super::show;
use crate::brought::{Material, Written};
use crate::choice::one_of;
use crate::output::notice;
use crate::target::STANDARD;
use crate::{Failure, Global, source, values};

const CONVERT: &str = "(`openssl pkcs8 -topk8 -nocrypt` converts other forms)";

#[derive(Args, Debug)]
pub struct Import {
    /// The name of the key
    name: String,
    /// The file with the material: its bytes, a seed, or PKCS#8 in PEM or DER; `-` for stdin
    #[arg(default_value = STANDARD, value_hint = ValueHint::FilePath)]
    file: PathBuf,
    #[command(flatten)]
    written: Written,
    /// Create the key with this algorithm if it does not exist; `key create --origin external` has more options
    #[arg(long, value_parser = one_of!(Algorithm))]
    algorithm: Option<Algorithm>,
    /// The purpose of that key; default: that of the algorithm
    #[arg(long, value_parser = one_of!(Purpose), requires = "algorithm")]
    purpose: Option<Purpose>,
    /// The material is not the one that the key has, and becomes its new primary version
    #[arg(long)]
    new_version: bool,
    /// Delete the material then, until it is imported again: a time (RFC 3339), or a duration from now
    #[arg(long, value_name = "TIME", value_parser = values::ahead)]
    material_expires_at: Option<Time>,
}

impl Import {
    pub(super) async fn run(self, client: &Client, global: &Global) -> Result<(), Failure> {
        let Material { bytes, format } = self.written.read(&self.file)?;
        let material = SecretBytes::from_zeroizing(bytes.into_zeroizing());
        if material.expose(|bytes| self.written.may_be_forgotten(bytes)) {
            notice(
                "warning: the file is text, and is taken byte for byte; --hex and --base64 decode it",
            );
        }
        match (client.key(&self.name).await, self.algorithm) {
            (Ok(key), _) => self.check_key(&key, &material, format)?,
            (Err(error), Some(algorithm)) if error.code() == Some(Code::NotFound) => {
                // First, because the name of a key stays taken for ever.
                self.check(algorithm, &material, format)?;
                client.create_key(&self.new_key()).await?;
            }
            (Err(error), None) if error.code() == Some(Code::NotFound) => {
                let tip = "with --algorithm the key is created";
                return Err(Failure::Unfit(format!("{error}\ntip: {tip}")));
            }
            (Err(error), _) => return Err(error.into()),
        }
        let scheme = ImportParametersRequest { scheme: Some(Scheme::HpkeX25519) };
        let parameters = client.import_parameters(&self.name, &scheme).await?;
        let sealed = material.expose(|bytes| {
            crypto::seal::seal(&parameters.public_key.0, &parameters.info.0, bytes)
        });
        let body = wire::Import {
            import_id: parameters.import_id,
            sealed: sealed.map_err(Failure::local)?.into(),
            material_expires_at: self.material_expires_at,
            new_version: self.new_version,
        };
        show::key(global, &client.import_key(&self.name, &body).await?)
    }

    fn new_key(&self) -> CreateKey {
        CreateKey {
            name: self.name.clone(),
            algorithm: self.algorithm,
            purpose: self.purpose,
            origin: Some(Origin::External),
            ..CreateKey::default()
        }
    }

    fn check_key(
        &self,
        key: &Key,
        material: &SecretBytes,
        format: Option<KeyFormat>,
    ) -> Result<(), Failure> {
        let Key { name, algorithm, purpose, .. } = key;
        if self.algorithm.is_some_and(|it| *algorithm != it)
            || self.purpose.is_some_and(|it| *purpose != it)
        {
            return Err(Failure::Unfit(format!(
                "{name} exists with the algorithm {algorithm} and the purpose {purpose}"
            )));
        }
        match algorithm {
            Word::Known(algorithm) => self.check(*algorithm, material, format),
            Word::Unknown(_) => Ok(()),
        }
    }

    /// The cluster checks it as well, but does not say what is wrong.
    fn check(
        &self,
        algorithm: Algorithm,
        material: &SecretBytes,
        format: Option<KeyFormat>,
    ) -> Result<(), Failure> {
        // HMAC would take its bytes.
        if format == Some(KeyFormat::Pkcs8) && !algorithm.has_public_key() {
            let why = format_args!("it is the private key of a pair, and {algorithm} has no pairs");
            return Err(source::unread(&self.file, why));
        }
        crypto::key::Key::import(algorithm, material).map(drop).map_err(|_| {
            let (got, expected) = (material.len(), expected(algorithm));
            source::unread(
                &self.file,
                format_args!("its {got} bytes are no key of {algorithm}, which takes {expected}"),
            )
        })
    }
}

fn expected(algorithm: Algorithm) -> String {
    let bytes = algorithm.material().bytes;
    match algorithm.family() {
        Family::Aead | Family::KeyWrap => format!("{bytes} bytes"),
        Family::Hmac => "16 to 1024 bytes".to_owned(),
        Family::Rsa => format!("PKCS#8 with a modulus of {} bits {CONVERT}", 8 * bytes),
        Family::Ecdh if algorithm == Algorithm::X25519 => format!("{bytes} bytes, or PKCS#8"),
        Family::Ecdsa | Family::Ecdh => format!("PKCS#8 with a key on that curve {CONVERT}"),
        Family::EdDsa | Family::MlDsa | Family::Kem => {
            format!("a seed of {bytes} bytes, or PKCS#8 with the seed")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::typed;

    #[test]
    fn material_of_the_wrong_length_is_refused_with_both_numbers() {
        let import = typed::<Import>("a key.bin");
        let check = |length| {
            import.check(Algorithm::Aes256Gcm, &SecretBytes::random(length).unwrap(), None)
        };
        check(32).unwrap();
        assert_eq!(
            check(33).unwrap_err().to_string(),
            "cannot read key.bin: its 33 bytes are no key of aes-256-gcm, which takes 32 bytes"
        );
    }

    #[test]
    fn a_private_key_is_no_secret_for_hmac() {
        let (import, bytes) = (typed::<Import>("a ec.pem"), SecretBytes::random(138).unwrap());
        import.check(Algorithm::HmacSha256, &bytes, None).unwrap();
        let refused = import.check(Algorithm::HmacSha256, &bytes, Some(KeyFormat::Pkcs8));
        assert!(refused.unwrap_err().to_string().contains("private key of a pair"));
    }
}
