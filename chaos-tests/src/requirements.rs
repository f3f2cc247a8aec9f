//! Locates the external programs that tests need.
//!
//! A test fails if a program is missing, instead of passing without checking anything. `cargo xtask
//! test` installs these programs, and reports a test as skipped if the machine cannot provide them.

use std::env;
use std::path::PathBuf;

/// Returns the path of an external tool from an environment variable. Panics if it is unset.
#[track_caller]
pub fn tool(variable: &str) -> PathBuf {
    let Some(path) = env::var_os(variable) else {
        panic!(
            "this test needs the program in {variable}, which is not set. Run the test with \
             `cargo xtask test --full NAME`, which installs the program"
        );
    };
    path.into()
}
