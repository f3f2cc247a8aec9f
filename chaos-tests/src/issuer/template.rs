//! What issuers of all kinds have in common.

use std::fmt::Write;
use std::time::UNIX_EPOCH;

use aws_lc_rs::digest::{SHA256, digest};
use wire::{IssuerKind, PutIssuer};

/// The `aud` of every JWT, unless a story says otherwise.
pub const AUDIENCE: &str = "strongroom";

/// An issuer with nothing set but its kind.
pub fn blank(kind: IssuerKind) -> PutIssuer {
    serde_json::from_value(serde_json::json!({ "kind": kind })).expect("all else is optional")
}

/// Seconds since 1970, as claims count them.
pub fn now() -> u64 {
    UNIX_EPOCH.elapsed().expect("it is after 1970").as_secs()
}

/// In hexadecimal, as `POST /v1/credentials/refuse` takes it.
pub fn sha256(credential: impl AsRef<[u8]>) -> String {
    digest(&SHA256, credential.as_ref()).as_ref().iter().fold(String::new(), |mut text, byte| {
        write!(text, "{byte:02x}").expect("a string grows");
        text
    })
}
