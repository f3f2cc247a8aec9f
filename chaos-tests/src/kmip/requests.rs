//! Builds KMIP 1.x requests. Where an operation takes an `id`, `None` means the ID Placeholder.

use ttlv::enums::{algorithm, key_format, name_type, object_type, operation, revocation};
use ttlv::{Item, Value, tag};

/// An operation's number, and the fields of its Request Payload.
#[derive(Clone, Debug)]
pub struct Operation(pub u32, pub Vec<Item>);

/// The Cryptographic Usage Mask for Encrypt and Decrypt.
pub const ENCRYPT_DECRYPT: i32 = 0x0C;

/// A Request Message with these further header fields.
pub fn message(
    (major, minor): (i32, i32),
    options: impl IntoIterator<Item = Item>,
    operations: impl IntoIterator<Item = Operation>,
) -> Item {
    let item = |(index, Operation(number, fields)): (u32, Operation)| {
        let id = tag::UNIQUE_BATCH_ITEM_ID.bytes(&index.to_be_bytes());
        tag::BATCH_ITEM.structure([
            tag::OPERATION.enumeration(number),
            id,
            tag::REQUEST_PAYLOAD.structure(fields),
        ])
    };
    let items: Vec<_> = (0..).zip(operations).map(item).collect();
    let version =
        [tag::PROTOCOL_VERSION_MAJOR.integer(major), tag::PROTOCOL_VERSION_MINOR.integer(minor)];
    let count = tag::BATCH_COUNT.integer(items.len().try_into().expect("a batch is small"));
    let header =
        [tag::PROTOCOL_VERSION.structure(version)].into_iter().chain(options).chain([count]);
    tag::REQUEST_MESSAGE.structure([tag::REQUEST_HEADER.structure(header)].into_iter().chain(items))
}

pub fn attribute(name: &str, value: Value) -> Item {
    tag::ATTRIBUTE.structure([tag::ATTRIBUTE_NAME.text(name), tag::ATTRIBUTE_VALUE.with(value)])
}

pub fn name(text: &str) -> Item {
    let fields = vec![tag::NAME_VALUE.text(text), tag::NAME_TYPE.enumeration(name_type::TEXT)];
    attribute("Name", Value::Structure(fields))
}

pub fn usage_mask(mask: i32) -> Item {
    attribute("Cryptographic Usage Mask", Value::Integer(mask))
}

/// The attributes that say which kind of key to create.
pub fn key_kind(algorithm: u32, bits: i32) -> [Item; 2] {
    [
        attribute("Cryptographic Algorithm", Value::Enumeration(algorithm)),
        attribute("Cryptographic Length", Value::Integer(bits)),
    ]
}

/// A Key Block in the Raw format, with these further fields.
pub fn key_block(material: &[u8], fields: impl IntoIterator<Item = Item>) -> Item {
    let value = tag::KEY_VALUE.structure([tag::KEY_MATERIAL.bytes(material)]);
    tag::KEY_BLOCK.structure(
        [tag::KEY_FORMAT_TYPE.enumeration(key_format::RAW), value].into_iter().chain(fields),
    )
}

/// Creates an AES-256 key.
pub fn create(attributes: impl IntoIterator<Item = Item>) -> Operation {
    let template = tag::TEMPLATE_ATTRIBUTE
        .structure(key_kind(algorithm::AES, 256).into_iter().chain(attributes));
    Operation(
        operation::CREATE,
        vec![tag::OBJECT_TYPE.enumeration(object_type::SYMMETRIC_KEY), template],
    )
}

pub fn register(
    object_type: u32,
    object: Item,
    attributes: impl IntoIterator<Item = Item>,
) -> Operation {
    let template = tag::TEMPLATE_ATTRIBUTE.structure(attributes);
    Operation(
        operation::REGISTER,
        vec![tag::OBJECT_TYPE.enumeration(object_type), template, object],
    )
}

pub fn register_aes_256(material: &[u8], attributes: impl IntoIterator<Item = Item>) -> Operation {
    let kind = [
        tag::CRYPTOGRAPHIC_ALGORITHM.enumeration(algorithm::AES),
        tag::CRYPTOGRAPHIC_LENGTH.integer(256),
    ];
    register(
        object_type::SYMMETRIC_KEY,
        tag::SYMMETRIC_KEY.structure([key_block(material, kind)]),
        attributes,
    )
}

pub fn locate(attributes: impl IntoIterator<Item = Item>) -> Operation {
    Operation(operation::LOCATE, attributes.into_iter().collect())
}

/// An operation on one object.
pub fn on(number: u32, id: Option<&str>, fields: impl IntoIterator<Item = Item>) -> Operation {
    Operation(
        number,
        id.map(|id| tag::UNIQUE_IDENTIFIER.text(id)).into_iter().chain(fields).collect(),
    )
}

pub fn get(id: Option<&str>) -> Operation {
    on(operation::GET, id, [])
}

pub fn activate(id: Option<&str>) -> Operation {
    on(operation::ACTIVATE, id, [])
}

pub fn revoke(id: Option<&str>) -> Operation {
    let code = tag::REVOCATION_REASON_CODE.enumeration(revocation::UNSPECIFIED);
    on(operation::REVOKE, id, [tag::REVOCATION_REASON.structure([code])])
}

pub fn destroy(id: Option<&str>) -> Operation {
    on(operation::DESTROY, id, [])
}
