//! Builds and caches the `strongroom` binaries of earlier releases, for the upgrade tests.
//!
//! Each is built from its commit in this Git clone, and only the binary is kept. Samples of each
//! release's stored data and lists of its public interfaces are in `chaos-tests/tests/released`.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Instant;

use crate::shell::{Failure, Outcome, cargo, program, read, run};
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
    let archive = source.with_extension("tar");
    let mut export = program("git", &["archive", "--format=tar", "--output"]);
    run(export.arg(&archive).arg(commit))?;
    run(program("tar", &["--extract", "--file"]).arg(&archive).arg("-C").arg(&source))?;
    fs::remove_file(archive)?;
    compile(&source, &cached)?;
    fs::remove_dir_all(source)?;
    println!("built {} in {:.0?}", cached.display(), start.elapsed());
    Ok((variable, cached))
}

/// Compiles an earlier release in a target directory of its own, because it has other versions of
/// most dependencies.
fn compile(source: &Path, cached: &Path) -> Outcome {
    let target = source.join("target");
    let mut build = cargo(&["build", "--workspace", "--bin", "strongroom", "--locked"]);
    run(build.current_dir(source).env("CARGO_TARGET_DIR", &target).env("CARGO_INCREMENTAL", "0"))?;
    let built = target.join("debug/strongroom");
    println!("{}", read(program(&built, &["--version"]).env_clear())?);
    Ok(fs::rename(built, cached)?)
}
