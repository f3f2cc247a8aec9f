//! Errors for rejected credentials and for unusable issuer keys, roots and documents.

use model_types::limits::{
    CLIENT_CHAIN_BYTES_MAX, CLIENT_CHAIN_MAX, GROUPS_BYTES_MAX, GROUPS_MAX, ISSUER_KEYS_MAX,
    JWT_MAX, SUBJECT_NAME_MAX,
};

/// Why a credential was rejected. Shown only in logs and by `issuer check`: the client always gets
/// the same 401.
#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
pub enum CredentialError {
    #[error("it is not a well-formed signed JWT or X.509 certificate")]
    Malformed,
    #[error("it has {0} bytes, and a JWT may have {JWT_MAX}")]
    JwtTooLarge(usize),
    #[error("its header has a `{0}` that is not accepted")]
    Header(&'static str),
    #[error("its claim `{0}` is missing or has the wrong type")]
    Claim(&'static str),
    #[error("its signature algorithm is not allowed, or is not that of its key")]
    Algorithm,
    #[error("the issuer has no key with its `kid`")]
    UnknownKey,
    #[error("its signature is not valid")]
    Signature,
    #[error(
        "Kubernetes does not accept it: it has expired, has another audience, or its pod is gone"
    )]
    Review,
    #[error("its `iss` is not exactly the issuer's `url`")]
    Issuer,
    #[error("its `aud` has none of the issuer's audiences")]
    Audience,
    #[error("it has expired")]
    Expired,
    #[error("it is not valid yet: check the clocks")]
    NotYetValid,
    #[error("it is older than the issuer's `max_age`")]
    TooOld,
    #[error("it must name exactly one subject, as text of 1 to {SUBJECT_NAME_MAX} bytes")]
    Subject,
    #[error("its subject is an e-mail address, but `email_verified` is not true")]
    UnverifiedEmail,
    #[error("its groups must be strings of 1 to {SUBJECT_NAME_MAX} bytes")]
    Groups,
    #[error("it lacks the groups claim, which the issuer requires: request the scope that adds it")]
    GroupsAbsent,
    #[error(
        "the provider left its groups out because they are too many: have it send only the assigned ones"
    )]
    GroupsOverage,
    #[error(
        "it has {count} groups of {bytes} bytes, and the limits are {GROUPS_MAX} and {GROUPS_BYTES_MAX}: \
         select groups with `issuer put --groups-filter`"
    )]
    TooManyGroups { count: usize, bytes: usize },
    #[error(
        "a chain must have 1 to {CLIENT_CHAIN_MAX} certificates of at most {CLIENT_CHAIN_BYTES_MAX} bytes in all"
    )]
    ChainSize,
    #[error(
        "no path leads from it to a current root of the issuer: an intermediate may be missing"
    )]
    Chain,
    #[error("it is a CA certificate, or its key usages do not allow client authentication")]
    Usage,
    #[error(
        "a certificate of its chain has X.509 version 1: issue it again with an extension, such as \
         `extendedKeyUsage=clientAuth` in the `-extfile` of `openssl x509 -req`"
    )]
    Version1,
    #[error(
        "a certificate of its chain has a critical extension that is not supported, such as \
         `certificatePolicies`, `policyConstraints` or `inhibitAnyPolicy`"
    )]
    CriticalExtension,
    #[error(
        "it violates a CA's name constraints, or these constrain directory names, which is not supported"
    )]
    NameConstraint,
    #[error("a restore has suspended it: see `strongroom credential suspended`")]
    Suspended,
    #[error("it, or a CA of its chain, was revoked with `credential refuse`")]
    Revoked,
    #[error("it was issued before its principal was revoked with `principal revoke`")]
    PrincipalRevoked,
    #[error("the issuer's keys could not be fetched for longer than its `stale_for`")]
    StaleKeys,
}

/// Why an issuer's key, root or fetched document is unusable. Shown to admins; no message echoes
/// the input.
#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
pub enum IssuerConfigError {
    #[error("a key must be a JWK: a JSON object with `kty`")]
    InvalidJwk,
    #[error("the key has the private member `{0}`: give the public key only")]
    Private(&'static str),
    #[error("the key is a shared secret (`oct`): only public keys are accepted")]
    Symmetric,
    #[error("the key must be `RSA`, `EC` on P-256 or P-384, or `OKP` on Ed25519")]
    KeyType,
    #[error("the key's `use` or `key_ops` says that it does not verify signatures")]
    NotForSigning,
    #[error("the key's `alg` must be a signature algorithm for its `kty` and `crv`")]
    Algorithm,
    #[error("the key matches none of the issuer's `algorithms`")]
    NotAllowed,
    #[error("the key's `kid` must be one line of text of at most {max} bytes")]
    Kid { max: usize },
    #[error("the key needs `{0}` in base64url")]
    Member(&'static str),
    #[error("the key's `{member}` must have {expected} bytes, and has {got}")]
    Length { member: &'static str, expected: usize, got: usize },
    #[error("an RSA key must have 2048 to 4096 bits, and this has {0}")]
    RsaBits(usize),
    #[error("an RSA key needs an odd `n`, and an odd `e` of 2 to 32 bits")]
    RsaNumbers,
    #[error("the key is not a point on its curve")]
    Point,
    #[error(
        "the response is not a JWKS: it must be a JSON object with a `keys` list and no \
         duplicate members"
    )]
    InvalidJwks,
    #[error("the JWKS has {0} usable keys, and an issuer may have {ISSUER_KEYS_MAX}")]
    TooManyKeys(usize),
    #[error(
        "the response is not a discovery document: it must be a JSON object with `issuer` and \
         `jwks_uri`"
    )]
    InvalidDiscovery,
    #[error(
        "the discovery document's `issuer` is not exactly the issuer's `url`: a `/` at the end counts"
    )]
    IssuerMismatch,
    #[error("a root must be an X.509 certificate")]
    InvalidCertificate,
    #[error(
        "a root must be a CA: `CA:TRUE` in its basic constraints, and `keyCertSign` in any key usage"
    )]
    NotCa,
}
