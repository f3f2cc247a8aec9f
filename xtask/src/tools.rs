//! Finds or installs programs that are not part of the Rust toolchain.
//!
//! They are pinned to a version and kept in a cache folder, but for a few packages of the system, which
//! the tests find where every user has them.

use std::fs;
use std::path::{Path, PathBuf};

use crate::shell::{Failure, Outcome, cargo, on_path, program, read, root, run};

const CARGO_DENY_VERSION: &str = "0.20.2";
/// As xtask/kryoptic/Cargo.toml pins it.
const KRYOPTIC_VERSION: &str = "1.5.4";
/// Needed by bindgen, which generates the bindings of OpenSSL.
const LIBCLANG: &str = "libclang==18.1.1";

/// What the tests need of the system, each package with a program of it: the software HSM that the PKCS#11
/// tests run against, and another reader of the format of backups.
const PACKAGES: [(&str, &str); 3] =
    [("softhsm2", "softhsm2-util"), ("age", "age"), ("openssl", "openssl")];

/// `$XDG_CACHE_HOME/strongroom`, or `~/.cache/strongroom`.
pub(crate) fn cache() -> Outcome<PathBuf> {
    let set = |name: &str| std::env::var_os(name).filter(|value| !value.is_empty());
    let base = match (set("XDG_CACHE_HOME"), set("HOME")) {
        (Some(cache), _) => PathBuf::from(cache),
        (None, Some(home)) => Path::new(&home).join(".cache"),
        (None, None) => return Err(Failure("neither XDG_CACHE_HOME nor HOME is set".into())),
    };
    let folder = base.join("strongroom");
    fs::create_dir_all(&folder)?;
    Ok(folder)
}

/// The pinned cargo-deny; built from source the first time, which takes some minutes.
pub(crate) fn cargo_deny() -> Outcome<PathBuf> {
    let home = cache()?.join("tools").join(format!("cargo-deny-{CARGO_DENY_VERSION}"));
    let deny = home.join("bin/cargo-deny");
    if !deny.is_file() {
        println!("Installing cargo-deny {CARGO_DENY_VERSION} into {}", home.display());
        let version = format!("={CARGO_DENY_VERSION}");
        let mut install = cargo(&["install", "--locked", "cargo-deny", "--version", &version]);
        // It runs for seconds; optimising it takes minutes.
        install.arg("--debug").env("CARGO_PROFILE_DEV_DEBUG", "0");
        // It uses a temporary build folder, because it shares nothing with ours.
        run(install.arg("--root").arg(&home).env_remove("CARGO_TARGET_DIR"))?;
    }
    Ok(deny)
}

/// Kryoptic, the second software token that the tests know, as a PKCS#11 module; built from source the
/// first time, with OpenSSL, which takes some ten minutes.
pub(crate) fn kryoptic() -> Outcome<PathBuf> {
    let module = kryoptic_place()?;
    if module.is_file() {
        return Ok(module);
    }
    let home = module.parent().expect("it is in a folder").to_owned();
    println!("Building Kryoptic {KRYOPTIC_VERSION} into {}", home.display());
    fs::create_dir_all(&home)?;
    let venv = home.join("venv");
    let python = make_venv(&venv, &[LIBCLANG])?;
    let libclang = "import clang, os; print(os.path.join(list(clang.__path__)[0], 'native'))";
    let libclang = read(&mut program(python, &["-c", libclang]))?;
    // The package libclang has no compiler headers.
    let headers = read(&mut program("cc", &["-print-file-name=include"]))?;
    let manifest = root().join("xtask/kryoptic/Cargo.toml");
    let target = home.join("target");
    let mut build = cargo(&["build", "--release", "--locked", "--manifest-path"]);
    build.arg(manifest).env("CARGO_TARGET_DIR", &target).env("LIBCLANG_PATH", libclang);
    run(build.env("BINDGEN_EXTRA_CLANG_ARGS", format!("-I{headers}")))?;
    fs::copy(target.join("release/libstrongroom_kryoptic.so"), &module)?;
    fs::remove_dir_all(target)?;
    fs::remove_dir_all(venv)?;
    Ok(module)
}

/// The module, if it was built.
pub(crate) fn kryoptic_if_built() -> Outcome<Option<PathBuf>> {
    Ok(Some(kryoptic_place()?).filter(|module| module.is_file()))
}

fn kryoptic_place() -> Outcome<PathBuf> {
    let home = cache()?.join("tools").join(format!("kryoptic-{KRYOPTIC_VERSION}"));
    Ok(home.join("libstrongroom_kryoptic.so"))
}

/// The Python of a virtual environment with what the checks and the tests need.
pub(crate) fn python() -> Outcome<PathBuf> {
    venv_of("venv", &["helm/requirements.txt", "chaos-tests/tours/python/requirements.txt"])
}

/// Other people's verifiers, witness and parsers for the audit log, as the variables that name them to tests.
pub(crate) fn audit_readers() -> Outcome<[(&'static str, PathBuf); 2]> {
    let python = venv_with(
        "venv-tlog",
        &["chaos-tests/tlog/requirements.txt"],
        &["--ignore-requires-python"],
    )?;
    let target = cache()?.join("tools/check-tiles");
    let build = ["build", "--locked", "--manifest-path", "chaos-tests/tlog/tiles/Cargo.toml"];
    run(cargo(&build).env("CARGO_TARGET_DIR", &target))?;
    Ok([
        ("STRONGROOM_TLOG_PYTHON", python),
        ("STRONGROOM_TLOG_TILES", target.join("debug/check-tiles")),
    ])
}

/// The Python for the client's own checks and tests, and for the cross-check, which uses the client.
pub(crate) fn client_python() -> Outcome<PathBuf> {
    venv_of(
        "venv-client",
        &["clients/python/requirements.txt", "chaos-tests/crosscheck/requirements.txt"],
    )
}

/// The Python of a virtual environment in the cache that holds exactly what these files name.
pub(crate) fn venv_of(name: &str, requirements: &[&str]) -> Outcome<PathBuf> {
    venv_with(name, requirements, &[])
}

fn venv_with(name: &str, requirements: &[&str], options: &[&str]) -> Outcome<PathBuf> {
    let home = cache()?.join(name);
    let wanted: Vec<String> = requirements
        .iter()
        .map(|file| fs::read_to_string(root().join(file)))
        .collect::<Result<_, _>>()?;
    let wanted = wanted.concat();
    let installed = home.join("requirements.txt");
    if fs::read_to_string(&installed).ok().as_deref() != Some(&wanted) {
        println!("Installing the packages of {} into {}", requirements.join(", "), home.display());
        make_venv(
            &home,
            &requirements
                .iter()
                .flat_map(|file| ["-r", file])
                .chain(options.iter().copied())
                .collect::<Vec<_>>(),
        )?;
        fs::write(&installed, wanted)?;
    }
    Ok(home.join("bin/python"))
}

/// A virtual environment with these packages; gives its Python.
fn make_venv(home: &Path, packages: &[&str]) -> Outcome<PathBuf> {
    let mut make = program("python3", &["-m", "venv", "--clear"]);
    run(make.arg(home)).map_err(|Failure(why)| {
        Failure(format!("{why}\nPython 3 with venv is needed (Debian: python3-venv)"))
    })?;
    let python = home.join("bin/python");
    let pip = ["-m", "pip", "install", "--quiet", "--disable-pip-version-check"];
    run(program(&python, &pip).args(packages))?;
    Ok(python)
}

/// Other people's identity providers, as the variable that names them to tests. `None` without Node.js.
pub(crate) fn identity_providers() -> Outcome<Option<(&'static str, PathBuf)>> {
    if !on_path("node") || !on_path("npm") {
        println!("Node.js with npm is not on the path: the logins at real issuers are skipped");
        return Ok(None);
    }
    Ok(Some(("STRONGROOM_IDP_MODULES", node_modules("idp", "chaos-tests/idp")?)))
}

/// A `node_modules` in the cache that holds exactly what the lock file in `scripts` names.
pub(crate) fn node_modules(name: &str, scripts: &str) -> Outcome<PathBuf> {
    let (home, source) = (cache()?.join("tools").join(name), root().join(scripts));
    let wanted = fs::read_to_string(source.join("package-lock.json"))?;
    // Written last, so that an interrupted installation is made again.
    let installed = home.join("installed");
    if fs::read_to_string(&installed).ok().as_deref() != Some(&wanted) {
        println!("Installing the packages of {scripts} into {}", home.display());
        fs::create_dir_all(&home)?;
        for file in ["package.json", "package-lock.json"] {
            fs::copy(source.join(file), home.join(file))?;
        }
        run(program("npm", &["ci", "--no-audit", "--no-fund"]).current_dir(&home))?;
        fs::write(&installed, wanted)?;
    }
    Ok(home.join("node_modules"))
}

/// etcd, which a proof compares with.
pub(crate) fn etcd() -> Outcome<PathBuf> {
    unpacked("etcd-server", "etcd")
}

/// Prometheus' own tool, which checks the alerts and the dashboard.
pub(crate) fn promtool() -> Outcome<PathBuf> {
    unpacked("prometheus", "promtool")
}

/// A program as the system's packages have it. Where it is not installed its package is only unpacked, so
/// that no service is started on this machine.
fn unpacked(package: &str, name: &str) -> Outcome<PathBuf> {
    if on_path(name) {
        return Ok(name.into());
    }
    let home = cache()?.join(name);
    let found = home.join("unpacked/usr/bin").join(name);
    if !found.is_file() {
        println!("Unpacking {package} into {}", home.display());
        let by_hand = |Failure(why): Failure| {
            Failure(format!("{why}\nInstall {name} (Debian and Ubuntu: {package}) and try again"))
        };
        if home.exists() {
            fs::remove_dir_all(&home)?;
        }
        fs::create_dir_all(&home)?;
        let mut download = program("apt-get", &["download", "-q", package]);
        run(download.current_dir(&home)).map_err(by_hand)?;
        let package = fs::read_dir(&home)?.next().transpose()?;
        let package = package.ok_or_else(|| Failure("apt-get downloaded nothing".into()))?.path();
        let mut unpack = program("dpkg-deb", &["--extract"]);
        run(unpack.arg(package).arg(home.join("unpacked"))).map_err(by_hand)?;
    }
    Ok(found)
}

/// Installs the missing ones of [`PACKAGES`].
pub(crate) fn system_packages() -> Outcome {
    let missing = PACKAGES.iter().filter(|(_, program)| !on_path(program));
    let missing: Vec<_> = missing.map(|(package, _)| *package).collect();
    if missing.is_empty() {
        return Ok(());
    }
    let names = missing.join(" ");
    let by_hand = format!(
        "The tests need packages that are not installed. \
         Install them (Debian and Ubuntu: `apt-get install {names}`) and try again"
    );
    if !on_path("apt-get") {
        return Err(Failure(by_hand));
    }
    let is_root = fs::read_to_string("/proc/self/status").is_ok_and(|status| {
        status.lines().any(|line| line.split_whitespace().take(3).eq(["Uid:", "0", "0"]))
    });
    let apt = |arguments: &[&str]| {
        let mut command = if is_root {
            program("apt-get", arguments)
        } else {
            let mut sudo = program("sudo", &["-n", "apt-get"]);
            sudo.args(arguments);
            sudo
        };
        run(command.env("DEBIAN_FRONTEND", "noninteractive"))
    };
    if !is_root && !on_path("sudo") {
        return Err(Failure(by_hand));
    }
    println!("Installing {names} with apt-get");
    let install = [&["install", "-q", "-y", "--no-install-recommends"], &missing[..]].concat();
    apt(&["update", "-q"])
        .and_then(|()| apt(&install))
        .map_err(|Failure(why)| Failure(format!("{why}\n{by_hand}")))
}
