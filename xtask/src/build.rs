//! Builds the server of this checkout.

use std::path::PathBuf;

use crate::shell::{Failure, Outcome, cargo, read, run};

/// The feature that `cargo dev` enables. With it, other commands reuse everything that `cargo dev`
/// has compiled.
pub(crate) const DEV_FEATURES: &str = "--features=strongroom/test-features";

/// Whether a build is optimized.
#[derive(Clone, Copy)]
pub(crate) enum Profile {
    Dev,
    Release,
}

impl Profile {
    /// Returns the profile's folder in the target directory, and its option of `cargo build`.
    pub(crate) fn folder_and_option(self) -> (&'static str, &'static str) {
        match self {
            Self::Dev => ("debug", DEV_FEATURES),
            Self::Release => ("release", "--release"),
        }
    }
}

/// Builds the `strongroom` binary of `cargo dev`, and returns its path.
pub(crate) fn build_dev_server() -> Outcome<PathBuf> {
    run(&mut cargo(&["build", "--package=strongroom", DEV_FEATURES]))?;
    Ok(target_directory()?.join("debug/strongroom"))
}

/// Builds the `strongroom` binary with an optimizing Cargo profile, and returns its path.
pub(crate) fn build_release_server(profile: &str) -> Outcome<PathBuf> {
    run(&mut cargo(&["build", "--workspace", "--bin", "strongroom", "--profile", profile]))?;
    Ok(target_directory()?.join(profile).join("strongroom"))
}

/// Builds the PKCS#11 library with a Cargo profile, and returns the variable that names it.
pub(crate) fn build_pkcs11_library(profile: &str) -> Outcome<(&'static str, PathBuf)> {
    let (selection, folder): (&[&str], _) = match profile {
        // Selecting the server too gives the dependencies the features that they already have.
        "dev" => (&["--package=strongroom", "--package=strongroom-pkcs11", DEV_FEATURES], "debug"),
        _ => (&["--package=strongroom-pkcs11"], profile),
    };
    run(cargo(&["build", "--lib", "--profile", profile]).args(selection))?;
    let library = target_directory()?.join(folder).join("libstrongroom_pkcs11.so");
    Ok(("STRONGROOM_PKCS11_MODULE", library))
}

/// Builds `strongroom-bench` and returns its path. This is used instead of `cargo run`, which would
/// enable different dependency features than the server build and so recompile everything.
pub(crate) fn build_bench(profile: Profile) -> Outcome<PathBuf> {
    let (folder, option) = profile.folder_and_option();
    run(&mut cargo(&["build", "--workspace", "--bin", "strongroom-bench", option]))?;
    Ok(target_directory()?.join(folder).join("strongroom-bench"))
}

/// The output of `cargo metadata` for the workspace's own crates.
pub(crate) fn metadata() -> Outcome<serde_json::Value> {
    let metadata = read(&mut cargo(&["metadata", "--no-deps", "--format-version", "1"]))?;
    serde_json::from_str(&metadata).map_err(|error| Failure(error.to_string()))
}

/// Where cargo builds this checkout.
pub(crate) fn target_directory() -> Outcome<PathBuf> {
    let metadata = metadata()?;
    let target = metadata["target_directory"]
        .as_str()
        .ok_or_else(|| Failure("cargo metadata names no target directory".into()))?;
    Ok(target.into())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// The `cargo dev` alias and the tests must enable the same features on every dependency.
    /// Otherwise `cargo xtask test` recompiles what `cargo dev` has already built.
    #[test]
    fn cargo_dev_builds_every_crate_with_the_features_of_the_tests() {
        let crates = |selection: &[&str]| -> BTreeSet<String> {
            let tree = ["tree", "--locked", "--prefix=none", "--format={p} {f}"];
            let tree = read(cargo(&tree).args(selection)).unwrap();
            tree.lines().map(|line| line.trim_end_matches("(*)").trim().to_owned()).collect()
        };
        let dev = crates(&["--package=strongroom", "--features=test-features", "--edges=no-dev"]);
        let tests = crates(&["--workspace"]);
        let others: Vec<_> =
            dev.difference(&tests).filter(|it| !it.starts_with("strongroom ")).collect();
        assert!(others.is_empty(), "extend `test-features` in node/Cargo.toml for {others:?}");
    }
}
