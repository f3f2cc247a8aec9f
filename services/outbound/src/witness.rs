//! A client for the `add-checkpoint` call of the witness protocol (c2sp.org/tlog-witness).

use merkle_log::{Hash, proof};

use crate::error::Undelivered;
use crate::http_client::{Url, accepted};

/// A witness's response to a submitted checkpoint.
#[derive(Debug, Eq, PartialEq)]
pub enum Added {
    /// The witness's cosignature lines, not yet verified.
    Cosigned(String),
    /// The witness last saw the log at this size, so the consistency proof must start there.
    Knows(u64),
}

/// Asks a witness to cosign the checkpoint in `note`. `proof` is the consistency proof from tree
/// size `old`.
pub async fn add_checkpoint(
    url: &Url,
    old: u64,
    proof: &[Hash],
    note: &str,
) -> Result<Added, Undelivered> {
    let prefix = url.path.trim_end_matches('/').trim_end_matches("/add-checkpoint");
    let head = url.request(&format!("{prefix}/add-checkpoint"), "text/plain; charset=utf-8");
    let answer = url.post(head, format!("old {old}\n{}\n{note}", proof::lines(proof))).await?;
    let text = String::from_utf8_lossy(answer.body()).into_owned();
    match (answer.status().as_u16(), text.trim_end().parse()) {
        (409, Ok(size)) if size != old => Ok(Added::Knows(size)),
        // Version 1.0.0 of the witness protocol returns 409 for a different root hash at the same
        // tree size.
        (409 | 422, _) => Err(Undelivered::Forked),
        (403 | 404, _) => Err(Undelivered::UnknownLog),
        _ => accepted(answer).map(|_| Added::Cosigned(text)),
    }
}
