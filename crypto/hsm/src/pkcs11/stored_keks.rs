//! How many KEKs the token holds. One that holds any is in use, and is never refused for what earlier versions did not
//! look for.

use cryptoki::error::Error;
use cryptoki::object::{Attribute, AttributeType, ObjectClass};
use cryptoki::session::Session as Raw;

use super::templates::kek;

/// KEKs are secret keys where the device uses them, and data objects where this process does.
pub(super) fn count(raw: &Raw, class: ObjectClass) -> Result<usize, Error> {
    let found = raw.find_objects(&[Attribute::Class(class), Attribute::Token(true)])?;
    let ours = found.into_iter().filter(|object| {
        let label = raw.get_attributes(*object, &[AttributeType::Label]).unwrap_or_default();
        matches!(&label[..], [Attribute::Label(label)] if label.starts_with(kek::LABEL))
    });
    Ok(ours.count())
}
