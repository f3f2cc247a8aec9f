//! `[audit]`: where this node keeps the audit log, and what the log is like if this node begins it.

use std::path::PathBuf;

use decision::AuditShape;

use super::reader::{Reader, Section};
use super::values::{bytes, path};

/// Uses follow a barrier and leave no record.
pub(super) const UNAUDITED: bool = cfg!(feature = "bench-unaudited");
const _: () = assert!(
    !UNAUDITED || option_env!("STRONGROOM_NOT_FOR_RELEASE").is_some(),
    "the feature `bench-unaudited` is for `cargo xtask prove audit-cost` alone"
);

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Audit {
    pub(crate) shape: Option<AuditShape>,
    /// On a disk of its own.
    pub(crate) dir: Option<PathBuf>,
    pub(crate) size_max: Option<u64>,
}

pub(super) fn read<'a>(reader: &mut Reader<'a>, root: &mut Section<'a>) -> Audit {
    let (mut section, usual) = (reader.section(root, "audit", false), AuditShape::default());
    let name = reader.optional(&mut section, "name", |text| {
        let fits = audit::is_name(text) && text.len() <= 128;
        fits.then(|| text.to_owned())
            .ok_or("must be 1 to 128 visible ASCII characters without `+`".into())
    });
    let level = reader.optional(&mut section, "segment_leaves", |text| {
        (8..=16)
            .find(|level| text.parse() == Ok(1_u32 << level))
            .ok_or("must be a power of two from 256 to 65536".into())
    });
    let dir = reader.optional(&mut section, "dir", path);
    let size_max = reader.optional(&mut section, "size_max", |text| {
        bytes(text).ok_or("must be a size such as 2GiB".into())
    });
    reader.finish(section);
    let shape = AuditShape {
        name: name.unwrap_or(usual.name),
        segment_level: level.unwrap_or(usual.segment_level),
    };
    Audit { shape: (!UNAUDITED).then_some(shape), dir, size_max }
}
