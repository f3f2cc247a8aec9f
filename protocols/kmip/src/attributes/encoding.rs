//! The two encodings of attributes: a name and a value in KMIP 1, and a tagged value in KMIP 2.

use ttlv::tag::{self, Tag};
use ttlv::{Item, Value};

use super::{Attribute, CUSTOM_PREFIX, name_of};
use crate::failure::{Failure, Reason};
use crate::fields::Fields;
use crate::version::{V2_0, Version};

/// Separates the vendor from the name in the KMIP 1 name of a vendor attribute: `x-vendor::name`.
const VENDOR_SEPARATOR: &str = "::";
/// The vendor under which KMIP 2 shows the `x-` attributes of KMIP 1.
const DEFAULT_VENDOR: &str = "x";

/// Parses an attribute in either encoding.
pub(crate) fn parse(item: &Item) -> Result<Attribute, Failure> {
    if item.tag != tag::ATTRIBUTE {
        let unknown = || {
            Reason::UnsupportedAttribute
                .because(format!("{} is not a supported attribute", item.tag))
        };
        return Attribute::new(name_of(item.tag).ok_or_else(unknown)?, item.value.clone());
    }
    Attribute::new(&parse_name(item)?, item.child(tag::ATTRIBUTE_VALUE)?.value.clone())
}

/// Parses the attributes in `fields`, in its Template-Attribute with the tag `old`, and in its
/// Attributes with the tag `new`.
pub(crate) fn parse_all(fields: &Item, (old, new): (Tag, Tag)) -> Result<Vec<Attribute>, Failure> {
    if fields.all(old).any(|template| template.first(tag::NAME).is_some()) {
        return Err(Reason::FeatureNotSupported
            .because("templates are not supported: send the attributes themselves"));
    }
    let nested = fields.all(old).chain(fields.all(new)).flat_map(Item::children);
    fields.all(tag::ATTRIBUTE).chain(nested).map(parse).collect()
}

/// Parses an Attribute Name, or an Attribute Reference of KMIP 2.
pub(crate) fn parse_reference(item: &Item) -> Result<String, Failure> {
    if let Value::Enumeration(number) = item.value {
        return Ok(Tag(number).to_string());
    }
    if let Value::Text(name) = &item.value { Ok(name.clone()) } else { parse_name(item) }
}

fn parse_name(item: &Item) -> Result<String, Failure> {
    let name: &str = item.required(tag::ATTRIBUTE_NAME)?;
    Ok(match item.optional(tag::VENDOR_IDENTIFICATION)? {
        None => name.into(),
        Some(DEFAULT_VENDOR) => format!("{CUSTOM_PREFIX}{name}"),
        Some(vendor) => format!("{CUSTOM_PREFIX}{vendor}{VENDOR_SEPARATOR}{name}"),
    })
}

fn vendor_and_name(attribute: &Attribute) -> Option<[Item; 2]> {
    let name = attribute.name.strip_prefix(CUSTOM_PREFIX)?;
    let (vendor, name) = name.split_once(VENDOR_SEPARATOR).unwrap_or((DEFAULT_VENDOR, name));
    Some([tag::VENDOR_IDENTIFICATION.text(vendor), tag::ATTRIBUTE_NAME.text(name)])
}

/// Encodes an attribute. `index` is its position among the values with its name, which only KMIP 1
/// sends.
pub(crate) fn render(attribute: Attribute, index: usize, version: Version) -> Item {
    let mut fields = match vendor_and_name(&attribute) {
        _ if version < V2_0 => vec![tag::ATTRIBUTE_NAME.text(attribute.name)],
        Some(fields) => fields.into(),
        None => return attribute.item,
    };
    let index = i32::try_from(index).ok().filter(|index| *index > 0 && version < V2_0);
    fields.extend(index.map(|index| tag::ATTRIBUTE_INDEX.integer(index)));
    fields.push(tag::ATTRIBUTE_VALUE.with(attribute.item.value));
    tag::ATTRIBUTE.structure(fields)
}

/// Encodes an attribute's name for Get Attribute List.
pub(crate) fn render_reference(attribute: &Attribute, version: Version) -> Item {
    match vendor_and_name(attribute) {
        _ if version < V2_0 => tag::ATTRIBUTE_NAME.text(&attribute.name),
        Some(fields) => tag::ATTRIBUTE_REFERENCE.structure(fields),
        None => tag::ATTRIBUTE_REFERENCE.enumeration(attribute.item.tag.0),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::version::SUPPORTED;

    #[test]
    fn attributes_round_trip_in_every_version() {
        for name in ["Object Group", "x-site", "x-VMware::host"] {
            let attribute = Attribute::new(name, Value::Text("a".into())).unwrap();
            for version in SUPPORTED {
                assert_eq!(parse(&render(attribute.clone(), 1, version)).as_ref(), Ok(&attribute));
                assert_eq!(
                    parse_reference(&render_reference(&attribute, version)).as_deref(),
                    Ok(name)
                );
            }
        }
    }

    #[test]
    fn unknown_names_and_wrong_types_are_rejected() {
        let reason = |name, value| Attribute::new(name, value).unwrap_err().reason;
        assert_eq!(reason("y-server", Value::Integer(1)), Reason::UnsupportedAttribute);
        assert_eq!(reason("Object Group", Value::Integer(1)), Reason::InvalidField);
    }
}
