//! Builds the responses to cryptographic operations. If the caller names a recipient's public key,
//! the leader encrypts (seals) secrets to that key, so that no other node sees them.

use crypto::SecretBytes;
use crypto::seal::{recipient_algorithm, seal};
use key_service::{KeyService, OperationItem, OperationOutput, VersionedOutput};
use model_types::{KeyName, Scheme, Version, sealing_info};
use pipeline::{ChangeResponse, Error, RequestAttributes, RequestContext};
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

/// The public key to which the caller wants a returned secret encrypted, and the hash of the
/// request's AAD, to which that encryption is bound.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Recipient {
    pub public: Vec<u8>,
    pub aad_digest: [u8; 32],
}

/// A secret in a response, either in plaintext or encrypted to a public key that the caller
/// supplied.
#[derive(Debug, Deserialize, Serialize)]
pub enum SecretOutput {
    Plain(#[serde(with = "crypto::between_members")] SecretBytes),
    Sealed(Vec<u8>),
}

/// The result of one cryptographic operation. [`OperationOutput`] describes which fields each operation
/// sets.
#[derive(Debug, Deserialize, Serialize)]
pub struct OperationResult {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret: Option<SecretOutput>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub bytes: Vec<u8>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub public_key: Vec<u8>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scheme: Option<Scheme>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_invalid: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_compromised: bool,
    /// The name of the key that was used.
    pub key: String,
    pub version: Version,
}

pub(crate) type BatchResults = Vec<Result<OperationResult, Error>>;

impl Recipient {
    /// Creates a recipient from a raw public key. Secrets sealed to it are bound to `aad`.
    pub fn new(public: Vec<u8>, aad: &[u8]) -> Self {
        Self { public, aad_digest: crypto::sha256(aad) }
    }
}

/// Validates the recipient's public key, before the operation runs and counts against usage limits.
pub(crate) fn check_recipient(
    keys: &KeyService,
    recipient: Option<&Recipient>,
) -> Result<(), Error> {
    check_drafts(keys, recipient)?;
    recipient.map_or(Ok(()), |it| seal(&it.public, &[], &[]).map(drop).map_err(|_| invalid()))
}

fn invalid() -> Error {
    Error::Invalid("`recipient` is not a valid public key".into())
}

fn check_drafts<'r>(
    keys: &KeyService,
    recipients: impl IntoIterator<Item = &'r Recipient>,
) -> Result<(), Error> {
    let mut algorithms =
        recipients.into_iter().filter_map(|it| recipient_algorithm(it.public.len()));
    algorithms.try_for_each(|algorithm| keys.check_draft(algorithm))
}

pub(crate) fn seal_secret(
    secret: SecretBytes,
    recipient: Option<&Recipient>,
    context: &RequestContext,
    (key, version): (&str, Version),
) -> Result<SecretOutput, Error> {
    let Some(recipient) = recipient else { return Ok(SecretOutput::Plain(secret)) };
    let info = sealing_info(&context.request_id, key, version.0, &recipient.aad_digest);
    let sealed = secret.expose(|secret| seal(&recipient.public, &info, secret));
    sealed.map(SecretOutput::Sealed).map_err(|_| invalid())
}

/// Encrypts a newly issued token or machine login secret to the caller's `recipient` public key, if
/// one was supplied.
pub(crate) fn seal_credential<T>(
    generated: ChangeResponse<(T, Zeroizing<String>)>,
    recipient: Option<&Recipient>,
    context: &RequestContext,
) -> Result<ChangeResponse<(T, SecretOutput)>, Error> {
    generated.try_map(|(value, text)| {
        let text = SecretBytes::from_zeroizing(text.as_bytes().to_vec().into());
        Ok((value, seal_secret(text, recipient, context, ("", Version(0)))?))
    })
}

pub(crate) fn for_recipient(name: &KeyName, recipient: Option<&Recipient>) -> RequestAttributes {
    RequestAttributes::from(name).sealed(recipient.is_some())
}

pub(crate) fn all_sealed(items: usize, recipients: &[Option<Recipient>]) -> bool {
    recipients.len() >= items && recipients.iter().all(Option::is_some)
}

pub(crate) fn to_result(
    VersionedOutput { output, key, version, is_compromised }: VersionedOutput,
    recipient: Option<&Recipient>,
    context: &RequestContext,
) -> Result<OperationResult, Error> {
    let OperationOutput { secret: plain, bytes, public_key, scheme, is_invalid } = output;
    let secret =
        plain.map(|it| seal_secret(it, recipient, context, (&key, version))).transpose()?;
    Ok(OperationResult {
        secret,
        bytes,
        public_key,
        scheme,
        is_invalid,
        is_compromised,
        key,
        version,
    })
}

/// Builds the results of a batch. The secret in each result is encrypted to the public key at the
/// same index of `recipients`, if there is one.
pub(crate) fn to_batch_results(
    results: Vec<Result<VersionedOutput, Error>>,
    recipients: &[Option<Recipient>],
    context: &RequestContext,
) -> Result<BatchResults, Error> {
    let recipients = recipients.iter().map(Option::as_ref).chain(std::iter::repeat(None));
    let each = results.into_iter().zip(recipients);
    hoist_request_errors(
        each.map(|(result, recipient)| to_result(result?, recipient, context)).collect(),
    )
}

pub(crate) fn as_operation_items<J: OperationItem>(items: &[J]) -> Vec<&dyn OperationItem> {
    items.iter().map(|item| item as &dyn OperationItem).collect()
}

/// Performs a batch of operations whose results contain no secrets.
pub(crate) async fn perform_batch(
    keys: &KeyService,
    context: &mut RequestContext,
    name: &KeyName,
    items: Vec<&dyn OperationItem>,
) -> Result<BatchResults, Error> {
    to_batch_results(keys.perform(context, name, &items).await?, &[], context)
}

pub(crate) async fn perform_one(
    keys: &KeyService,
    context: &mut RequestContext,
    name: &KeyName,
    item: &dyn OperationItem,
    recipient: Option<&Recipient>,
) -> Result<OperationResult, Error> {
    check_recipient(keys, recipient)?;
    to_result(keys.perform(context, name, &[item]).await?.remove(0)?, recipient, context)
}

pub(crate) async fn decrypt(
    keys: &KeyService,
    context: &mut RequestContext,
    name: Option<&KeyName>,
    items: &[key_service::DecryptItem],
    recipients: &[Option<Recipient>],
) -> Result<BatchResults, Error> {
    // Check only that recipient keys use no disallowed draft algorithm. A malformed recipient key
    // fails its own batch item after decryption, which is harmless because decryption does not
    // count against a key's usage limits.
    check_drafts(keys, recipients.iter().flatten())?;
    to_batch_results(keys.decrypt(context, name, items).await?, recipients, context)
}

/// Builds a data key response. With `wrapped_only`, the plaintext key is left out.
pub(crate) fn data_key(
    mut generated: VersionedOutput,
    recipient: Option<&Recipient>,
    wrapped_only: bool,
    context: &RequestContext,
) -> Result<OperationResult, Error> {
    generated.output.secret.take_if(|_| wrapped_only);
    to_result(generated, recipient, context)
}

/// Turns a batch item's error into an error for the whole batch if it concerns the whole request: a
/// completed dry run, lost leadership or an unknown outcome. Other errors remain per item.
fn hoist_request_errors<T>(results: Vec<Result<T, Error>>) -> Result<Vec<Result<T, Error>>, Error> {
    let request_error = results.iter().find_map(|result| match result {
        Err(error @ (Error::DryRun | Error::NotLeader { .. } | Error::OutcomeUnknown)) => {
            Some(error.clone())
        }
        Ok(_) | Err(_) => None,
    });
    request_error.map_or(Ok(results), Err)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn context() -> RequestContext {
        crate::tests::request().context(model_types::Action::Decrypt, model_types::NodeId(1))
    }

    #[test]
    fn only_the_recipient_opens_what_was_sealed_for_it() {
        let ours = crypto::seal::Recipient::generate().unwrap();
        let recipient = Recipient::new(ours.public().to_vec(), b"aad");
        let secret = SecretBytes::from_zeroizing(b"hello".to_vec().into());
        let result = seal_secret(secret, Some(&recipient), &context(), ("a", Version(2))).unwrap();
        let SecretOutput::Sealed(sealed) = result else { panic!("{result:?}") };
        let info = sealing_info("r-1", "a", 2, &crypto::sha256(b"aad"));
        ours.open(&info, &sealed).unwrap().expose(|bytes| assert_eq!(bytes, b"hello"));
        let other = sealing_info("r-1", "a", 3, &crypto::sha256(b"aad"));
        assert!(ours.open(&other, &sealed).is_err());
    }

    #[test]
    fn a_small_order_recipient_key_is_rejected() {
        let zero = Recipient::new(vec![0; 32], b"");
        let secret = SecretBytes::random(4).unwrap();
        let rejected = seal_secret(secret, Some(&zero), &context(), ("a", Version(1)));
        assert!(matches!(rejected, Err(Error::Invalid(_))), "{rejected:?}");
    }

    #[test]
    fn item_errors_stay_in_the_batch_unless_leadership_is_lost() {
        let many = hoist_request_errors(vec![Ok(1), Err(Error::Cryptographic)]).unwrap();
        assert_eq!(many, [Ok(1), Err(Error::Cryptographic)]);
        let moved = Error::NotLeader { leader: None };
        assert_eq!(hoist_request_errors(vec![Ok(1), Err(moved.clone())]), Err(moved));
    }
}
