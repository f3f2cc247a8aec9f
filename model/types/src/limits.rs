//! Limits of the API. Each stands here once.

/// Bytes of a request's body.
pub const BODY_MAX: usize = 1024 * 1024;
/// Bytes of a body with ciphertexts: what was made of a full body of plaintexts is longer than they were.
pub const CIPHERTEXTS_BODY_MAX: usize = 2 * BODY_MAX;
/// Bytes of one plaintext.
pub const PLAINTEXT_MAX: usize = 64 * 1024;
/// Bytes of one `aad`.
pub const AAD_MAX: usize = 8 * 1024;
/// Items of one batch.
pub const BATCH_MAX: usize = 1_000;
/// Bytes of one call for random bytes.
pub const RANDOM_MAX: u32 = 65_536;
/// Bytes of the context of a signature.
pub const CONTEXT_MAX: usize = 255;
/// Bytes of foreign key material that is wrapped.
pub const KEY_MATERIAL_MAX: usize = 8 * 1024;
/// Bits of a derived key: all that HKDF-SHA-256 gives.
pub const DERIVED_BITS_MAX: u32 = 255 * 256;
/// Versions that are tried where a request names none.
pub const TRIED_VERSIONS_MAX: u32 = 1_000;
/// Bytes of the backup of one key: in base64 it fits into a body with ciphertexts.
pub const KEY_BACKUP_MAX: usize = 1024 * 1024;
/// Versions in the backup of one key.
pub const KEY_BACKUP_VERSIONS_MAX: u32 = 1_000;
/// Bytes of the reason of a compromise.
pub const REASON_MAX: usize = 256;
/// Bytes of one record of a stored chain of certificates.
pub const CHAIN_PART_BYTES: usize = 3_500;
/// Bytes of a stored chain of certificates, in DER.
pub const CHAIN_MAX: usize = 8 * CHAIN_PART_BYTES;
/// Bytes of the subject of a certificate, as text.
pub const SUBJECT_MAX: usize = 1_024;
/// Keys that are published as a JWKS, and the newest versions of each that are.
pub const PUBLISHED_KEYS_MAX: usize = 100;
pub const PUBLISHED_VERSIONS_MAX: u32 = 16;
/// Entries of one page.
pub const PAGE_SIZE_MAX: u32 = 1_000;
/// Bytes of a key's description.
pub const DESCRIPTION_MAX: usize = 1_024;
/// Labels of a key.
pub const LABELS_MAX: usize = 16;
/// Bytes of a label's name, and of its value.
pub const LABEL_MAX: usize = 63;
/// Nodes that may join with one token.
pub const JOIN_TOKEN_USES_MAX: u32 = 1_000;
/// Whom one backup may be encrypted for.
pub const BACKUP_RECIPIENTS_MAX: usize = 64;
/// Bytes of a token's name.
pub const TOKEN_NAME_MAX: usize = 128;
/// Sinks of the audit log.
pub const SINKS_MAX: usize = 16;
/// Witnesses of the audit log.
pub const WITNESSES_MAX: usize = 16;
/// Bytes of a URL, a path, a secret or a filter of a sink, and of the URL of a witness.
pub const SINK_TEXT_MAX: usize = 1_024;
/// The size at which the file of a sink is rotated is at least this.
pub const ROTATE_BYTES_MIN: u64 = 1_024;
/// Rotated files of one sink.
pub const KEEP_MAX: u32 = 1_000;

/// Bytes of the text of a policy.
pub const POLICY_TEXT_MAX: usize = 3_500;
/// Bytes of the description of a policy.
pub const POLICY_DESCRIPTION_MAX: usize = 256;
/// Policies of the cluster, of one namespace, and of one key.
pub const CLUSTER_POLICIES_MAX: u32 = 64;
pub const NAMESPACE_POLICIES_MAX: u32 = 256;
pub const KEY_POLICIES_MAX: u32 = 8;
/// Bindings of the cluster or of one namespace, besides those that came with tokens; and of groups among them.
pub const BINDINGS_MAX: u32 = 16_384;
pub const GROUP_BINDINGS_MAX: u32 = 1_024;
/// Bindings of one principal or group.
pub const SUBJECT_BINDINGS_MAX: usize = 1_024;
pub const NAMESPACES_MAX: u32 = 10_000;
pub const ISSUERS_MAX: usize = 32;
/// Keys of one issuer of JWTs, and roots of one issuer of certificates.
pub const ISSUER_KEYS_MAX: usize = 16;
/// Bytes of all that is kept of one issuer.
pub const ISSUER_BYTES_MAX: usize = 64 * 1024;
/// Bytes of a JWT.
pub const JWT_MAX: usize = 16 * 1024;
/// Certificates that a client shows, and their bytes.
pub const CLIENT_CHAIN_MAX: usize = 4;
pub const CLIENT_CHAIN_BYTES_MAX: usize = 16 * 1024;
/// Bytes of the subject that an issuer names, and of the name of a group.
pub const SUBJECT_NAME_MAX: usize = 255;
/// Groups of one credential, and the bytes of all their names.
pub const GROUPS_MAX: usize = 64;
pub const GROUPS_BYTES_MAX: usize = 2_560;
/// Networks from which a token, a machine or a secret may be used.
pub const SOURCES_MAX: usize = 16;
/// Secrets of one machine.
pub const MACHINE_SECRETS_MAX: usize = 1_000;
/// Sessions of one principal. Then those of all issuers together, and those of the machines of one namespace.
pub const PRINCIPAL_SESSIONS_MAX: u32 = 1_000;
pub const SESSIONS_MAX: u32 = 100_000;
/// Recorded calls that one test of policies decides again.
pub const TESTED_CALLS_MAX: u32 = 10_000;
