//! Compiles small C helpers on demand, for tasks that safe Rust cannot do.

use std::path::{Path, PathBuf};
use std::process::Command;

/// Compiles C `source` with the extra compiler `flags` and returns the output path in `folder`.
pub(crate) fn build(source: &str, name: &str, flags: &[&str], folder: &Path) -> PathBuf {
    let file = folder.join(format!("{name}.c"));
    std::fs::write(&file, source).expect("a source can be written");
    let built = folder.join(name);
    let output = Command::new("cc")
        .args(["-O1", "-Wall", "-Werror"])
        .args(flags)
        .arg("-o")
        .args([&built, &file])
        .output()
        .expect("there is a C compiler");
    let printed = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{name} does not build: {printed}");
    built
}
