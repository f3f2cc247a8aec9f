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
