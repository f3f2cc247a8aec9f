//! Key Wrapping Specification and Key Wrapping Data, for Get and Register.

use crypto::SecretBytes;
use crypto::raw_aes::Cipher;
use gateway::requests::UnwrapObject;
use gateway::{KeyWrapping, RawDecryptItem};
use model_types::CipherMode;
use ttlv::Item;
use ttlv::enums::{encoding, wrapping};
use ttlv::tag;

use super::{parameters_for, plaintext};
use crate::failure::{Failure, Reason};
use crate::fields::Fields;
use crate::session::Session;
use crate::version::{V1_1, Version};
use crate::{key_block, parameters};

/// Parses a Key Wrapping Specification or Key Wrapping Data, which have these fields in common.
pub(super) async fn parse(
    session: &mut Session<'_>,
    fields: &Item,
) -> Result<KeyWrapping, Failure> {
    let has = |tag| fields.first(tag).is_some();
    if fields.required::<u32>(tag::WRAPPING_METHOD)? != wrapping::ENCRYPT
        || has(tag::MAC_SIGNATURE_KEY_INFORMATION)
    {
        return Err(Reason::FeatureNotSupported.because("the Wrapping Method must be Encrypt"));
    }
    if has(tag::ATTRIBUTE_NAME) || has(tag::ATTRIBUTE_REFERENCE) {
        return Err(Reason::FeatureNotSupported.because("attributes cannot be wrapped with a key"));
    }
    let is_ttlv = match fields.optional(tag::ENCODING_OPTION)? {
        Some(encoding::TTLV) | None => true,
        Some(encoding::NONE) => false,
        Some(_) => return Err(Reason::InvalidField.because("the Encoding Option is not known")),
    };
    let information: &Item = fields.required(tag::ENCRYPTION_KEY_INFORMATION)?;
    information.child(tag::UNIQUE_IDENTIFIER)?;
    let key = session.find(information, tag::UNIQUE_IDENTIFIER).await.map_err(|failure| {
        if failure.reason == Reason::NotFound {
            Reason::WrappingKeyNotFound.because("the wrapping key does not exist")
        } else {
            failure
        }
    })?;
    let cipher = match parameters_for(session, information, &key).await? {
        Some(parameters) => parameters::cipher(&parameters)?,
        None => Cipher::new(CipherMode::Kw),
    };
    if !matches!(cipher.mode, CipherMode::Kw | CipherMode::Kwp | CipherMode::Gcm) {
        return Err(Reason::UnsupportedParameters
            .because("keys must be wrapped with NISTKeyWrap, AESKeyWrapPadding or GCM"));
    }
    Ok(KeyWrapping { key: key.name, cipher, is_ttlv })
}

/// The Key Wrapping Data that tells the client how its `specification` was applied.
pub(super) fn describe(specification: &Item, iv: &[u8], is_ttlv: bool, version: Version) -> Item {
    let echoed = [tag::WRAPPING_METHOD, tag::ENCRYPTION_KEY_INFORMATION];
    let mut fields: Vec<_> =
        echoed.into_iter().filter_map(|tag| specification.first(tag).cloned()).collect();
    fields.extend((!iv.is_empty()).then(|| tag::IV_COUNTER_NONCE.bytes(iv)));
    let option = if is_ttlv { encoding::TTLV } else { encoding::NONE };
    fields.extend((version >= V1_1).then(|| tag::ENCODING_OPTION.enumeration(option)));
    tag::KEY_WRAPPING_DATA.structure(fields)
}

/// Unwraps the material of an object that the client registers.
pub(super) async fn unwrap(
    session: &mut Session<'_>,
    data: &Item,
    wrapped: &[u8],
) -> Result<SecretBytes, Failure> {
    let KeyWrapping { key, cipher, is_ttlv } = parse(session, data).await?;
    let cipher = Cipher { iv: data.bytes_or_empty(tag::IV_COUNTER_NONCE)?, ..cipher };
    let item = RawDecryptItem {
        ciphertext: wrapped.to_vec(),
        cipher,
        version: None,
        accept_compromised: true,
    };
    let material = plaintext(session.call(&UnwrapObject { name: key, item }).await?.secret)?;
    if !is_ttlv {
        return Ok(material);
    }
    // The decoder's error would describe the plaintext.
    let key_value = material.expose(Item::decode).ok().filter(|item| item.tag == tag::KEY_VALUE);
    let bytes = key_value.as_ref().and_then(|item| key_block::material_in(item).ok());
    bytes.map(key_block::secret).ok_or_else(|| {
        Reason::InvalidField
            .because("the wrapped data is not a Key Value: set the Encoding Option to No Encoding")
    })
}
