//! Tests of cluster administration: bootstrap, membership, backup, recovery and upgrades.

pub(crate) mod backup;
pub(crate) mod bootstrap;
pub(crate) mod drain;
pub(crate) mod join;
pub(crate) mod operators;
pub(crate) mod quorum_loss;
pub(crate) mod recovery_kit;
pub(crate) mod released;
pub(crate) mod replace;
pub(crate) mod restore;
mod sites;
pub(crate) mod transfer;
pub(crate) mod upgrade;
