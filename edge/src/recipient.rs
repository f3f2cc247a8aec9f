//! What leaves a key's use in the clear: plaintexts, data keys and random bytes, or the same sealed to the
//! recipient that the caller named. They are sealed on the leader, so that no other node sees them.

use crypto::SecretBytes;
use crypto::seal::seal;
use custody::{DecryptItem, Decrypted, Keys};
use decision::{Error, Invocation};
use serde::{Deserialize, Serialize};
use terms::{KeyName, Version, sealing_info};

/// Whom a plaintext is for: an X25519 key, and the digest of the additional data that it came with.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Recipient {
    pub public: [u8; 32],
    pub aad_digest: [u8; 32],
}

#[derive(Debug, Deserialize, Serialize)]
pub enum Secret {
    Plain(#[serde(with = "crypto::between_members")] SecretBytes),
    Sealed(Vec<u8>),
}

#[derive(Debug, Deserialize, Serialize)]
pub struct Opened {
    pub secret: Secret,
    /// The key's name.
    pub key: String,
    pub version: Version,
}

#[derive(Debug, Deserialize, Serialize)]
pub struct DataKey {
    /// `None` where the caller wanted the ciphertext alone.
    pub secret: Option<Secret>,
    pub ciphertext: Vec<u8>,
    /// The name of the key it is encrypted under.
    pub key: String,
    pub version: Version,
}

impl Recipient {
    pub fn new(public: [u8; 32], aad: &[u8]) -> Self {
        Self { public, aad_digest: crypto::sha256(aad) }
    }

    fn seal(
        &self,
        secret: &SecretBytes,
        invocation: &Invocation,
        key: &str,
        version: Version,
    ) -> Result<Secret, Error> {
        let info = sealing_info(&invocation.request_id, key, version.0, &self.aad_digest);
        // Keys of small order are the one way to fail.
        let sealed = secret.expose(|secret| seal(&self.public, &info, secret));
        sealed
            .map(Secret::Sealed)
            .map_err(|_| Error::Invalid("`recipient` is not an X25519 public key".into()))
    }
}

fn told(
    secret: SecretBytes,
    recipient: Option<&Recipient>,
    invocation: &Invocation,
    key: &str,
    version: Version,
) -> Result<Secret, Error> {
    match recipient {
        None => Ok(Secret::Plain(secret)),
        Some(recipient) => recipient.seal(&secret, invocation, key, version),
    }
}

/// `recipients` are those of the items, in order.
pub(crate) async fn decrypt(
    keys: &Keys,
    invocation: &Invocation,
    name: Option<&KeyName>,
    items: &[DecryptItem],
    recipients: &[Option<Recipient>],
) -> Result<Vec<Result<Opened, Error>>, Error> {
    let opened = keys.decrypt(invocation, name, items).await?;
    let recipients = recipients.iter().map(Option::as_ref).chain(std::iter::repeat(None));
    let told = opened.into_iter().zip(recipients).map(|(opened, recipient)| {
        let Decrypted { plaintext, key, version } = opened?;
        let secret = told(plaintext, recipient, invocation, &key, version)?;
        Ok(Opened { secret, key, version })
    });
    apart(told.collect())
}

pub(crate) async fn data_key(
    keys: &Keys,
    invocation: &Invocation,
    name: &KeyName,
    bits: u16,
    aad: &[u8],
    recipient: Option<&Recipient>,
    wrapped_only: bool,
) -> Result<DataKey, Error> {
    let custody::DataKey { plaintext, ciphertext, key, version } =
        keys.data_key(invocation, name, bits, aad).await?;
    let secret = if wrapped_only {
        None
    } else {
        Some(told(plaintext, recipient, invocation, &key, version)?)
    };
    Ok(DataKey { secret, ciphertext, key, version })
}

pub(crate) async fn random(
    keys: &Keys,
    invocation: &Invocation,
    bytes: usize,
    recipient: Option<&Recipient>,
) -> Result<Secret, Error> {
    let drawn = keys.random(invocation, bytes).await?;
    told(drawn, recipient, invocation, "", Version(0))
}

/// The failure of one item stands in its place. Whether to go elsewhere is decided for all of them.
pub(crate) fn apart<T>(results: Vec<Result<T, Error>>) -> Result<Vec<Result<T, Error>>, Error> {
    let elsewhere = results.iter().find_map(|result| match result {
        Err(error @ (Error::DryRun | Error::NotLeader { .. } | Error::OutcomeUnknown)) => {
            Some(error.clone())
        }
        Ok(_) | Err(_) => None,
    });
    elsewhere.map_or(Ok(results), Err)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn invocation() -> Invocation {
        crate::tests::request().invocation(terms::Action::Decrypt, terms::NodeId(1))
    }

    #[test]
    fn only_the_recipient_opens_what_was_sealed_for_it() {
        let ours = crypto::seal::Recipient::generate().unwrap();
        let recipient = Recipient::new(ours.public(), b"aad");
        let secret = SecretBytes::from_zeroizing(b"hello".to_vec().into());
        let told = told(secret, Some(&recipient), &invocation(), "a", Version(2)).unwrap();
        let Secret::Sealed(sealed) = told else { panic!("{told:?}") };
        let info = sealing_info("r-1", "a", 2, &crypto::sha256(b"aad"));
        ours.open(&info, &sealed).unwrap().expose(|bytes| assert_eq!(bytes, b"hello"));
        let other = sealing_info("r-1", "a", 3, &crypto::sha256(b"aad"));
        assert!(ours.open(&other, &sealed).is_err());
    }

    #[test]
    fn a_recipient_of_small_order_is_refused() {
        let zero = Recipient::new([0; 32], b"");
        let secret = SecretBytes::random(4).unwrap();
        let refused = told(secret, Some(&zero), &invocation(), "a", Version(1));
        assert!(matches!(refused, Err(Error::Invalid(_))), "{refused:?}");
    }

    #[test]
    fn one_failure_of_many_stands_in_its_place() {
        let many = apart(vec![Ok(1), Err(Error::Cryptographic)]).unwrap();
        assert_eq!(many, [Ok(1), Err(Error::Cryptographic)]);
        let moved = Error::NotLeader { leader: None };
        assert_eq!(apart(vec![Ok(1), Err(moved.clone())]), Err(moved));
    }
}
