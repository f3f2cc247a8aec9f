//! Key management: creating, reading, changing, rotating, importing and backing up keys.

pub(crate) mod aliases;
pub(super) mod backup;
pub(super) mod change;
pub(super) mod create;
pub(super) mod import;
pub(super) mod inventory;
pub(super) mod link;
pub(super) mod list;
pub(super) mod maintenance;
pub(super) mod migrate;
pub(super) mod public;
pub(super) mod read;
mod recover;
pub(super) mod rotate;
pub(crate) mod tags;
pub(super) mod transit;
pub(super) mod transit_import;
