//! Why a credential is refused, and why a key, a root or a fetched document can not be used.

use terms::limits::ISSUER_KEYS_MAX;

/// For logs. Callers get one answer for all of these.
#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
pub enum Refused {
    #[error("it is malformed or too large")]
    Malformed,
    #[error("its algorithm is not allowed, or is not that of its key")]
    Algorithm,
    #[error("the issuer has no such key")]
    UnknownKey,
    #[error("the issuer does not vouch for it")]
    Signature,
    #[error("it names another issuer")]
    Issuer,
    #[error("it names none of the issuer's audiences")]
    Audience,
    #[error("it has expired")]
    Expired,
    #[error("it is not valid yet")]
    Early,
    #[error("its life or its age is above the issuer's `max_age`")]
    TooLong,
    #[error("it does not name exactly one usable subject")]
    Subject,
    #[error("its groups are malformed, incomplete or too many")]
    Groups,
    #[error("no path for client authentication leads from it to a root of the issuer")]
    Chain,
}

/// Shown to admins. No message repeats what was pasted or fetched.
#[derive(Clone, Copy, Debug, Eq, PartialEq, thiserror::Error)]
pub enum Unfit {
    #[error("a key must be a JWK: a JSON object with `kty`")]
    NoJwk,
    #[error("the key has the private member `{0}`: give the public key only")]
    Private(&'static str),
    #[error("the key is a shared secret (`oct`): only public keys are taken")]
    Symmetric,
    #[error("the key must be `RSA`, `EC` on P-256 or P-384, or `OKP` on Ed25519")]
    KeyType,
    #[error("the key's `use` or `key_ops` says that it does not verify signatures")]
    NotForSigning,
    #[error("the key's `alg` is no algorithm of signatures for its `kty` and `crv`")]
    Algorithm,
    #[error("the key is for none of the issuer's `algorithms`")]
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
    #[error("the key is no point of its curve")]
    Point,
    #[error("the answer is no JWKS: a JSON object with a list `keys`, and no member twice")]
    NoJwks,
    #[error("the JWKS has {0} usable keys, and an issuer may have {ISSUER_KEYS_MAX}")]
    TooManyKeys(usize),
    #[error("the answer is no discovery document: a JSON object with `issuer` and `jwks_uri`")]
    NoDiscovery,
    #[error(
        "the discovery document's `issuer` is not exactly the issuer's `url`: a `/` at the end counts"
    )]
    OtherIssuer,
    #[error("a root must be an X.509 certificate")]
    NoCertificate,
    #[error(
        "a root must be a CA: `CA:TRUE` in its basic constraints, and `keyCertSign` in any key usage"
    )]
    NoAuthority,
}
