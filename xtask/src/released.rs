//! Builds and caches the `strongroom` binaries of earlier releases, for the upgrade tests.
//!
//! Each is built from its commit in this Git clone, and only the binary is kept. Samples of each
//! release's stored data and lists of its public interfaces are in `chaos-tests/tests/released`.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Instant;

use serde::Deserialize;

use crate::build::target_directory;
use crate::shell::{Failure, Outcome, cargo, program, read, root, run, run_and_capture};
use crate::tools;

/// The Git commits from which earlier releases are built.
pub(crate) const V0_4: &str = "b19741b8e127a509ed595e0ac0158dc3e6dfd3d0";
pub(crate) const V0_5: &str = "04bc471349859b3dc7bc53bede46897d54a88f7b";

/// Builds the release unless it is cached. Returns the environment variable that points the tests
/// to its binary.
pub(crate) fn build(commit: &str) -> Outcome<(String, PathBuf)> {
    let short = &commit[..7];
    let variable = format!("STRONGROOM_RELEASE_{short}");
    let home = tools::cache()?.join("released");
    let cached = home.join(format!("strongroom-{short}"));
    if cached.is_file() {
        return Ok((variable, cached));
    }
    let mut lookup = program("git", &["cat-file", "-e", &format!("{commit}^{{commit}}")]);
    if !lookup.output()?.status.success() {
        return Err(Failure(format!(
            "it needs the released commit {short}, which this clone lacks: run `git fetch --unshallow`"
        )));
    }
    println!("Building the released program, {short}, into {}: once", home.display());
    let start = Instant::now();
    let source = home.join(format!("source-{short}"));
    if source.exists() {
        fs::remove_dir_all(&source)?;
    }
    fs::create_dir_all(&source)?;
    // Canonicalize the source path, because `compile` compares it with the canonical paths in
    // cargo's output.
    let source = source.canonicalize()?;
    let archive = source.with_extension("tar");
    let mut export = program("git", &["archive", "--format=tar", "--output"]);
    run(export.arg(&archive).arg(commit))?;
    // `--touch` gives the files the current time, because cargo detects changes by timestamp.
    run(program("tar", &["--extract", "--touch", "--file"]).arg(&archive).arg("-C").arg(&source))?;
    fs::remove_file(archive)?;
    compile(&source, &cached)?;
    fs::remove_dir_all(source)?;
    println!("built {} in {:.0?}", cached.display(), start.elapsed());
    Ok((variable, cached))
}

/// Compiles an earlier release in this checkout's target directory, to reuse the compiled
/// dependencies.
///
/// The release's crates have the same names as the current ones. Turning off their overflow checks
/// changes cargo's artifact hashes, so that they do not overwrite the current artifacts.
/// Dependencies keep their setting. The release's artifacts are deleted afterwards.
fn compile(source: &Path, cached: &Path) -> Outcome {
    copy_profiles(&source.join("Cargo.toml"))?;
    let mut made = Vec::new();
    let arguments = ["build", "--workspace", "--bin", "strongroom", "--locked"];
    let mut command = cargo(&arguments);
    command.arg("--message-format=json-render-diagnostics").current_dir(source);
    command.env("CARGO_TARGET_DIR", target_directory()?);
    // Enable the same tokio feature as the current checkout's build, so that the old release can
    // reuse the compiled crates that depend on tokio.
    command.args(["--features", "tokio/test-util"]);
    command.env("CARGO_INCREMENTAL", "0").env("CARGO_PROFILE_DEV_OVERFLOW_CHECKS", "false");
    run_and_capture(&mut command, |line| {
        made.extend(
            serde_json::from_str::<Artifact>(line).ok().filter(|it| it.is_built_from(source)),
        );
    })?;
    let built = made.iter().find_map(|made| made.executable.as_deref());
    let built = built.ok_or_else(|| Failure("cargo names no program that it built".into()))?;
    let fresh = cached.with_extension("fresh");
    fs::copy(built, &fresh)?;
    let version = read(program(&fresh, &["--version"]).env_clear())?;
    println!("{version}");
    fs::rename(fresh, cached)?;

    // Remove the second hard link to the binary, which cargo keeps in `deps`.
    let program = fs::metadata(built)?.ino();
    let deps = built.parent().expect("it is in a folder").join("deps");
    for entry in fs::read_dir(deps)? {
        let entry = entry?;
        if entry.metadata().is_ok_and(|file| file.ino() == program) {
            fs::remove_file(entry.path())?;
        }
    }
    for file in made.iter().flat_map(|made| &made.filenames).filter(|file| file.is_file()) {
        fs::remove_file(file)?;
    }
    Ok(())
}

/// Copies our profiles into the release's manifest: cargo reuses compiled dependencies only under
/// the same profile.
fn copy_profiles(manifest: &Path) -> Outcome {
    let table = |path: &Path| {
        let parsed = toml::from_str::<toml::Table>(&fs::read_to_string(path)?);
        parsed.map_err(|error| Failure(format!("{}: {error}", path.display())))
    };
    let mut released = table(manifest)?;
    released["profile"] = table(&root().join("Cargo.toml"))?["profile"].clone();
    Ok(fs::write(manifest, released.to_string())?)
}

/// A build artifact, as cargo reports it.
#[derive(Deserialize)]
struct Artifact {
    manifest_path: PathBuf,
    filenames: Vec<PathBuf>,
    executable: Option<PathBuf>,
}

impl Artifact {
    fn is_built_from(&self, source: &Path) -> bool {
        self.manifest_path.starts_with(source)
    }
}
