//! Helpers shared by the mock JWT and certificate issuers.

use std::fmt::Write;
use std::time::UNIX_EPOCH;

use aws_lc_rs::digest::{SHA256, digest};
use wire::{IssuerKind, PutIssuer};

/// The default `aud` claim of test JWTs.
pub const AUDIENCE: &str = "strongroom";

/// Returns an issuer configuration with only `kind` set.
pub fn blank(kind: IssuerKind) -> PutIssuer {
    serde_json::from_value(serde_json::json!({ "kind": kind })).expect("all else is optional")
}

/// Returns the current Unix time in seconds, as used in JWT claims.
pub fn now() -> u64 {
    UNIX_EPOCH.elapsed().expect("it is after 1970").as_secs()
}

/// Returns a credential's SHA-256 hash in hex, as `POST /v1/credentials/refuse` expects it.
pub fn sha256(credential: impl AsRef<[u8]>) -> String {
    digest(&SHA256, credential.as_ref()).as_ref().iter().fold(String::new(), |mut text, byte| {
        write!(text, "{byte:02x}").expect("writing to a string succeeds");
        text
    })
}
