//! A client for the `add-checkpoint` call of the witness protocol (c2sp.org/tlog-witness).

use merkle_log::{Hash, proof};

use crate::error::SendError;
use crate::url::{Url, success_body};

/// A witness's response to a submitted checkpoint.
#[derive(Debug, Eq, PartialEq)]
pub enum WitnessResponse {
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
) -> Result<WitnessResponse, SendError> {
    let prefix = url.path.trim_end_matches('/').trim_end_matches("/add-checkpoint");
    let head = url.post_builder(&format!("{prefix}/add-checkpoint"), "text/plain; charset=utf-8");
    let response = url.post(head, format!("old {old}\n{}\n{note}", proof::lines(proof))).await?;
    let text = String::from_utf8_lossy(response.body()).into_owned();
    match (response.status().as_u16(), text.trim_end().parse()) {
        (409, Ok(size)) if size != old => Ok(WitnessResponse::Knows(size)),
        // Version 1.0.0 of the witness protocol returns 409 for a different root hash at the same
        // tree size.
        (409 | 422, _) => Err(SendError::Forked),
        (403 | 404, _) => Err(SendError::UnknownLog),
        _ => success_body(response).map(|_| WitnessResponse::Cosigned(text)),
    }
}
