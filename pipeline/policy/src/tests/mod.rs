//! Tests of the policy crate's public interface.

mod bounds;
mod cache;
mod case;
mod checks;
mod decisions;
mod differential;
mod key_policies;
mod tables;
mod warnings;
