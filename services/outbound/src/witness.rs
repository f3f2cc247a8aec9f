//! The one call of c2sp.org/tlog-witness.

use merkle_log::{Hash, proof};

use crate::error::Undelivered;
use crate::post::{Url, accepted};

#[derive(Debug, Eq, PartialEq)]
pub enum Added {
    /// Lines of a signed note, which nobody has verified yet.
    Cosigned(String),
    /// The proof has to begin at this size.
    Knows(u64),
}

/// `proof` leads from the size `old` to the checkpoint in `note`.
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
        // Version 1.0.0 answers 409 to another root of the same size.
        (409 | 422, _) => Err(Undelivered::Forked),
        (403 | 404, _) => Err(Undelivered::UnknownLog),
        _ => accepted(answer).map(|_| Added::Cosigned(text)),
    }
}
