//! The size and count limits of the API.

/// The maximum size of a request body, in bytes.
pub const BODY_MAX: usize = 1024 * 1024;
/// The maximum size of a request body with ciphertexts. It exceeds `BODY_MAX`, because ciphertexts
/// are longer than their plaintexts.
pub const CIPHERTEXTS_BODY_MAX: usize = 2 * BODY_MAX;
/// The maximum size of one plaintext, in bytes.
pub const PLAINTEXT_MAX: usize = 64 * 1024;
/// The maximum size of a message to sign or authenticate, in bytes. Its base64 form fills a request.
pub const MESSAGE_MAX: usize = BODY_MAX / 4 * 3;
/// The maximum size of additional authenticated data, in bytes.
pub const AAD_MAX: usize = 8 * 1024;
/// The maximum number of items in a batch.
pub const BATCH_MAX: usize = 1_000;
/// The maximum number of random bytes per request.
pub const RANDOM_MAX: u32 = 65_536;
/// The maximum size of a signature's context string, in bytes.
pub const CONTEXT_MAX: usize = 255;
/// The maximum size of caller-supplied key material to wrap, in bytes.
pub const KEY_MATERIAL_MAX: usize = 8 * 1024;
/// The maximum length of a derived key in bits, which is the output limit of HKDF-SHA-256.
pub const DERIVED_BITS_MAX: u32 = 255 * 256;
/// The maximum number of key versions that an operation tries in turn when the request does not say
/// which version to use.
pub const TRIED_VERSIONS_MAX: u32 = 1_000;
/// The maximum size of a key backup in bytes, chosen so that its base64 form fits in
/// `CIPHERTEXTS_BODY_MAX`.
pub const KEY_BACKUP_MAX: usize = 1024 * 1024;
/// The maximum number of versions in a key backup.
pub const KEY_BACKUP_VERSIONS_MAX: u32 = 1_000;
/// The maximum size of the reason in a compromise report, in bytes.
pub const REASON_MAX: usize = 256;
/// A certificate chain is stored in records of at most this many bytes.
pub const CHAIN_PART_BYTES: usize = 3_500;
/// The maximum size of a stored certificate chain, in bytes of DER.
pub const CHAIN_MAX: usize = 8 * CHAIN_PART_BYTES;
/// The maximum size of a certificate subject, in bytes of text.
pub const SUBJECT_MAX: usize = 1_024;
/// The maximum number of keys published in the JWKS.
pub const PUBLISHED_KEYS_MAX: usize = 100;
/// How many of each key's newest versions are published in the JWKS.
pub const PUBLISHED_VERSIONS_MAX: u32 = 16;
/// The maximum number of entries in one page of a list.
pub const PAGE_SIZE_MAX: u32 = 1_000;
/// The maximum size of a key's description, in bytes.
pub const DESCRIPTION_MAX: usize = 1_024;
/// The maximum number of labels on a key.
pub const LABELS_MAX: usize = 16;
/// The maximum size of a label's name or value, in bytes.
pub const LABEL_MAX: usize = 63;
/// The maximum size of an opaque key's material, in bytes.
pub const OPAQUE_MAX: usize = 16 * 1024;
/// The maximum number of attributes and links of a key.
pub const ATTRIBUTES_MAX: usize = 128;
/// The maximum total size of the names and values of a key's attributes and links, in bytes.
pub const ATTRIBUTES_BYTES_MAX: usize = 16 * 1024;
/// The maximum size of an attribute's name, in bytes.
pub const ATTRIBUTE_NAME_MAX: usize = 128;
/// The maximum number of registered client certificates of one principal.
pub const PRINCIPAL_CERTIFICATES_MAX: usize = 1_000;
/// The maximum number of nodes that may join with one join token.
pub const JOIN_TOKEN_USES_MAX: u32 = 1_000;
/// The maximum number of public keys that a backup can be encrypted to.
pub const BACKUP_RECIPIENTS_MAX: usize = 64;
/// The maximum size of a token's name, in bytes.
pub const TOKEN_NAME_MAX: usize = 128;
/// The maximum size in bytes of the label or the id of an object in a signing token. Both go into
/// audit records.
pub const TOKEN_OBJECT_MAX: usize = 256;
/// The maximum length in bytes of the file name in a backup's record.
pub const BACKUP_FILE_NAME_MAX: usize = 255;
/// The maximum length in bytes of the reason why a restore drill failed.
pub const DRILL_FAILURE_MAX: usize = 256;
/// The most bytes in the identifier of a key in Azure Key Vault.
pub const AZURE_KID_MAX: usize = 1_024;
/// How long a machine's secret is valid if the request does not say.
pub const MACHINE_SECRET_TTL_DEFAULT: crate::Span = crate::Span::from_hours(24);
/// The maximum length in bytes of the destination, the endpoint and each recipient in a drill's record.
pub const DRILL_TARGET_TEXT_MAX: usize = 1024;
/// The maximum number of audit sinks.
pub const SINKS_MAX: usize = 16;
/// The maximum number of audit log witnesses.
pub const WITNESSES_MAX: usize = 16;
/// The maximum size in bytes of an audit sink's URL, path, secret or filter, and of a witness URL.
pub const SINK_TEXT_MAX: usize = 1_024;
/// The smallest rotation size that can be configured for a file sink, in bytes.
pub const ROTATE_BYTES_MIN: u64 = 1_024;
/// The maximum number of rotated files that a file sink can keep.
pub const ROTATED_FILES_MAX: u32 = 1_000;

/// The maximum size of a policy's text, in bytes.
pub const POLICY_TEXT_MAX: usize = 3_500;
/// The maximum size of a policy's description, in bytes.
pub const POLICY_DESCRIPTION_MAX: usize = 256;
/// The maximum number of policies at cluster scope.
pub const CLUSTER_POLICIES_MAX: u32 = 64;
pub const NAMESPACE_POLICIES_MAX: u32 = 256;
pub const KEY_POLICIES_MAX: u32 = 8;
/// The maximum number of role bindings in one namespace, or at cluster level. Bindings that were
/// created together with a token do not count.
pub const BINDINGS_MAX: u32 = 16_384;
/// The maximum number of role bindings for groups in one namespace, or at cluster level.
pub const GROUP_BINDINGS_MAX: u32 = 1_024;
/// The maximum number of role bindings of one principal or group.
pub const SUBJECT_BINDINGS_MAX: usize = 1_024;
pub const NAMESPACES_MAX: u32 = 10_000;
pub const ISSUERS_MAX: usize = 32;
/// The maximum number of signing keys or root certificates of one issuer.
pub const ISSUER_KEYS_MAX: usize = 16;
/// The maximum stored size of one issuer, in bytes.
pub const ISSUER_BYTES_MAX: usize = 64 * 1024;
/// The maximum size of a JWT, in bytes.
pub const JWT_MAX: usize = 16 * 1024;
/// The maximum number of certificates in a client's chain.
pub const CLIENT_CHAIN_MAX: usize = 4;
pub const CLIENT_CHAIN_BYTES_MAX: usize = 16 * 1024;
/// The maximum size of a credential's subject or of a group name, in bytes.
pub const SUBJECT_NAME_MAX: usize = 255;
/// The maximum number of groups in one credential.
pub const GROUPS_MAX: usize = 1_024;
/// The maximum total size of a credential's group names, in bytes. No more fit into a JWT.
pub const GROUPS_BYTES_MAX: usize = JWT_MAX / 4 * 3;
/// The maximum number of allowed source networks of a token, machine or machine secret.
pub const SOURCES_MAX: usize = 16;
/// The maximum number of secrets of one machine.
pub const MACHINE_SECRETS_MAX: usize = 1_000;
/// The maximum number of sessions of one principal.
pub const PRINCIPAL_SESSIONS_MAX: u32 = 1_000;
/// The maximum number of login sessions. The limit applies once to all sessions from external
/// identity providers, and separately to the machine identities' sessions in each namespace.
pub const SESSIONS_MAX: u32 = 100_000;
/// The maximum number of past requests from the audit log that are replayed to test a draft policy.
pub const TESTED_CALLS_MAX: u32 = 10_000;

/// The longest reason that an operator can give for a signed change, in bytes.
pub const OPERATOR_REASON_MAX: usize = 1_000;

/// An operator's reason is too long, or has a control character.
#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
#[error("must be one line of at most {OPERATOR_REASON_MAX} bytes")]
pub struct InvalidReason;

/// Checks an operator's reason for a change, which the audit log records as plain text.
pub fn check_reason(text: &str) -> Result<String, InvalidReason> {
    let is_valid = text.len() <= OPERATOR_REASON_MAX && !text.contains(char::is_control);
    is_valid.then(|| text.to_owned()).ok_or(InvalidReason)
}

/// The most key versions in one request of a migration from Vault.
pub const MIGRATED_VERSIONS_MAX: usize = 100;

/// The most access keys of one principal.
pub const PRINCIPAL_ACCESS_KEYS_MAX: usize = 1_000;
/// The most grants on one key.
pub const KEY_GRANTS_MAX: usize = 1_000;
/// The longest chain of grants in which each one is made under the one before it.
pub const GRANT_CHAIN_MAX: usize = 4;
/// The most bytes in the name of a grant.
pub const GRANT_NAME_MAX: usize = 256;
/// The most name-value pairs in a constraint of a grant.
pub const GRANT_PAIRS_MAX: usize = 8;
/// The most aliases of one key.
pub const KEY_ALIASES_MAX: usize = 50;
/// The most characters in the name of an alias.
pub const ALIAS_NAME_MAX: usize = 250;
/// The most tags of one key.
pub const KEY_TAGS_MAX: usize = 50;
/// The most characters in the name of a tag.
pub const TAG_NAME_MAX: usize = 128;
/// The most characters in the value of a tag.
pub const TAG_VALUE_MAX: usize = 256;
/// The most bytes in a key policy document.
pub const POLICY_DOCUMENT_MAX: usize = 32_768;

/// The most suspended credentials that one request can name. Its audit record lists them all.
pub const RESUMED_IDS_MAX: usize = 50;
