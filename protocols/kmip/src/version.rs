//! Protocol versions.

use ttlv::Item;
use ttlv::tag;

use crate::failure::Failure;
use crate::fields::Fields;

/// A major and a minor version number.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(crate) struct Version(pub(crate) i32, pub(crate) i32);

pub(crate) const V1_0: Version = Version(1, 0);
pub(crate) const V1_1: Version = Version(1, 1);
pub(crate) const V1_2: Version = Version(1, 2);
pub(crate) const V1_3: Version = Version(1, 3);
pub(crate) const V1_4: Version = Version(1, 4);
pub(crate) const V2_0: Version = Version(2, 0);
pub(crate) const V2_1: Version = Version(2, 1);

/// The supported versions, newest first.
pub(crate) const SUPPORTED: [Version; 7] = [V2_1, V2_0, V1_4, V1_3, V1_2, V1_1, V1_0];

impl Version {
    pub(crate) fn parse(item: &Item) -> Result<Self, Failure> {
        Ok(Self(
            item.required(tag::PROTOCOL_VERSION_MAJOR)?,
            item.required(tag::PROTOCOL_VERSION_MINOR)?,
        ))
    }

    pub(crate) fn to_item(self) -> Item {
        tag::PROTOCOL_VERSION.structure([
            tag::PROTOCOL_VERSION_MAJOR.integer(self.0),
            tag::PROTOCOL_VERSION_MINOR.integer(self.1),
        ])
    }

    /// The version in which to respond to a request of this version.
    pub(crate) fn for_response(self) -> Self {
        if SUPPORTED.contains(&self) { self } else { V1_4 }
    }
}
