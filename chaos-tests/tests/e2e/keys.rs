//! Tests of key operations, and of the HSMs and KEKs that protect the keys.

pub(crate) mod crosscheck;
pub(crate) mod derived;
pub(crate) mod hsm_faults;
pub(crate) mod kek_rotation;
pub(crate) mod lifecycle;
pub(crate) mod linked;
pub(crate) mod mixed_hsms;
pub(crate) mod reencrypt;
pub(crate) mod serve_on;
pub(crate) mod tokens;
pub(crate) mod usage;
pub(crate) mod vectors;
pub(crate) mod wrong_pin;
pub(crate) mod wrong_results;
