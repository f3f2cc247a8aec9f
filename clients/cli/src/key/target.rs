//! The arguments that select a key or key version for a lifecycle command.

use clap::Args;

/// A key, or one of its versions.
#[derive(Args, Debug)]
pub struct KeySelector {
    /// The name of the key
    pub(super) name: String,
    /// Apply only to this version of the key
    #[arg(long, value_name = "NUMBER")]
    pub(super) version: Option<u32>,
}
