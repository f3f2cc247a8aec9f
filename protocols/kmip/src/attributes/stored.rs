//! Converts between KMIP attributes and the attributes that the cluster stores with a key.

use model::AttributeValue;
use model_types::{KeyId, LinkKind};
use ttlv::enums::name_type;
use ttlv::tag;
use ttlv::{Item, Value};

use super::{Access, Attribute};
use crate::failure::{Failure, Reason};
use crate::fields::Fields;

/// The Link Type of the first [`LinkKind`]. The others follow in order.
const FIRST_LINK_TYPE: u32 = 0x101;

pub(crate) fn to_stored(Attribute { name, item }: &Attribute) -> Result<model::Attribute, Failure> {
    let value = match (item.tag, &item.value) {
        (tag::NAME, _) => {
            let text: &str = item.required(tag::NAME_VALUE)?;
            let is_text =
                item.optional(tag::NAME_TYPE)?.is_none_or(|kind: u32| kind == name_type::TEXT);
            if is_text { AttributeValue::Text(text.into()) } else { binary(item) }
        }
        (tag::LINK, _) => {
            let position = item.required::<u32>(tag::LINK_TYPE)?.checked_sub(FIRST_LINK_TYPE);
            let kind = position.and_then(|at| LinkKind::ALL.get(at as usize));
            let kind =
                kind.ok_or_else(|| Reason::InvalidField.because("the Link Type is not known"))?;
            let target: &str = item.required(tag::LINKED_OBJECT_IDENTIFIER)?;
            AttributeValue::Link(
                *kind,
                KeyId::parse_any(target).map_or_else(|| target.into(), KeyId::to_uuid),
            )
        }
        (_, Value::Text(text)) => AttributeValue::Text(text.clone()),
        _ => binary(item),
    };
    Ok(model::Attribute { name: name.clone(), value })
}

fn binary(item: &Item) -> AttributeValue {
    AttributeValue::Binary(tag::ATTRIBUTE_VALUE.with(item.value.clone()).encode().to_vec())
}

/// Returns `None` for an attribute that was set through the REST API and that KMIP has no place for.
pub(crate) fn from_stored(stored: &model::Attribute) -> Option<Attribute> {
    let value = match &stored.value {
        AttributeValue::Text(text) if stored.is_name() => return Some(name(text)),
        AttributeValue::Text(text) => Value::Text(text.clone()),
        AttributeValue::Binary(bytes) => {
            Item::decode(bytes).map_or_else(|_| Value::Bytes(bytes[..].into()), |item| item.value)
        }
        AttributeValue::Link(kind, target) => Value::Structure(vec![
            tag::LINK_TYPE.enumeration(FIRST_LINK_TYPE + *kind as u32),
            tag::LINKED_OBJECT_IDENTIFIER.text(target),
        ]),
    };
    let attribute = Attribute::new(&stored.name, value).ok()?;
    // A stored value must not pose as one that the server computes, such as the state.
    let is_stored = matches!(attribute.access(), Access::Single | Access::Multiple)
        || matches!(
            attribute.item.tag,
            tag::REVOCATION_REASON | tag::CRYPTOGRAPHIC_DOMAIN_PARAMETERS
        );
    is_stored.then_some(attribute)
}

pub(crate) fn name(text: &str) -> Attribute {
    Attribute::standard(
        tag::NAME
            .structure([tag::NAME_VALUE.text(text), tag::NAME_TYPE.enumeration(name_type::TEXT)]),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_of_every_kind_come_back_unchanged() {
        let uri = [tag::NAME_VALUE.text("urn:a"), tag::NAME_TYPE.enumeration(2)];
        let link = [tag::LINK_TYPE.enumeration(0x106), tag::LINKED_OBJECT_IDENTIFIER.text("7")];
        let attributes = [
            name("a name"),
            Attribute::standard(tag::NAME.structure(uri)),
            Attribute::standard(tag::LINK.structure(link)),
            Attribute::new("x-count", Value::Integer(3)).unwrap(),
            Attribute::new("x-text", Value::Text("é".into())).unwrap(),
        ];
        for attribute in &attributes {
            assert_eq!(from_stored(&to_stored(attribute).unwrap()).as_ref(), Some(attribute));
        }
        assert_eq!(
            to_stored(&attributes[2]).unwrap().value,
            AttributeValue::Link(LinkKind::Replacement, "7".into())
        );
    }

    #[test]
    fn native_attributes_cannot_pose_as_computed_ones() {
        for name in ["Unique Identifier", "State", "site"] {
            assert_eq!(from_stored(&model::Attribute::text(name, "a")), None);
        }
    }
}
