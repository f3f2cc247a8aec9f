//! Storage keys of access control records.

use model_types::{BindingId, MachineId, Name, Namespace, Scope, TokenId, TokenRole};

use crate::machine::tables::{self, record_key, scope_part};
use crate::machine::{Principal, RoleHolder};

pub(crate) fn token(id: TokenId) -> Vec<u8> {
    record_key(tables::TOKEN, &[&id.0])
}

pub(crate) fn token_digest(digest: &[u8; 32]) -> Vec<u8> {
    record_key(tables::TOKEN_DIGEST, &[digest])
}

pub(crate) fn bootstrap_record() -> Vec<u8> {
    vec![tables::BOOTSTRAP]
}

pub(crate) fn access() -> Vec<u8> {
    vec![tables::ACCESS]
}

pub(crate) fn token_details(id: TokenId) -> Vec<u8> {
    record_key(tables::TOKEN_DETAILS, &[&id.0])
}

pub(crate) fn original_token(id: TokenId) -> Vec<u8> {
    record_key(tables::ORIGINAL_TOKEN, &[&id.0])
}

pub(crate) fn renewable_token(id: TokenId) -> Vec<u8> {
    record_key(tables::RENEWABLE_TOKEN, &[&id.0])
}

/// Returns the storage key prefix of the index that lists a namespace's tokens by name. A full
/// storage key appends the token's name, a NUL byte and the token's id.
pub(crate) fn token_names(namespace: &Namespace, are_sessions: bool) -> Vec<u8> {
    record_key(tables::TOKEN_NAME, &[namespace.as_bytes(), &[0, are_sessions.into()]])
}

/// Returns the storage key prefix of the index that lists a principal's login sessions, or all
/// child tokens derived from a token. A full storage key appends the id of the listed token.
pub(crate) fn descendants(principal: &Principal) -> Vec<u8> {
    record_key(tables::DESCENDANT, &[principal.to_string().as_bytes(), &[0]])
}

/// Returns the storage key of a principal's `Account` record. If the principal is a token, the key
/// contains its id as raw bytes, which avoids formatting the id as text on every request.
pub(crate) fn account(principal: &Principal) -> Vec<u8> {
    if let Principal::Token(id) = principal {
        return record_key(tables::ACCOUNT, &[&[0], &id.0]);
    }
    record_key(tables::ACCOUNT, &[principal.to_string().as_bytes()])
}

pub(crate) fn bindings(scope: &Scope) -> Vec<u8> {
    record_key(tables::BINDING, &[&scope_part(scope)])
}

pub(crate) fn binding(scope: &Scope, id: BindingId) -> Vec<u8> {
    [&bindings(scope)[..], &id.0].concat()
}

pub(crate) fn group_bindings(scope: &Scope) -> Vec<u8> {
    record_key(tables::GROUP_BINDING, &[&scope_part(scope)])
}

pub(crate) fn bindings_of(holder: &RoleHolder) -> Vec<u8> {
    record_key(tables::BINDING_OF, &[holder.to_string().as_bytes(), &[0]])
}

pub(crate) fn binding_of(holder: &RoleHolder, scope: &Scope, role: TokenRole) -> Vec<u8> {
    [bindings_of(holder), scope_part(scope), vec![role as u8]].concat()
}

pub(crate) fn machine(id: MachineId) -> Vec<u8> {
    record_key(tables::MACHINE, &[&id.0])
}

pub(crate) fn revoked_machine(namespace: &Namespace, name: &Name) -> Vec<u8> {
    record_key(tables::REVOKED_MACHINE, &[namespace.as_bytes(), &[0], name.as_bytes()])
}

pub(crate) fn machine_names(namespace: &Namespace) -> Vec<u8> {
    record_key(tables::MACHINE_NAME, &[namespace.as_bytes(), &[0]])
}

pub(crate) fn machine_name(namespace: &Namespace, name: &Name) -> Vec<u8> {
    [&machine_names(namespace), name.as_bytes()].concat()
}

pub(crate) fn secrets(machine: MachineId) -> Vec<u8> {
    record_key(tables::SECRET, &[&machine.0])
}

pub(crate) fn secret(machine: MachineId, id: TokenId) -> Vec<u8> {
    record_key(tables::SECRET, &[&machine.0, &id.0])
}

pub(crate) fn secret_digest(digest: &[u8; 32]) -> Vec<u8> {
    record_key(tables::SECRET_DIGEST, &[digest])
}

pub(crate) fn denied_credential(digest: &[u8; 32]) -> Vec<u8> {
    record_key(tables::DENIED_CREDENTIAL, &[digest])
}

pub(crate) fn group_observation(principal: &Principal) -> Vec<u8> {
    record_key(tables::GROUP_OBSERVATION, &[principal.to_string().as_bytes()])
}

pub(crate) fn client_certificate(fingerprint: &[u8; 32]) -> Vec<u8> {
    record_key(tables::CLIENT_CERTIFICATE, &[fingerprint])
}

/// Returns the storage key prefix of the index that lists a namespace's client certificates. A full
/// storage key appends the certificate's id.
pub(crate) fn client_certificates(namespace: &Namespace) -> Vec<u8> {
    record_key(tables::CLIENT_CERTIFICATE_ID, &[namespace.as_bytes(), &[0]])
}

/// Like [`client_certificates`], but for the certificates of one principal.
pub(crate) fn client_certificates_of(principal: &Principal) -> Vec<u8> {
    record_key(tables::CLIENT_CERTIFICATE_OF, &[principal.to_string().as_bytes(), &[0]])
}
