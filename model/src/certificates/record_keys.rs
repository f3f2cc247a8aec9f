//! Builds the storage keys of CA records. Pass an empty name as the last argument to get the prefix
//! for a range scan.

use model_types::{KeyId, MachineId, Namespace, Serial, TokenId, Version};

use super::state::RootId;
use crate::machine::tables::{self, record_key};

pub(super) fn ca(namespace: &Namespace, name: &str) -> Vec<u8> {
    record_key(tables::CA, &[namespace.as_bytes(), &[0], name.as_bytes()])
}

pub(super) fn issuing_key(key: KeyId, version: Version) -> Vec<u8> {
    record_key(tables::ISSUING_KEY, &[&key.0, &version.0.to_be_bytes()])
}

pub(super) fn revocations(key: KeyId, version: Version) -> Vec<u8> {
    record_key(tables::REVOCATION, &[&key.0, &version.0.to_be_bytes()])
}

pub(super) fn revocation(key: KeyId, serial: Serial) -> Vec<u8> {
    [&revocations(key, serial.version())[..], serial.as_bytes()].concat()
}

pub(super) fn profile(key: KeyId, name: &str) -> Vec<u8> {
    record_key(tables::CERTIFICATE_PROFILE, &[&key.0, name.as_bytes()])
}

pub(super) fn binding(id: MachineId) -> Vec<u8> {
    record_key(tables::ACME_BINDING, &[&id.0])
}

pub(super) fn binding_name(key: KeyId, profile: &str, name: &str) -> Vec<u8> {
    record_key(tables::ACME_BINDING_NAME, &[&key.0, profile.as_bytes(), &[0], name.as_bytes()])
}

pub(super) fn order(binding: MachineId, id: &[u8]) -> Vec<u8> {
    record_key(tables::ACME_ORDER, &[&binding.0, id])
}

pub(super) fn order_details(binding: MachineId, id: TokenId) -> Vec<u8> {
    record_key(tables::ACME_ORDER_DETAILS, &[&binding.0, &id.0])
}

pub(super) fn contact(binding: MachineId) -> Vec<u8> {
    record_key(tables::ACME_CONTACT, &[&binding.0])
}

pub(super) fn root_use(root: RootId) -> Vec<u8> {
    record_key(tables::ROOT_USE, &[&root.0])
}

pub(super) fn destroyed_ca(key: KeyId) -> Vec<u8> {
    record_key(tables::DESTROYED_CA, &[&key.0])
}
