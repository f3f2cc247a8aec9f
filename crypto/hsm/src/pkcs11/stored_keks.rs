//! Counts the KEKs in an HSM token, to tell whether it is already in use. If a token in use fails a
//! newly added security check, the node only warns, so that an upgrade does not make existing keys
//! unusable.

use cryptoki::error::Error;
use cryptoki::object::{Attribute, AttributeType, ObjectClass};
use cryptoki::session::Session as Raw;

use super::templates::kek;

/// Counts the KEKs of the given PKCS#11 object class. A KEK is a secret key object if the HSM
/// encrypts with it, and a data object if the HSM only stores it.
pub(super) fn count(raw: &Raw, class: ObjectClass) -> Result<usize, Error> {
    let found = raw.find_objects(&[Attribute::Class(class), Attribute::Token(true)])?;
    let ours = found.into_iter().filter(|object| {
        let label = raw.get_attributes(*object, &[AttributeType::Label]).unwrap_or_default();
        matches!(&label[..], [Attribute::Label(label)] if label.starts_with(kek::LABEL_PREFIX))
    });
    Ok(ours.count())
}
