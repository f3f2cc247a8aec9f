//! Reads and writes managed objects, and the Key Block in which most of them hold their material.

use crypto::SecretBytes;
use model::KmipDescription;
use model_types::{Algorithm, Family, Purpose};
use ttlv::enums::{key_format, object_type};
use ttlv::tag::{self, Tag};
use ttlv::{Item, Value};

use crate::failure::{Failure, Reason};
use crate::fields::Fields;

/// How the objects of one type are encoded.
struct Layout {
    object_type: u32,
    tag: Tag,
    subtype: Option<Tag>,
    /// The field that holds the object's bytes, if it has no Key Block.
    value: Option<Tag>,
}

#[rustfmt::skip]
const LAYOUTS: [Layout; 6] = [
    Layout { object_type: object_type::CERTIFICATE, tag: tag::CERTIFICATE, subtype: Some(tag::CERTIFICATE_TYPE), value: Some(tag::CERTIFICATE_VALUE) },
    Layout { object_type: object_type::SYMMETRIC_KEY, tag: tag::SYMMETRIC_KEY, subtype: None, value: None },
    Layout { object_type: object_type::PUBLIC_KEY, tag: tag::PUBLIC_KEY, subtype: None, value: None },
    Layout { object_type: object_type::PRIVATE_KEY, tag: tag::PRIVATE_KEY, subtype: None, value: None },
    Layout { object_type: object_type::SECRET_DATA, tag: tag::SECRET_DATA, subtype: Some(tag::SECRET_DATA_TYPE), value: None },
    Layout { object_type: object_type::OPAQUE_OBJECT, tag: tag::OPAQUE_OBJECT, subtype: Some(tag::OPAQUE_DATA_TYPE), value: Some(tag::OPAQUE_DATA_VALUE) },
];

/// An object as a client registers it.
pub(crate) struct SuppliedObject<'a> {
    pub(crate) description: KmipDescription,
    /// The material, which is wrapped if `wrapping` is set.
    pub(crate) bytes: SecretBytes,
    /// The Key Wrapping Data.
    pub(crate) wrapping: Option<&'a Item>,
}

pub(crate) fn object_types() -> impl Iterator<Item = u32> {
    LAYOUTS.iter().map(|layout| layout.object_type)
}

fn layout(object_type: u32) -> Result<&'static Layout, Failure> {
    LAYOUTS.iter().find(|layout| layout.object_type == object_type).ok_or_else(|| {
        Reason::FeatureNotSupported
            .because("the Object Type is not supported: Query lists those that are")
    })
}

/// Parses the object in the payload of Register.
pub(crate) fn parse(payload: &Item) -> Result<SuppliedObject<'_>, Failure> {
    let layout = layout(payload.required(tag::OBJECT_TYPE)?)?;
    let object: &Item = payload.required(layout.tag)?;
    let subtype = layout.subtype.map(|tag| object.required(tag)).transpose()?;
    let description =
        KmipDescription { object_type: layout.object_type, subtype, ..KmipDescription::default() };
    if let Some(tag) = layout.value {
        let bytes = secret(object.required(tag)?);
        return Ok(SuppliedObject { description, bytes, wrapping: None });
    }
    let block: &Item = object.required(tag::KEY_BLOCK)?;
    check_uncompressed(block)?;
    let format = block.required(tag::KEY_FORMAT_TYPE)?;
    let key_value = block.child(tag::KEY_VALUE)?;
    let wrapping = block.optional(tag::KEY_WRAPPING_DATA)?;
    let is_asymmetric =
        matches!(layout.object_type, object_type::PUBLIC_KEY | object_type::PRIVATE_KEY);
    let bytes = match format {
        key_format::RAW..=key_format::TRANSPARENT_SYMMETRIC_KEY => secret(material_in(key_value)?),
        _ if is_transparent_asymmetric(format) && is_asymmetric && wrapping.is_none() => {
            SecretBytes::from_zeroizing(key_value.child(tag::KEY_MATERIAL)?.encode())
        }
        _ => return Err(unsupported_format()),
    };
    let algorithm = block.optional(tag::CRYPTOGRAPHIC_ALGORITHM)?;
    let bits = block.optional(tag::CRYPTOGRAPHIC_LENGTH)?;
    Ok(SuppliedObject {
        description: KmipDescription { algorithm, bits, key_format: Some(format), ..description },
        bytes,
        wrapping,
    })
}

/// Whether a key in this format is a structure of numbers. It is stored as its TTLV encoding.
pub(crate) fn is_transparent_asymmetric(format: u32) -> bool {
    (key_format::TRANSPARENT_SYMMETRIC_KEY + 1..=key_format::TRANSPARENT_EC_PUBLIC_KEY)
        .contains(&format)
}

/// The bytes in a Key Value, whether it is wrapped, plain or a Transparent Symmetric Key.
pub(crate) fn material_in(key_value: &Item) -> Result<&[u8], Failure> {
    if let Value::Bytes(bytes) = &key_value.value {
        return Ok(bytes);
    }
    let material = key_value.child(tag::KEY_MATERIAL)?;
    material.first(tag::KEY).unwrap_or(material).get()
}

pub(crate) fn check_uncompressed(fields: &Item) -> Result<(), Failure> {
    /// The Key Compression Type that leaves an EC point as it is.
    const UNCOMPRESSED: u32 = 1;
    match fields.optional(tag::KEY_COMPRESSION_TYPE)? {
        None | Some(UNCOMPRESSED) => Ok(()),
        Some(_) => Err(Reason::CompressionNotSupported.because("keys cannot be compressed")),
    }
}

pub(crate) fn unsupported_format() -> Failure {
    Reason::KeyFormatNotSupported.because(
        "the Key Format Type must be Raw or Transparent Symmetric Key for a symmetric key, PKCS#1, PKCS#8 or \
         EC Private Key for a private key, and PKCS#1 or X.509 for a public key; Get also takes the format in which the key was registered",
    )
}

/// The formats in which Get can return a key. The first is the default: the one that the object was
/// registered in, or else the usual one for its algorithm.
pub(crate) fn formats(
    algorithm: Algorithm,
    purpose: Purpose,
    description: Option<KmipDescription>,
) -> Vec<u32> {
    use key_format::{EC_PRIVATE_KEY, OPAQUE, PKCS1, PKCS8, RAW, TRANSPARENT_SYMMETRIC_KEY, X509};
    let registered = description.and_then(|description| description.key_format);
    let is_symmetric = description
        .is_some_and(|description| description.object_type == object_type::SYMMETRIC_KEY);
    let is_opaque = algorithm == Algorithm::Opaque;
    let mut formats = match (algorithm.family(), purpose == Purpose::PublicOnly) {
        (Family::Rsa, true) => vec![PKCS1, X509],
        (_, true) => vec![X509, RAW],
        (Family::Rsa, false) => vec![PKCS1, PKCS8],
        (Family::Ecdsa, false) => vec![PKCS8, EC_PRIVATE_KEY],
        _ if algorithm.has_public_key() => vec![PKCS8],
        _ if is_opaque && is_symmetric => vec![RAW, TRANSPARENT_SYMMETRIC_KEY, OPAQUE],
        _ if !is_opaque => vec![RAW, TRANSPARENT_SYMMETRIC_KEY],
        // Opaque material is never parsed, so it cannot be converted to another format.
        _ => match registered {
            Some(RAW | OPAQUE) | None => vec![OPAQUE, RAW],
            Some(format) => vec![format],
        },
    };
    formats.sort_by_key(|format| Some(*format) != registered);
    formats
}

/// The Key Value that holds `bytes` in this format.
pub(crate) fn key_value(bytes: &[u8], format: u32) -> Item {
    tag::KEY_VALUE.structure([match format {
        key_format::TRANSPARENT_SYMMETRIC_KEY => {
            tag::KEY_MATERIAL.structure([tag::KEY.bytes(bytes)])
        }
        _ if is_transparent_asymmetric(format) => {
            Item::decode(bytes).unwrap_or_else(|_| tag::KEY_MATERIAL.bytes(bytes))
        }
        _ => tag::KEY_MATERIAL.bytes(bytes),
    }])
}

/// Encodes an object. `wrapping` is its Key Wrapping Data.
pub(crate) fn render(
    description: &KmipDescription,
    format: u32,
    key_value: Item,
    wrapping: Option<Item>,
) -> Result<Item, Failure> {
    let layout = layout(description.object_type)?;
    let subtype =
        layout.subtype.zip(description.subtype).map(|(tag, subtype)| tag.enumeration(subtype));
    let value = match layout.value {
        Some(_) if wrapping.is_some() => {
            return Err(Reason::IllegalOperation
                .because("certificates and opaque objects cannot be wrapped"));
        }
        Some(tag) => tag.bytes(material_in(&key_value)?),
        None => {
            let mut block = vec![tag::KEY_FORMAT_TYPE.enumeration(format), key_value];
            if description.object_type != object_type::SECRET_DATA {
                block.extend(
                    description
                        .algorithm
                        .map(|number| tag::CRYPTOGRAPHIC_ALGORITHM.enumeration(number)),
                );
                block.extend(description.bits.map(|bits| tag::CRYPTOGRAPHIC_LENGTH.integer(bits)));
            }
            tag::KEY_BLOCK.structure(block.into_iter().chain(wrapping))
        }
    };
    Ok(layout.tag.structure(subtype.into_iter().chain([value])))
}

pub(crate) fn secret(bytes: &[u8]) -> SecretBytes {
    SecretBytes::from_zeroizing(bytes.to_vec().into())
}
