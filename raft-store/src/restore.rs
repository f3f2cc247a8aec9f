//! Disaster recovery: reads a surviving replica and seeds a new cluster from existing records.

pub(crate) mod seed;
pub(crate) mod survivor;
