//! Tests of the policy crate's public interface.

mod bounds;
mod case;
mod checks;
mod decisions;
mod keeping;
mod law;
mod tables;
mod warnings;
