//! Makes and builds the copy of the source that contains the injected bugs.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::process::Command;

use serde::Deserialize;

use super::{Bug, SWITCH};
use crate::build::{DEV_FEATURES, target_directory};
use crate::shell::{Failure, Outcome, cargo, repository_files, root};
use crate::tools;

/// The arguments that add the server to a `cargo build` command.
pub(super) const SERVER_ARGUMENTS: [&str; 3] =
    ["--package=strongroom", "--bin=strongroom", DEV_FEATURES];

/// A copy of the checkout with all bugs injected. Selecting other bugs therefore needs no rebuild.
pub(super) struct SourceCopy {
    pub(super) folder: PathBuf,
    /// The checkout's target directory, which the copy shares to reuse the compiled dependencies.
    pub(super) target: PathBuf,
}

/// One text replacement in a source file. The header of `xtask/bugs.toml` describes the fields.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Edit {
    pub(super) file: String,
    find: String,
    put: String,
}

impl SourceCopy {
    /// Creates or updates the copy. Unchanged files keep their timestamps, so cargo does not rebuild
    /// them.
    pub(super) fn new(bugs: &BTreeMap<String, Bug>) -> Outcome<Self> {
        let folder = tools::cache()?.join("bugs");
        for file in &repository_files()? {
            let bytes = with_bugs(file, bugs)?;
            let to = folder.join(file);
            if !fs::read(&to).is_ok_and(|there| there == bytes) {
                fs::create_dir_all(to.parent().expect("it is in the copy"))?;
                fs::write(to, bytes)?;
            }
        }
        Ok(Self { folder: folder.canonicalize()?, target: target_directory()? })
    }

    /// Returns a `cargo build` command for the copy.
    pub(super) fn build_command(&self) -> Command {
        let mut build = cargo(&["build", "--locked"]);
        build.current_dir(&self.folder).env("CARGO_TARGET_DIR", &self.target);
        // Overflow checks are turned off only to change cargo's artifact hashes, so that the buggy
        // crates do not overwrite the normal ones.
        build.env("CARGO_PROFILE_DEV_OVERFLOW_CHECKS", "false");
        build
    }

    /// Moves a binary out of the target directory, where it could be mistaken for a normal build.
    /// Returns its new path.
    pub(super) fn take_binary(&self, name: &str) -> Outcome<PathBuf> {
        let built = self.target.join("debug").join(name);
        let moved = self.folder.join(name);
        fs::copy(&built, &moved)?;
        fs::remove_file(built)?;
        Ok(moved)
    }
}

/// Returns the contents of `file` after applying the edits of all bugs.
pub(super) fn with_bugs(file: &str, bugs: &BTreeMap<String, Bug>) -> Outcome<Vec<u8>> {
    let mut bytes = fs::read(root().join(file))?;
    for (name, bug) in bugs {
        for Edit { find, put, .. } in bug.edits.iter().filter(|edit| edit.file == file) {
            let text = String::from_utf8_lossy(&bytes);
            if text.matches(find).count() != 1 {
                let message = format!("xtask/bugs.toml, {name}: {file} must have `{find}` once");
                return Err(Failure(message));
            }
            let is_on = format!("std::env::var({SWITCH:?}).is_ok_and(|it| it == {name:?})");
            let replacement = put.replace("BUG", &is_on).replace("SAME", find);
            bytes = text.replace(find, &replacement).into_bytes();
        }
    }
    Ok(bytes)
}
