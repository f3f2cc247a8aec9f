//! Exhaustive tests that try every crash point and every kind of file corruption.
//!
//! `cargo test` runs a sample. `cargo xtask measure crash-sweep` and `damage-sweep` run all cases.

mod crash;
mod damage;
mod simulated_disk;

/// Reads a test size from an environment variable, defaulting to `sample`.
fn size(variable: &str, sample: u64) -> u64 {
    std::env::var(variable).map_or(sample, |text| text.parse().expect("a number"))
}

/// Creates a temporary directory for sled, in memory if possible. Durability is simulated, so a
/// real disk would only be slower.
fn scratch() -> tempfile::TempDir {
    let memory = std::path::Path::new("/dev/shm");
    tempfile::tempdir_in(memory).or_else(|_| tempfile::tempdir()).expect("a directory")
}
