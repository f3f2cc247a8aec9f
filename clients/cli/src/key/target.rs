//! What a command on the state of a key is about.

use clap::Args;

/// A key, or one of its versions.
#[derive(Args, Debug)]
pub struct Target {
    /// The name of the key
    pub(super) name: String,
    /// Only this version
    #[arg(long, value_name = "NUMBER")]
    pub(super) version: Option<u32>,
}
