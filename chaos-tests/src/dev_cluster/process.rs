//! Adapts the chaos tool's process handling to tests, and finds the binary under test.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};

use crate::run::{RunError, process};

/// Fails the test with the error's message, which is easier to read than its `Debug` output.
#[track_caller]
pub(super) fn or_panic<T>(result: Result<T, RunError>) -> T {
    match result {
        Ok(value) => value,
        Err(error) => panic!("{error}"),
    }
}

pub(crate) fn spawn(command: &mut Command, log: &Path) -> Child {
    or_panic(process::spawn(command, log))
}

pub(super) fn print_log_tail(log: &Path) {
    let text = fs::read_to_string(log).unwrap_or_default();
    let lines: Vec<_> = text.lines().collect();
    println!("the end of {}:", log.display());
    for line in &lines[lines.len().saturating_sub(20)..] {
        println!("  {line}");
    }
}

/// Returns the path of the binary under test: `STRONGROOM_BIN` if set, otherwise the one in Cargo's
/// target directory.
pub fn binary() -> PathBuf {
    if let Some(binary) = std::env::var_os("STRONGROOM_BIN") {
        return binary.into();
    }
    let test = std::env::current_exe().expect("a test has a path");
    let binary = test.parent().and_then(Path::parent).map(|target| target.join("strongroom"));
    binary.filter(|binary| binary.is_file()).expect(
        "no strongroom binary: run `cargo build`, or `cargo xtask test`, or set STRONGROOM_BIN",
    )
}
