//! Builds the released program once, from its commit. The tests upgrade clusters of it.
//!
//! Its stored data and its public surface are in `chaos-tests/tests/released`. The source comes
//! from this clone, and only the program is kept of the build.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Instant;

use serde::Deserialize;

use crate::build::target_directory;
use crate::shell::{Failure, Outcome, cargo, program, read, root, run, run_quietly_seeing};
use crate::tools;

/// The commit of the last release.
const COMMIT: &str = "cfb7c3656e6853090def4e033eb532323dc3cd21";

/// The released program; `None`, with a message, if this clone does not have its commit.
pub(crate) fn strongroom() -> Outcome<Option<PathBuf>> {
    let short = &COMMIT[..12];
    let home = tools::cache()?.join("released");
    let kept = home.join(format!("strongroom-{short}"));
    if kept.is_file() {
        return Ok(Some(kept));
    }
    let commit = format!("{COMMIT}^{{commit}}");
    let has_it = program("git", &["cat-file", "-e", &commit]).output()?.status.success();
    if !has_it {
        println!(
            "This clone does not have the commit {short}, which is what was released: nothing is \
             upgraded from it. `git fetch --unshallow` brings it."
        );
        return Ok(None);
    }
    println!("Building the released program, {short}, into {}: once", home.display());
    let start = Instant::now();
    let source = home.join(format!("source-{short}"));
    if source.exists() {
        fs::remove_dir_all(&source)?;
    }
    fs::create_dir_all(&source)?;
    // The path that cargo will report.
    let source = source.canonicalize()?;
    let archive = source.with_extension("tar");
    let mut export = program("git", &["archive", "--format=tar", "--output"]);
    run(export.arg(&archive).arg(COMMIT))?;
    // With the present time instead of the commit's, because cargo compares times.
    run(program("tar", &["--extract", "--touch", "--file"]).arg(&archive).arg("-C").arg(&source))?;
    fs::remove_file(archive)?;
    build(&source, &kept)?;
    fs::remove_dir_all(source)?;
    println!("built {} in {:.0?}", kept.display(), start.elapsed());
    Ok(Some(kept))
}

/// Builds in the target directory of this checkout, to reuse the compiled dependencies.
///
/// Our own crates have the same names in both versions, and cargo would confuse them. With another
/// number of codegen units the released ones get other file names; that of dependencies is fixed.
/// The released ones are removed afterwards.
fn build(source: &Path, kept: &Path) -> Outcome {
    take_our_profile(&source.join("Cargo.toml"))?;
    let mut made = Vec::new();
    let arguments = ["build", "--workspace", "--bin", "strongroom", "--locked"];
    let mut command = cargo(&arguments);
    command.arg("--message-format=json-render-diagnostics").current_dir(source);
    command.env("CARGO_TARGET_DIR", target_directory()?);
    command.env("CARGO_PROFILE_DEV_DEBUG", "0").env("CARGO_INCREMENTAL", "0");
    command.env("CARGO_PROFILE_DEV_CODEGEN_UNITS", "4");
    run_quietly_seeing(&mut command, |line| {
        made.extend(serde_json::from_str::<Made>(line).ok().filter(|it| it.is_of(source)));
    })?;
    let built = made.iter().find_map(|made| made.executable.as_deref());
    let built = built.ok_or_else(|| Failure("cargo names no program that it built".into()))?;
    let fresh = kept.with_extension("fresh");
    fs::copy(built, &fresh)?;
    let version = read(program(&fresh, &["--version"]).env_clear())?;
    println!("{version}");
    fs::rename(fresh, kept)?;

    // Cargo links the program a second time beside the libraries.
    let program = fs::metadata(built)?.ino();
    let beside = built.parent().expect("it is in a folder").join("deps");
    for entry in fs::read_dir(beside)? {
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

/// A compiled dependency is reused only under the same profile.
fn take_our_profile(manifest: &Path) -> Outcome {
    let table = |path: &Path| {
        let parsed = toml::from_str::<toml::Table>(&fs::read_to_string(path)?);
        parsed.map_err(|error| Failure(format!("{}: {error}", path.display())))
    };
    let mut released = table(manifest)?;
    released["profile"]["dev"] = table(&root().join("Cargo.toml"))?["profile"]["dev"].clone();
    Ok(fs::write(manifest, released.to_string())?)
}

/// A build artifact, as cargo reports it.
#[derive(Deserialize)]
struct Made {
    manifest_path: PathBuf,
    filenames: Vec<PathBuf>,
    executable: Option<PathBuf>,
}

impl Made {
    fn is_of(&self, source: &Path) -> bool {
        self.manifest_path.starts_with(source)
    }
}
