//! Storage keys of the cluster-wide records.

use crate::machine::tables;

pub(crate) fn cluster() -> Vec<u8> {
    vec![tables::CLUSTER]
}
pub(crate) fn settings() -> Vec<u8> {
    vec![tables::SETTINGS]
}
pub(crate) fn clock() -> Vec<u8> {
    vec![tables::CLOCK]
}
pub(crate) fn kek_policy() -> Vec<u8> {
    vec![tables::KEK_POLICY]
}
pub(crate) fn certificate_names() -> Vec<u8> {
    vec![tables::CERTIFICATE_NAMES]
}
pub(crate) fn development() -> Vec<u8> {
    vec![tables::DEVELOPMENT]
}
pub(crate) fn serve_on() -> Vec<u8> {
    vec![tables::SERVE_ON]
}

pub(crate) fn preferred_zone() -> Vec<u8> {
    vec![tables::PREFERRED_ZONE]
}

pub(crate) fn protocol_settings() -> Vec<u8> {
    vec![tables::PROTOCOL_SETTINGS]
}
