//! `cargo xtask dist`: builds the files of a release. `packaging/build.sh` assembles them.

use std::fs;
use std::path::PathBuf;

use crate::build::target_directory;
use crate::shell::{Outcome, cargo, program, root, run};
use crate::{book, tools};

/// Builds the files into `target/dist`, replacing its content, and returns that folder.
pub(crate) fn dist() -> Outcome<PathBuf> {
    tools::system_packages(&[("dpkg-dev", "dpkg-shlibdeps"), ("binutils", "strip"), tools::JQ])?;
    let python =
        tools::venv_of("venv-dist", &["helm/requirements.txt", "packaging/requirements.txt"])?;
    let [auditable, sbom] = tools::sbom_tools()?;
    let path = tools::path_with(&[auditable, sbom, python])?;

    let manual = book::build()?;

    println!("The last step, link-time optimization, prints nothing for up to 20 minutes.");
    // cargo-auditable embeds the list of crates in the binary, for the SBOM and for scanners.
    for package in ["strongroom-pkcs11", "strongroom"] {
        let build = ["auditable", "build", "--profile=lto", "--locked", "--package", package];
        run(cargo(&build).env("PATH", &path))?;
    }

    let out = target_directory()?.join("dist");
    if out.exists() {
        fs::remove_dir_all(&out)?;
    }
    fs::create_dir(&out)?;
    let mut package = program(root().join("packaging/build.sh"), &[]);
    run(package.arg(server()?).arg(manual).arg(&out).env("PATH", path))?;
    println!("The files are in {}", out.display());
    Ok(out)
}

/// The path of the optimized binary that [`dist`] builds and packages.
pub(crate) fn server() -> Outcome<PathBuf> {
    Ok(target_directory()?.join("lto/strongroom"))
}
