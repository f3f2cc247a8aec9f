//! Commands that rotate the cluster's CA. Audit leaves contain their names, which therefore stay.

use model_types::Span;
use serde::{Deserialize, Serialize};

use super::state::ClusterCa;
use crate::keys::CreateKey;
use crate::machine::changes;

changes! {
    /// A change to the cluster's CA.
    ClusterCaChange(change) {
        RotateAuthority -> (), since 3, reserve false, text true, sensitive [];
        AdvanceAuthority -> (), since 3, reserve false, text false, sensitive [];
        DropFormerAuthority -> (), since 3, reserve true, text false, sensitive [];
    }
}

/// Announces a new CA. It is trusted immediately and starts issuing certificates once `after` has
/// elapsed.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct RotateAuthority {
    pub authority: ClusterCa,
    pub key: CreateKey,
    pub after: Span,
}

/// Performs the steps of a CA rotation that are due.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct AdvanceAuthority;

/// Stops trusting the previous CA.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct DropFormerAuthority;
