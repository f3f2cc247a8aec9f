//! Counts the KEKs in a token. A token with any KEK is in use, so checks added in later releases
//! only warn about it instead of rejecting it.

use cryptoki::error::Error;
use cryptoki::object::{Attribute, AttributeType, ObjectClass};
use cryptoki::session::Session as Raw;

use super::templates::kek;

/// Counts the KEKs of the given object class. KEKs are secret keys if the device does the
/// encryption, and data objects otherwise.
pub(super) fn count(raw: &Raw, class: ObjectClass) -> Result<usize, Error> {
    let found = raw.find_objects(&[Attribute::Class(class), Attribute::Token(true)])?;
    let ours = found.into_iter().filter(|object| {
        let label = raw.get_attributes(*object, &[AttributeType::Label]).unwrap_or_default();
        matches!(&label[..], [Attribute::Label(label)] if label.starts_with(kek::LABEL_PREFIX))
    });
    Ok(ours.count())
}
