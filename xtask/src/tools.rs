//! Finds or installs programs that are not part of the Rust toolchain.
//!
//! Most are pinned to a version and kept in a cache folder. A few are installed as system packages.

use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use crate::shell::{Failure, Outcome, cargo, is_root, on_path, program, read, root, run};

const CARGO_DENY_VERSION: &str = "0.19.0";
const CARGO_NEXTEST_VERSION: &str = "0.9.132";
const COSIGN_VERSION: &str = "3";
pub(crate) const HELM_PACKAGE: &str = "kubernetes-helm=4.2.0";
const JAEGER_VERSION: &str = "1.75.0";
const MDBOOK_VERSION: &str = "0.5.2";
const OPENTOFU_VERSION: &str = "1.11";
/// The project's Python interpreter.
const PYTHON: &str = "python3";
const VAULT_VERSION: &str = "1.21";
/// Must match the version in `xtask/kryoptic/Cargo.toml`.
const KRYOPTIC_VERSION: &str = "1.5.4";
/// The pip package that provides libclang. Building the Kryoptic software HSM needs it to generate
/// OpenSSL bindings with bindgen.
const LIBCLANG: &str = "libclang==18.1.1";

/// A Debian package, and a program that shows whether it is installed.
type SystemPackage = (&'static str, &'static str);

pub(crate) const AGE: SystemPackage = ("age", "age");
pub(crate) const CURL: SystemPackage = ("curl", "curl");
pub(crate) const JQ: SystemPackage = ("jq", "jq");
pub(crate) const OPENSC: SystemPackage = ("opensc", "pkcs11-tool");
pub(crate) const OPENSSL: SystemPackage = ("openssl", "openssl");
pub(crate) const SOFTHSM: SystemPackage = ("softhsm2", "softhsm2-util");
pub(crate) const SSH_KEYGEN: SystemPackage = ("openssh-client", "ssh-keygen");

/// The system packages that measurements and the tests of `--full` may use.
pub(crate) const TEST_PACKAGES: [SystemPackage; 6] =
    [AGE, CURL, OPENSSL, SOFTHSM, SSH_KEYGEN, ("iproute2", "ip")];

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

pub(crate) fn cargo_deny() -> Outcome<PathBuf> {
    cargo_tool("cargo-deny", CARGO_DENY_VERSION, &[])
}

pub(crate) fn cargo_nextest() -> Outcome<PathBuf> {
    // The default features add only self-updates, with an HTTP client and TLS, and tracing probes.
    cargo_tool("cargo-nextest", CARGO_NEXTEST_VERSION, &["--no-default-features"])
}

pub(crate) fn mdbook() -> Outcome<PathBuf> {
    // The other default features add a web server and a file watcher.
    cargo_tool("mdbook", MDBOOK_VERSION, &["--no-default-features", "--features=search"])
}

/// Returns cargo-auditable and auditable2cdx, in the versions that the Dockerfile uses.
pub(crate) fn sbom_tools() -> Outcome<[PathBuf; 2]> {
    Ok([cargo_tool("cargo-auditable", "0.7.7", &[])?, cargo_tool("auditable2cdx", "0.1.0", &[])?])
}

/// Installs a cargo tool at this version and returns its path. Uses conda-forge's binary if there is
/// one, and otherwise compiles the tool with these `options` of `cargo install`, which takes some
/// minutes.
fn cargo_tool(name: &str, version: &str, options: &[&str]) -> Outcome<PathBuf> {
    let home = cache()?.join("tools").join(format!("{name}-{version}"));
    let tool = home.join("bin").join(name);
    if tool.is_file() {
        return Ok(tool);
    }
    println!("Installing {name} {version} into {}", home.display());
    match conda_environment(&home, &[&format!("{name}={version}")]) {
        Ok(()) => return Ok(tool),
        Err(why) => println!("{why}; compiling {name} instead"),
    }
    let mut install = cargo(&["install", "--locked", name, "--version", &format!("={version}")]);
    // An optimized build of the tool would take longer than it ever saves.
    install.args(options).arg("--debug").env("CARGO_PROFILE_DEV_DEBUG", "0");
    // Build in a temporary folder: the tool shares no dependencies with our target directory.
    run(install.arg("--root").arg(&home).env_remove("CARGO_TARGET_DIR"))?;
    Ok(tool)
}

/// Installs these packages of conda-forge into `home`, with `micromamba` or else with Python.
pub(crate) fn conda_environment(home: &Path, packages: &[&str]) -> Outcome {
    // The checks run in two threads, which must not both create the virtual environment.
    static INSTALLING: Mutex<()> = Mutex::new(());
    let _guard = INSTALLING.lock();
    if !on_path("micromamba") {
        let python = venv_of("venv-conda", &["xtask/conda/requirements.txt"])?;
        let mut install = program(python, &["xtask/conda/install.py"]);
        return run(install.arg(home).args(packages).env("XDG_CACHE_HOME", cache()?));
    }
    let create = ["create", "--yes", "--quiet", "--override-channels", "-c", "conda-forge"];
    run(program("micromamba", &create).arg("--prefix").arg(home).args(packages))
}

/// Returns the PKCS#11 module of Kryoptic, a software HSM. The first call builds it and OpenSSL
/// from source, which takes about ten minutes.
pub(crate) fn kryoptic() -> Outcome<PathBuf> {
    let home = cache()?.join("tools").join(format!("kryoptic-{KRYOPTIC_VERSION}"));
    let module = home.join("libstrongroom_kryoptic.so");
    if module.is_file() {
        return Ok(module);
    }
    println!("Building Kryoptic {KRYOPTIC_VERSION} into {}", home.display());
    fs::create_dir_all(&home)?;
    let venv = home.join("venv");
    let python = make_venv(Path::new(PYTHON), &venv, &[LIBCLANG])?;
    let libclang = "import clang, os; print(os.path.join(list(clang.__path__)[0], 'native'))";
    let libclang = read(&mut program(python, &["-c", libclang]))?;
    // Locate the system C compiler's built-in headers for bindgen, because pip's libclang package
    // does not include them.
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

/// Returns the Python interpreter of a virtual environment with the packages for the Helm chart
/// checks and the Python test scripts.
pub(crate) fn python() -> Outcome<PathBuf> {
    venv_of("venv", &["helm/requirements.txt", "chaos-tests/tours/python/requirements.txt"])
}

/// Installs all third-party readers of the audit log. Returns the environment variables that point
/// the tests to them.
pub(crate) fn audit_readers() -> Outcome<[(&'static str, PathBuf); 2]> {
    Ok([audit_python()?, tiles_reader()?])
}

/// Installs a verifier, a witness and parsers for the audit log. Returns the environment variable
/// that names their interpreter.
pub(crate) fn audit_python() -> Outcome<(&'static str, PathBuf)> {
    let python = venv_of("venv-tlog", &["chaos-tests/tlog/requirements.txt"])?;
    Ok(("STRONGROOM_TLOG_PYTHON", python))
}

/// Builds the verifier of audit exports that uses the `tlog_tiles` crate. Returns the environment
/// variable that names it.
pub(crate) fn tiles_reader() -> Outcome<(&'static str, PathBuf)> {
    let target = cache()?.join("tools/check-tiles");
    let build = ["build", "--locked", "--manifest-path", "chaos-tests/tlog/tiles/Cargo.toml"];
    run(cargo(&build).env("CARGO_TARGET_DIR", &target))?;
    Ok(("STRONGROOM_TLOG_TILES", target.join("debug/check-tiles")))
}

/// Returns the Python interpreter of a virtual environment for linting and testing the Python
/// client, and for the scripts in `chaos-tests/crosscheck`, which use that client.
pub(crate) fn client_python() -> Outcome<PathBuf> {
    venv_of(
        "venv-client",
        &["clients/python/requirements.txt", "chaos-tests/crosscheck/requirements.txt"],
    )
}

/// Installs PyKMIP and pymongocrypt. Returns the environment variable that names their interpreter.
pub(crate) fn kmip_python() -> Outcome<(&'static str, PathBuf)> {
    Ok(("STRONGROOM_KMIP_PYTHON", venv_of("venv-kmip", &["chaos-tests/kmip/requirements.txt"])?))
}

/// Installs Tink with Python 3.14, because it has no build for 3.15. Returns the environment
/// variable that names its interpreter.
pub(crate) fn tink_python() -> Outcome<(&'static str, PathBuf)> {
    let base = conda_packages("python-3.14", &["python=3.14"])?.join("python");
    let python = venv_from(&base, "venv-tink", &["chaos-tests/databases/requirements-tink.txt"])?;
    Ok(("STRONGROOM_TINK_PYTHON", python))
}

/// Installs pyarrow and the Python client's dependencies. Returns the environment variable that
/// names their interpreter.
pub(crate) fn parquet_python() -> Outcome<(&'static str, PathBuf)> {
    let requirements =
        ["clients/python/requirements.txt", "chaos-tests/databases/requirements-parquet.txt"];
    Ok(("STRONGROOM_PARQUET_PYTHON", venv_of("venv-parquet", &requirements)?))
}

/// Returns the Python interpreter of a cached virtual environment with exactly these requirements
/// files installed.
pub(crate) fn venv_of(name: &str, requirements: &[&str]) -> Outcome<PathBuf> {
    venv_from(Path::new(PYTHON), name, requirements)
}

/// Like [`venv_of`], with the interpreter `base`.
fn venv_from(base: &Path, name: &str, requirements: &[&str]) -> Outcome<PathBuf> {
    let home = cache()?.join(name);
    let wanted: Vec<String> = requirements
        .iter()
        .map(|file| fs::read_to_string(root().join(file)))
        .collect::<Result<_, _>>()?;
    let wanted = wanted.concat();
    let installed = home.join("requirements.txt");
    if fs::read_to_string(&installed).ok().as_deref() != Some(&wanted) {
        println!("Installing the packages of {} into {}", requirements.join(", "), home.display());
        let arguments: Vec<_> = requirements.iter().flat_map(|file| ["-r", file]).collect();
        make_venv(base, &home, &arguments)?;
        fs::write(&installed, wanted)?;
    }
    Ok(home.join("bin/python"))
}

/// Creates a virtual environment with these packages and returns its Python interpreter.
fn make_venv(base: &Path, home: &Path, packages: &[&str]) -> Outcome<PathBuf> {
    let mut make = program(base, &["-m", "venv", "--clear"]);
    run(make.arg(home))
        .map_err(|Failure(why)| Failure(format!("{why}\nPython 3.15 with venv is needed")))?;
    let python = home.join("bin/python");
    let pip = ["-m", "pip", "install", "--quiet", "--disable-pip-version-check"];
    run(program(&python, &pip).args(packages))?;
    Ok(python)
}

/// Installs third-party identity providers. Returns the environment variable that points the tests
/// to them.
pub(crate) fn identity_providers() -> Outcome<(&'static str, PathBuf)> {
    if !on_path("node") || !on_path("npm") {
        return Err(Failure("it needs Node.js 26 and npm".into()));
    }
    Ok(("STRONGROOM_IDP_MODULES", node_modules("idp", "chaos-tests/idp")?))
}

/// Installs the tools that test and check the console. Returns the environment variable that points
/// to them.
pub(crate) fn console_modules() -> Outcome<(&'static str, PathBuf)> {
    Ok(("STRONGROOM_CONSOLE_MODULES", node_modules("console", "chaos-tests/console")?))
}

/// Installs the npm packages from the `package-lock.json` in the folder `scripts` into the cache,
/// and returns the path of the resulting `node_modules`.
pub(crate) fn node_modules(name: &str, scripts: &str) -> Outcome<PathBuf> {
    let home = cache()?.join("tools").join(name);
    let source = root().join(scripts);
    let wanted = fs::read_to_string(source.join("package-lock.json"))?;
    // This marker file is written last, so that an interrupted installation is repeated.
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

/// Returns the path of etcd, which a benchmark uses as its baseline.
pub(crate) fn etcd() -> Outcome<PathBuf> {
    unpacked("etcd-server", "etcd")
}

/// Returns the path of Jaeger. The first call builds it with Go, which takes some minutes, because
/// the version in conda-forge is too old to accept OTLP.
pub(crate) fn jaeger() -> Outcome<PathBuf> {
    const PACKAGE: &str = "github.com/jaegertracing/jaeger/cmd/all-in-one";
    let home = cache()?.join("tools").join(format!("jaeger-{JAEGER_VERSION}"));
    let jaeger = home.join("jaeger");
    if jaeger.is_file() {
        return Ok(jaeger);
    }
    if !on_path("go") {
        return Err(Failure("Jaeger needs Go 1.27 or later on the path".into()));
    }
    println!("Building Jaeger {JAEGER_VERSION} into {}", home.display());
    fs::create_dir_all(&home)?;
    fs::write(home.join("go.mod"), "module jaeger\n")?;
    let go = |arguments: &[&str]| {
        let variables = [("GOTOOLCHAIN", "local"), ("CGO_ENABLED", "0")];
        run(program("go", arguments).current_dir(&home).envs(variables))
    };
    go(&["get", "-tool", &format!("{PACKAGE}@v{JAEGER_VERSION}")])?;
    go(&["build", "-gcflags=all=-N -l -dwarf=false", "-o", "jaeger", PACKAGE])?;
    Ok(jaeger)
}

/// Returns the path of the `vault` program.
pub(crate) fn vault() -> Outcome<PathBuf> {
    conda_program(&("vault", VAULT_VERSION, "vault"))
}

/// Installs boto3, hvac and the packages of their tests. Returns the environment variable that
/// names their interpreter.
pub(crate) fn protocol_python() -> Outcome<(&'static str, PathBuf)> {
    let requirements = ["chaos-tests/aws/requirements.txt", "chaos-tests/vault/requirements.txt"];
    Ok(("STRONGROOM_PROTOCOL_PYTHON", venv_of("venv-protocols", &requirements)?))
}

/// A package of conda-forge, its version and its program.
type CondaProgram = (&'static str, &'static str, &'static str);

const AWS_CLI: CondaProgram = ("awscli", "2.36", "aws");
pub(crate) const AWS_CLIENTS: [CondaProgram; 2] = [AWS_CLI, ("go-sops", "3.13", "sops")];

/// Installs the AWS CLI. Returns the environment variable that names its program.
pub(crate) fn aws_cli() -> Outcome<(&'static str, PathBuf)> {
    Ok(("AWS_CLI_BIN", conda_program(&AWS_CLI)?))
}

/// Installs Vault, cosign, OpenTofu and `others`, and returns a `PATH` that starts with them.
pub(crate) fn kms_clients(others: &[CondaProgram]) -> Outcome<OsString> {
    let own = [("cosign", COSIGN_VERSION, "cosign"), ("opentofu", OPENTOFU_VERSION, "tofu")];
    let programs = own.iter().chain(others).map(conda_program);
    path_with(&[vault()].into_iter().chain(programs).collect::<Outcome<Vec<_>>>()?)
}

/// Installs cosign, crane and Helm, and returns a `PATH` that starts with them.
pub(crate) fn publishing_programs() -> Outcome<OsString> {
    system_packages(&[JQ, OPENSSL])?;
    let packages = [&format!("cosign={COSIGN_VERSION}"), "crane=0.21", HELM_PACKAGE];
    path_with(&[conda_packages("publishing", &packages)?.join("cosign")])
}

/// A provider of Terraform and its version.
type TerraformProvider = (&'static str, &'static str);

pub(crate) const AWS_PROVIDER: TerraformProvider = ("aws", "6.46");
pub(crate) const VAULT_PROVIDER: TerraformProvider = ("vault", "5.9");

/// Installs OpenTofu and a provider. Returns the environment variables that name them.
pub(crate) fn terraform((name, version): TerraformProvider) -> Outcome<[(String, PathBuf); 2]> {
    let package = format!("terraform-provider-{name}");
    let home = cache()?.join("tools").join(format!("{package}-{version}"));
    let plugins = home.join("plugins");
    if !plugins.is_dir() {
        println!("Installing {package} {version} into {}", home.display());
        conda_environment(&home, &[&format!("{package}={version}")])?;
    }
    Ok([
        ("TOFU_BIN".into(), conda_program(&("opentofu", OPENTOFU_VERSION, "tofu"))?),
        (format!("STRONGROOM_{}_PLUGINS", name.to_uppercase()), plugins),
    ])
}

/// Installs rclone, in the version of the Helm chart's image, and the S3 server `weed`. Returns
/// a `PATH` that starts with them.
pub(crate) fn s3_programs() -> Outcome<OsString> {
    let rclone = conda_program(&("rclone", "1.73", "rclone"))?;
    path_with(&[rclone, seaweedfs()?.1])
}

/// Installs a version of age that has hybrid keys, which Debian's lacks. Returns the environment
/// variable that names its program.
pub(crate) fn hybrid_age() -> Outcome<(&'static str, PathBuf)> {
    Ok(("AGE_BIN", conda_packages("age", &["age=1.3"])?.join("age")))
}

/// Installs the S3 server SeaweedFS. Returns the environment variable that names its program.
pub(crate) fn seaweedfs() -> Outcome<(&'static str, PathBuf)> {
    Ok(("WEED_BIN", conda_packages("seaweedfs", &["seaweedfs=4.18"])?.join("weed")))
}

/// Installs restic. Returns the environment variable that names its program.
pub(crate) fn restic() -> Outcome<(&'static str, PathBuf)> {
    Ok(("RESTIC_BIN", conda_packages("restic", &["restic=0.18"])?.join("restic")))
}

/// Installs conda-forge packages into the environment `name`, and returns its folder of programs.
pub(crate) fn conda_packages(name: &str, packages: &[&str]) -> Outcome<PathBuf> {
    let home = cache()?.join("tools").join(name);
    // This marker file is written last, so that an interrupted installation is repeated.
    let installed = home.join("installed");
    let wanted = packages.join(" ");
    if fs::read_to_string(&installed).ok().as_ref() != Some(&wanted) {
        println!("Installing {wanted} into {}", home.display());
        conda_environment(&home, packages)?;
        fs::write(installed, wanted)?;
    }
    Ok(home.join("bin"))
}

/// Installs a program from conda-forge and returns its path. A program on the path may have any
/// version, so it is used only if `micromamba` is missing.
fn conda_program((package, version, name): &CondaProgram) -> Outcome<PathBuf> {
    let home = cache()?.join("tools").join(format!("{package}-{version}"));
    let program = home.join("bin").join(name);
    if program.is_file() {
        Ok(program)
    } else if on_path("micromamba") {
        println!("Installing {package} {version} into {}", home.display());
        conda_environment(&home, &[&format!("{package}={version}")]).map(|()| program)
    } else if on_path(name) {
        Ok(name.into())
    } else {
        Err(Failure(format!("this needs `{name}` on the path, or `micromamba` to install it")))
    }
}

/// Returns a `PATH` that starts with the folders of these programs.
pub(crate) fn path_with(programs: &[PathBuf]) -> Outcome<OsString> {
    let inherited = std::env::var_os("PATH").unwrap_or_default();
    let folders = programs.iter().filter_map(|it| it.parent()).filter(|it| it.is_absolute());
    std::env::join_paths(folders.map(Path::to_owned).chain(std::env::split_paths(&inherited)))
        .map_err(|error| Failure(error.to_string()))
}

/// Returns the path of Prometheus' `promtool`, which is used to check the alert rules and the
/// dashboard's queries.
pub(crate) fn promtool() -> Outcome<PathBuf> {
    unpacked("prometheus", "promtool")
}

/// Finds a program on the path, or unpacks its Debian package. Installing the package would start a
/// service.
fn unpacked(package: &str, name: &str) -> Outcome<PathBuf> {
    if on_path(name) {
        return Ok(name.into());
    }
    unpack(package, &format!("usr/bin/{name}"))
}

/// Unpacks a Debian package into the cache and returns the path of `file` in it.
pub(crate) fn unpack(package: &str, file: &str) -> Outcome<PathBuf> {
    let name = file.rsplit('/').next().unwrap_or(file);
    let home = cache()?.join(name);
    let found = home.join("unpacked").join(file);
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

/// Installs the Debian packages that are missing. Each package is paired with a file that shows
/// whether it is installed: either a program to look for on the path and in `/usr/sbin`, or an
/// absolute path.
pub(crate) fn system_packages(packages: &[(&str, &str)]) -> Outcome {
    let is_installed = |file: &str| on_path(file) || Path::new("/usr/sbin").join(file).exists();
    let missing = packages.iter().filter(|(_, file)| !is_installed(file));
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
    let is_root = is_root();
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
