//! `cargo xtask measure`: runs a test or benchmark at full size on a release build.
//!
//! Each entry of `xtask/measurements.toml` has a cargo command, a Python script or a chaos scenario, or
//! lists other entries. A command reports a figure by printing `FIGURE name = value`; a run without
//! figures fails. The report goes to `target/measurements`, from where you can update
//! `docs/reference/results.md`.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use serde::Deserialize;
use toml::Spanned;

use crate::build::{
    Profile, build_bench, build_dev_server, build_pkcs11_library, build_release_server,
    target_directory,
};
use crate::chaos::{self, ChaosReport};
use crate::engine::Engine;
use crate::shell::{Failure, Outcome, cargo, program, read, root, run, run_and_inspect};
use crate::test::Counts;
use crate::{dist, openapi, released, tools};

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Measurement {
    /// A one-line description of the measurement, which is printed in its report.
    description: String,
    /// The cargo command, without `cargo`.
    #[serde(default)]
    cargo: Vec<String>,
    /// A script in `clients/python` to run instead of a command.
    python: Option<String>,
    /// A built-in chaos scenario to run instead of a command. The size `MINUTES` repeats its faults,
    /// and `SEEDS` runs it with each seed from 1 to that number.
    scenario: Option<String>,
    /// The names of other measurements to run, if this one is a group with no command of its own.
    /// Each writes its own report.
    #[serde(default)]
    parts: Vec<String>,
    /// Environment variables that set the size of the run.
    #[serde(default)]
    sizes: BTreeMap<String, String>,
    /// Extra programs to install or build first.
    #[serde(default)]
    needs: Vec<Need>,
}

impl Measurement {
    /// The Cargo profile of the server.
    fn server_profile(&self) -> &str {
        self.sizes.get("SERVER_PROFILE").map_or("release", String::as_str)
    }

    /// The benchmarks and the chaos tool are optimized if the server is.
    fn tool_profile(&self) -> Profile {
        if self.server_profile() == "dev" { Profile::Dev } else { Profile::Release }
    }
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Need {
    /// The etcd server, passed as `ETCD_BIN`.
    Etcd,
    /// The programs of a Kubernetes cluster, passed as `KUBERNETES_PATH`.
    Kubernetes,
    /// The Kryoptic software HSM, passed as `KRYOPTIC_MODULE`.
    Kryoptic,
    /// The measurement needs the `strongroom` binaries of the last two releases.
    Released,
    /// The measurement needs a private Docker daemon.
    Engine,
    /// OpenAPI client generators and schemathesis.
    Openapi,
    /// The measurement needs the third-party tools that verify, cosign and parse the audit log.
    AuditReaders,
    /// Third-party identity providers, which need Node.js.
    IdentityProviders,
    /// The Vault server, passed as `VAULT_BIN`.
    Vault,
    /// PyKMIP, for its server.
    Pykmip,
    /// The PKCS#11 library, passed as `STRONGROOM_PKCS11_MODULE`.
    Pkcs11,
    /// The S3 server SeaweedFS, passed as `WEED_BIN`.
    Seaweedfs,
    /// `pkcs11-tool`, which generates keys in a signing token.
    Opensc,
    /// Valgrind, for callgrind.
    Valgrind,
}

pub(crate) fn list() -> Outcome {
    for (name, Measurement { description, sizes, parts, .. }) in measurements()? {
        println!("{name}: {description}");
        if !parts.is_empty() {
            println!("    {}", parts.join(", "));
        }
        for (size, value) in sizes {
            println!("    {size}={value}");
        }
    }
    Ok(())
}

pub(crate) fn measure(name: &str, overrides: &[String]) -> Outcome {
    let mut measurements = measurements()?;
    let found = measurements.iter_mut().find(|(known, _)| known == name);
    let (_, measurement) = found.ok_or_else(|| {
        Failure(format!("no measurement {name}; `cargo xtask measure --list` shows them all"))
    })?;
    for size in overrides {
        let (size, value) = size
            .split_once('=')
            .ok_or_else(|| Failure(format!("expected NAME=VALUE, got {size}")))?;
        if measurement.sizes.insert(size.to_owned(), value.to_owned()).is_none() {
            return Err(Failure(format!("{name} has no size {size}")));
        }
    }
    // Record the Git commit for the report now, because the checkout may change during a long
    // measurement.
    let commit = commit()?;
    let folder = target_directory()?.join("measurements");
    fs::create_dir_all(&folder)?;
    let RunResult { figures, took, outcome } = if let Some(scenario) = &measurement.scenario {
        run_scenario(scenario, measurement, &folder.join(name))?
    } else if measurement.parts.is_empty() {
        run_command(name, measurement, &folder)?
    } else {
        run_parts(&measurement.parts)?
    };

    let command = format!("cargo xtask measure {name} {}", overrides.join(" "));
    let mut report = format!(
        "# {name}\n\n{}\n\n- command: `{}`\n- commit: {commit}\n- machine: {}\n- took: {took:.0?}\n\
         - result: {}\n\n| figure | value |\n|---|---|\n",
        measurement.description,
        command.trim_end(),
        machine()?,
        if outcome.is_ok() { "passed" } else { "failed, or missed a target" },
    );
    for (figure, value) in figures {
        let _ = writeln!(report, "| {figure} | {value} |");
    }
    let path = folder.join(format!("{name}.md"));
    fs::write(&path, &report)?;
    println!("{report}\nSaved as {}", path.display());
    outcome
}

/// The figures that a run reported, and how long it took.
struct RunResult {
    figures: Vec<(String, String)>,
    took: Duration,
    /// A benchmark that misses a target fails, but its figures still belong in a report.
    outcome: Outcome,
}

/// Runs each of the named measurements, even if an earlier one fails.
fn run_parts(parts: &[String]) -> Outcome<RunResult> {
    let start = Instant::now();
    let mut figures = Vec::new();
    let mut failures = Vec::new();
    for part in parts {
        match measure(part, &[]) {
            Ok(()) => figures.push((format!("[{part}]({part}.md)"), "passed".to_owned())),
            Err(Failure(why)) => failures.push(format!("{part}: {why}")),
        }
    }
    if failures.is_empty() {
        Ok(RunResult { figures, took: start.elapsed(), outcome: Ok(()) })
    } else {
        Err(Failure(failures.join("\n")))
    }
}

/// Runs a chaos scenario, which must pass, and keeps its output in the folder `out`.
fn run_scenario(scenario: &str, measurement: &Measurement, out: &Path) -> Outcome<RunResult> {
    let seeds = match measurement.sizes.get("SEEDS").map(|count| count.parse::<u32>()) {
        None => vec![None],
        Some(Ok(count @ 1..)) => (1..=count).map(Some).collect(),
        Some(_) => return Err(Failure("SEEDS must be a positive number".into())),
    };
    let mut figures = Vec::new();
    let mut took = Duration::ZERO;
    for seed in seeds {
        let mut tool = chaos::built_in_run(scenario, measurement.tool_profile())?;
        tool.arg("--out").arg(out).args(seed.map(|seed| format!("--seed={seed}")));
        tool.args(measurement.sizes.get("MINUTES").map(|minutes| format!("--minutes={minutes}")));
        let start = Instant::now();
        run(&mut tool)?;
        took += start.elapsed();
        let prefix = seed.map_or_default(|seed| format!("seed {seed}: "));
        for (name, value) in ChaosReport::load(out)?.figures() {
            figures.push((format!("{prefix}{name}"), value));
        }
    }
    Ok(RunResult { figures, took, outcome: Ok(()) })
}

/// Runs a cargo command, which may write pictures into the folder `out`.
fn run_command(name: &str, measurement: &Measurement, out: &Path) -> Outcome<RunResult> {
    tools::system_packages(&tools::TEST_PACKAGES)?;

    let mut figures = Vec::new();
    let mut counts = Counts::default();
    let mut command = match measurement.cargo.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["run", "--release", "-p", "benches", "--", bench] => {
            program(build_bench(measurement.tool_profile())?, &[bench])
        }
        [] if let Some(script) = &measurement.python => {
            let mut python = program(tools::client_python()?, &["-B", script]);
            python.current_dir(root().join("clients/python")).env("PYTHONPATH", "src");
            python
        }
        ref words => cargo(words),
    };
    command.envs(&measurement.sizes).env("BENCH_OUTPUT", out);
    if measurement.cargo.iter().any(|word| word.starts_with("e2e::")) {
        // Run one test at a time, because concurrent test clusters would distort each other's
        // measurements.
        command.env("RUST_TEST_THREADS", "1");
    }
    command.env("STRONGROOM_PYTHON", tools::python()?);
    command.env("STRONGROOM_CLIENT_PYTHON", tools::client_python()?);
    let mut engine = None;
    for need in &measurement.needs {
        match need {
            Need::Etcd => command.env("ETCD_BIN", tools::etcd()?),
            Need::Kubernetes => command.envs([crate::kubernetes::install()?]),
            Need::Kryoptic => command.env("KRYOPTIC_MODULE", tools::kryoptic()?),
            Need::Released => {
                command.envs([released::build(released::V0_4)?, released::build(released::V0_5)?])
            }
            Need::Engine => command.envs(engine.insert(Engine::start()?).environment()),
            Need::Openapi => command.envs(openapi::tools()?),
            Need::AuditReaders => command.envs(tools::audit_readers()?),
            Need::IdentityProviders => command.envs([tools::identity_providers()?]),
            Need::Pykmip => command.envs([tools::kmip_python()?]),
            Need::Pkcs11 => command.envs([build_pkcs11_library("release")?]),
            Need::Seaweedfs => command.envs([tools::seaweedfs()?]),
            Need::Opensc => {
                tools::system_packages(&[tools::OPENSC])?;
                continue;
            }
            Need::Valgrind => {
                tools::system_packages(&[("valgrind", "valgrind")])?;
                continue;
            }
            Need::Vault => command.env("VAULT_BIN", tools::vault()?),
        };
    }
    // Another xtask command builds the server itself.
    if measurement.cargo.first().is_none_or(|word| word != "xtask") {
        let profile = measurement.server_profile();
        // `dist` builds the `lto` profile with other features. Building it here too would overwrite
        // that binary, and repeat the slow link step.
        let server = match profile {
            "lto" => dist::dist().and_then(|_| dist::server())?,
            "dev" => build_dev_server()?,
            _ => build_release_server(profile)?,
        };
        command.env("STRONGROOM_BIN", server);
    }
    let start = Instant::now();
    let outcome = run_and_inspect(&mut command, |line| {
        counts.add(line);
        figures.extend(figure(line));
    });
    if figures.is_empty() {
        outcome?;
        return Err(Failure(format!("{name} reported no figure ({counts:?})")));
    }
    Ok(RunResult { figures, took: start.elapsed(), outcome })
}

/// Reads the measurements and their names from `xtask/measurements.toml`, in file order.
fn measurements() -> Outcome<Vec<(String, Measurement)>> {
    let text = fs::read_to_string(root().join("xtask/measurements.toml"))?;
    let measurements: BTreeMap<String, Spanned<Measurement>> = toml::from_str(&text)
        .map_err(|error| Failure(format!("xtask/measurements.toml: {error}")))?;
    let mut measurements: Vec<_> = measurements.into_iter().collect();
    measurements.sort_by_key(|(_, measurement)| measurement.span().start);
    Ok(measurements
        .into_iter()
        .map(|(name, measurement)| (name, measurement.into_inner()))
        .collect())
}

/// Parses `FIGURE name = value` anywhere in the line, because libtest may print before it.
fn figure(line: &str) -> Option<(String, String)> {
    let (_, figure) = line.split_once("FIGURE ")?;
    let (name, value) = figure.split_once(" = ")?;
    Some((name.trim().to_owned(), value.trim().to_owned()))
}

fn commit() -> Outcome<String> {
    let commit = read(&mut program("git", &["rev-parse", "--short=12", "HEAD"]))?;
    let status = ["status", "--porcelain"];
    let dirty = !read(&mut program("git", &status))?.is_empty();
    Ok(if dirty { commit + "+dirty" } else { commit })
}

fn machine() -> Outcome<String> {
    let kernel = read(&mut program("uname", &["-srm"]))?;
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let processor = fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let processor = processor
        .lines()
        .find_map(|line| line.strip_prefix("model name")?.split_once(": "))
        .map_or("unknown processor", |(_, model)| model);
    Ok(format!("{cores} cores, {processor}, {kernel}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_figure_is_found_behind_what_the_test_runner_wrote() {
        let expected = Some(("failover median".to_owned(), "612 ms".to_owned()));
        assert_eq!(figure("FIGURE failover median = 612 ms"), expected);
        assert_eq!(figure("test path ... FIGURE failover median = 612 ms"), expected);
        assert_eq!(figure("FIGURE without a value"), None);
    }

    #[test]
    fn every_part_is_a_measurement_with_a_command() {
        let measurements = measurements().expect("xtask/measurements.toml is part of the checkout");
        for part in measurements.iter().flat_map(|(_, measurement)| &measurement.parts) {
            let is_it = |(name, measurement): &(String, Measurement)| {
                name == part && measurement.parts.is_empty()
            };
            assert!(measurements.iter().any(is_it), "{part}");
        }
    }

    /// Checks that the end-to-end tests named in `xtask/measurements.toml` exist. `cargo test`
    /// succeeds when its filter matches nothing, so it would not report an outdated name.
    #[test]
    fn every_named_e2e_test_exists() {
        for (name, measurement) in
            measurements().expect("xtask/measurements.toml is part of the checkout")
        {
            // A measurement's command must use `--release`, unless it is a test or an xtask
            // command. A test that measures no timings can be a debug build, because the server
            // that it starts is always a release build.
            let has_command = measurement
                .cargo
                .iter()
                .any(|word| ["--release", "test", "xtask"].contains(&&**word));
            let has_scenario = measurement.scenario.as_deref().and_then(chaos::read_scenario);
            let is_script = |script: &String| root().join("clients/python").join(script).is_file();
            let has_script = measurement.python.as_ref().is_some_and(is_script);
            let kinds =
                [has_command, has_script, has_scenario.is_some(), !measurement.parts.is_empty()];
            assert_eq!(kinds.iter().filter(|is_kind| **is_kind).count(), 1, "{name}");
            for path in measurement.cargo.iter().filter_map(|word| word.strip_prefix("e2e::")) {
                let (module, test) = path.rsplit_once("::").expect("e2e::module::test");
                let module = module.replace("::", "/");
                let file = root().join(format!("chaos-tests/tests/e2e/{module}.rs"));
                let text = fs::read_to_string(file).expect("the module is a file");
                assert!(text.contains(&format!("fn {test}()")), "{name}: no test {path}");
            }
        }
    }
}
