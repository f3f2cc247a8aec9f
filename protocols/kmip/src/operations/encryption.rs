//! Encrypt and Decrypt.

use crypto::key::OaepOptions;
use crypto::raw_aes::Cipher;
use gateway::requests::{Decrypt, Encrypt, RawDecrypt, RawEncrypt};
use gateway::{DecryptItem, EncryptItem, KeyReference, RawCiphertext, RawDecryptItem};
use model_types::{CipherMode, Family, Scheme};
use ttlv::Item;
use ttlv::tag;

use super::{Response, identifier, only, own_parameters, parameters_for, plaintext};
use crate::failure::{Failure, Reason};
use crate::fields::Fields;
use crate::key_block::secret;
use crate::parameters;
use crate::session::Session;
use crate::version::V1_4;

/// How a key encrypts.
enum Method {
    /// In the client's cipher mode, with the parameters that name it.
    Raw(Cipher, Item),
    /// As in the native API: with RSA-OAEP, or else in Strongroom's own ciphertext format.
    Native(Option<Scheme>, Option<Box<OaepOptions>>),
}

async fn method(
    session: &Session<'_>,
    payload: &Item,
    key: &KeyReference,
) -> Result<Method, Failure> {
    let family = key.algorithm.family();
    if !matches!(family, Family::RawAes | Family::Rsa) {
        if family == Family::Aead
            && (own_parameters(payload)?.is_some()
                || payload.first(tag::IV_COUNTER_NONCE).is_some())
        {
            let message = "this key makes Strongroom's own ciphertexts: send no Cryptographic Parameters and no IV";
            return Err(Reason::UnsupportedParameters.because(message));
        }
        return Ok(Method::Native(None, None));
    }
    let missing = || {
        Reason::BadParameters.because("the operation or the key must have Cryptographic Parameters")
    };
    let parameters = parameters_for(session, payload, key).await?.ok_or_else(missing)?;
    if family == Family::Rsa {
        let options = parameters::oaep_options(&parameters)?;
        return match parameters::encryption_scheme(&options) {
            Some(scheme) => Ok(Method::Native(Some(scheme), None)),
            None => Ok(Method::Native(None, Some(options.into()))),
        };
    }
    let iv = payload.bytes_or_empty(tag::IV_COUNTER_NONCE)?;
    let aad = aad(payload)?;
    Ok(Method::Raw(Cipher { iv, aad, ..parameters::cipher(&parameters)? }, parameters))
}

fn aad(payload: &Item) -> Result<Vec<u8>, Failure> {
    payload.bytes_or_empty(tag::AUTHENTICATED_ENCRYPTION_ADDITIONAL_DATA)
}

fn lacks_iv(cipher: &Cipher) -> bool {
    cipher.iv.is_empty()
        && matches!(cipher.mode, CipherMode::Cbc | CipherMode::Ctr | CipherMode::Gcm)
}

pub(super) async fn encrypt(session: &mut Session<'_>, payload: &Item) -> Response {
    let key = session.find(payload, tag::UNIQUE_IDENTIFIER).await?;
    let plaintext = secret(payload.required(tag::DATA)?);
    let name = key.name.clone();
    let id = identifier(key.id);
    let (cipher, parameters) = match method(session, payload, &key).await? {
        Method::Raw(cipher, parameters) => (cipher, parameters),
        Method::Native(scheme, oaep) => {
            let items = vec![EncryptItem {
                plaintext,
                aad: aad(payload)?,
                context: Vec::new(),
                scheme,
                oaep,
                version: None,
                allows_old_version: false,
            }];
            return Ok(vec![
                id,
                tag::DATA.bytes(&only(session.call(&Encrypt { name, items }).await?)?.bytes),
            ]);
        }
    };
    let is_iv_new = lacks_iv(&cipher);
    if is_iv_new && parameters.optional(tag::RANDOM_IV)? == Some(false) {
        return Err(Reason::MissingIv.because("send an IV, or set Random IV"));
    }
    let is_gcm = cipher.mode == CipherMode::Gcm;
    if is_gcm && !(12..=16).contains(&cipher.tag_bytes) {
        return Err(Reason::BadTagLength.because("the Tag Length must be from 12 to 16 bytes"));
    }
    if is_iv_new
        && is_gcm
        && parameters.optional::<i32>(tag::IV_LENGTH)?.is_some_and(|bits| bits != 96)
    {
        return Err(Reason::UnsupportedParameters.because("a random IV for GCM has 96 bits"));
    }
    // Before KMIP 1.4, there is no field for the tag, so it stays at the end of the data.
    let tag_bytes = if is_gcm && session.version >= V1_4 { cipher.tag_bytes } else { 0 };
    let RawCiphertext { ciphertext, iv, .. } =
        session.call(&RawEncrypt { name, plaintext, cipher, version: None }).await?;
    let (data, tag) = ciphertext.split_at(ciphertext.len().saturating_sub(tag_bytes));
    let mut fields = vec![id, tag::DATA.bytes(data)];
    fields.extend(is_iv_new.then(|| tag::IV_COUNTER_NONCE.bytes(&iv)));
    fields.extend((!tag.is_empty()).then(|| tag::AUTHENTICATED_ENCRYPTION_TAG.bytes(tag)));
    Ok(fields)
}

pub(super) async fn decrypt(session: &mut Session<'_>, payload: &Item) -> Response {
    let key = session.find(payload, tag::UNIQUE_IDENTIFIER).await?;
    let data = payload.required::<&[u8]>(tag::DATA)?;
    let name = key.name.clone();
    let tag = payload.bytes_or_empty(tag::AUTHENTICATED_ENCRYPTION_TAG)?;
    let result = match method(session, payload, &key).await? {
        Method::Raw(cipher, _) if lacks_iv(&cipher) => {
            return Err(Reason::MissingIv.because("send the IV of the ciphertext"));
        }
        Method::Raw(cipher, _) if cipher.mode != CipherMode::Gcm && !tag.is_empty() => {
            return Err(
                Reason::BadParameters.because("only GCM has an Authenticated Encryption Tag")
            );
        }
        Method::Raw(mut cipher, parameters) => {
            if !tag.is_empty() && parameters.first(tag::TAG_LENGTH).is_none() {
                cipher.tag_bytes = tag.len();
            }
            let item = RawDecryptItem {
                ciphertext: [data, &tag].concat(),
                cipher,
                version: None,
                accept_compromised: true,
            };
            session.call(&RawDecrypt { name, item }).await?
        }
        Method::Native(scheme, oaep) => {
            let item = DecryptItem {
                ciphertext: data.to_vec(),
                aad: aad(payload)?,
                context: Vec::new(),
                scheme,
                oaep,
                version: None,
                accept_compromised: true,
            };
            only(session.call(&Decrypt { name, items: vec![item], recipients: Vec::new() }).await?)?
        }
    };
    Ok(vec![identifier(key.id), plaintext(result.secret)?.expose(|bytes| tag::DATA.bytes(bytes))])
}
