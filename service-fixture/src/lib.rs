//! A single-node cluster in the test's own process, for the tests of `access`, `custody` and `ledger`.
//!
//! A [`TestNode`] has a real replica in a temporary directory, the real request pipeline and the real services.
//! Its HSM is in memory, it opens no socket, and its clock moves only when the test advances it. A [`Caller`]
//! sends it the typed requests of [`edge::asks`], so requests are authorized and audited as they are in a server.
//!
//! All calls block. Tests are plain functions, which also compile faster than async ones.
//!
//! HTTP, forwarding and elections are not covered here: `api`, `edge` and `chaos-tests` test those.

#![forbid(unsafe_code)]

mod caller;
mod environment;
mod node;
mod outcome;
mod random;
mod requests;

pub use caller::Caller;
pub use node::{Options, TestNode, wait_until};
pub use outcome::Outcome;
pub use random::{Random, for_each_seed};
pub use requests::{
    PLAINTEXT, encrypt_item, first_page, key_name, name, new_key, plaintext_of, secret, single,
};
