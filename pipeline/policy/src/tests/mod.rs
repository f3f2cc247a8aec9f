//! Tests through the interface of the crate.

mod bounds;
mod case;
mod checks;
mod decisions;
mod keeping;
mod law;
mod tables;
mod warnings;
