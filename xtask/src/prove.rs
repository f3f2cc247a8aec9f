//! `prove`: a test at its full size, on a release build, with its figures in docs/proofs.md.
//!
//! A proof is an entry of `xtask/proofs.toml`: a cargo command and the sizes it gets as environment
//! variables. It states a figure by printing a line `FIGURE name = value`. A failed run is not
//! recorded, and a proof without figures is a failed one. A proof may instead consist of others, its parts.

mod record;

use std::collections::BTreeMap;
use std::fs;
use std::time::{Duration, Instant};

use serde::Deserialize;
use toml::Spanned;

use self::record::Entry;
use crate::build::{build_bench, build_server, build_unaudited};
use crate::engine::Engine;
use crate::shell::{Failure, Outcome, cargo, program, read, root, run_seeing};
use crate::test::Counts;
use crate::{openapi, released, tools};

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Proof {
    /// What it proves, in one line.
    says: String,
    /// The cargo command, without `cargo`.
    #[serde(default)]
    cargo: Vec<String>,
    /// In place of a command: the proofs that it consists of. Each is recorded by itself too.
    #[serde(default)]
    parts: Vec<String>,
    /// The full size.
    #[serde(default)]
    sizes: BTreeMap<String, String>,
    /// What it needs that the tests do not.
    #[serde(default)]
    needs: Vec<Need>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Need {
    /// Named to the proof as `ETCD_BIN`.
    Etcd,
    /// Named to the proof as `KRYOPTIC_MODULE`.
    Kryoptic,
    /// The programs of all releases.
    Released,
    /// A Docker engine, as for the tests.
    Engine,
    /// What generates clients of the `OpenAPI` document, and what judges it.
    Openapi,
    /// Verifiers, a witness and receivers for the audit log.
    AuditReaders,
    /// Other people's identity providers, which need Node.js.
    IdentityProviders,
    /// The build without an audit log, named to the proof as `STRONGROOM_UNAUDITED`.
    Unaudited,
}

pub(crate) fn list() -> Outcome {
    for (name, Proof { says, sizes, parts, .. }) in proofs()? {
        println!("{name}: {says}");
        if !parts.is_empty() {
            println!("    {}", parts.join(", "));
        }
        for (size, value) in sizes {
            println!("    {size}={value}");
        }
    }
    Ok(())
}

pub(crate) fn prove(name: &str, overrides: &[String]) -> Outcome {
    let mut proofs = proofs()?;
    let found = proofs.iter_mut().find(|(known, _)| known == name);
    let (_, proof) = found.ok_or_else(|| {
        Failure(format!("no proof {name}; `cargo xtask prove --list` shows them all"))
    })?;
    for size in overrides {
        let (size, value) = size
            .split_once('=')
            .ok_or_else(|| Failure(format!("expected NAME=VALUE, got {size}")))?;
        if proof.sizes.insert(size.to_owned(), value.to_owned()).is_none() {
            return Err(Failure(format!("{name} has no size {size}")));
        }
    }
    // Read before the run, because the sources may change meanwhile.
    let commit = commit()?;
    let (figures, took) =
        if proof.parts.is_empty() { run_command(name, proof)? } else { run_parts(&proof.parts)? };

    let overrides: String = overrides.iter().fold(String::new(), |line, size| line + " " + size);
    let entry = Entry {
        name,
        says: &proof.says,
        command: format!("cargo xtask prove {name}{overrides}"),
        commit,
        date: read(&mut program("date", &["-u", "+%FT%H:%MZ"]))?,
        machine: machine()?,
        seconds: took.as_secs(),
        figures,
    }
    .text();
    let path = root().join(record::FILE);
    let names: Vec<_> = proofs.iter().map(|(name, _)| name.as_str()).collect();
    fs::write(&path, record::replace(&fs::read_to_string(&path)?, &entry, &names))?;
    println!("{entry}\nrecorded in {}", record::FILE);
    Ok(())
}

/// The figures that a run stated, and how long it took.
type Stated = (Vec<(String, String)>, Duration);

/// A part that fails does not stop the others: they are of interest all the same.
fn run_parts(parts: &[String]) -> Outcome<Stated> {
    let (start, mut figures, mut failures) = (Instant::now(), Vec::new(), Vec::new());
    for part in parts {
        match prove(part, &[]) {
            Ok(()) => figures.push((format!("[{part}](#{part})"), "holds".to_owned())),
            Err(Failure(why)) => failures.push(format!("{part}: {why}")),
        }
    }
    if failures.is_empty() {
        Ok((figures, start.elapsed()))
    } else {
        Err(Failure(failures.join("\n")))
    }
}

fn run_command(name: &str, proof: &Proof) -> Outcome<Stated> {
    tools::system_packages(&tools::TEST_PACKAGES)?;

    let mut figures = Vec::new();
    let mut counts = Counts::default();
    let mut command = match proof.cargo.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["run", "--release", "-p", "benches", "--bin", bench] => program(build_bench(bench)?, &[]),
        ref words => cargo(words),
    };
    command.envs(&proof.sizes);
    if proof.cargo.iter().any(|word| word.starts_with("e2e::")) {
        // Two clusters on one machine would distort each other's figures.
        command.env("RUST_TEST_THREADS", "1");
    }
    command.env("STRONGROOM_PYTHON", tools::python()?);
    command.env("STRONGROOM_CLIENT_PYTHON", tools::client_python()?);
    let mut engine = None;
    for need in &proof.needs {
        match need {
            Need::Etcd => command.env("ETCD_BIN", tools::etcd()?),
            Need::Kryoptic => command.env("KRYOPTIC_MODULE", tools::kryoptic()?),
            Need::Released => {
                command.envs([released::build(released::V0_1)?, released::build(released::V0_2)?])
            }
            Need::Engine => command.envs(engine.insert(Engine::start()?).environment()),
            Need::Openapi => command.envs(openapi::tools()?),
            Need::AuditReaders => command.envs(tools::audit_readers()?),
            Need::IdentityProviders => command.envs([tools::identity_providers()?]),
            Need::Unaudited => command.env("STRONGROOM_UNAUDITED", build_unaudited()?),
        };
    }
    // Last, because other builds of it are written to the same place. Our own commands build what they need.
    if proof.cargo[0] != "xtask" {
        command.env("STRONGROOM_BIN", build_server("release")?);
    }
    let start = Instant::now();
    run_seeing(&mut command, |line| {
        counts.add(line);
        figures.extend(figure(line));
    })?;
    if figures.is_empty() {
        return Err(Failure(format!("{name} stated no figure ({counts:?}); not recorded")));
    }
    Ok((figures, start.elapsed()))
}

/// All proofs by name, in the order of the file.
fn proofs() -> Outcome<Vec<(String, Proof)>> {
    let text = fs::read_to_string(root().join("xtask/proofs.toml"))?;
    let proofs: BTreeMap<String, Spanned<Proof>> =
        toml::from_str(&text).map_err(|error| Failure(format!("xtask/proofs.toml: {error}")))?;
    let mut proofs: Vec<_> = proofs.into_iter().collect();
    proofs.sort_by_key(|(_, proof)| proof.span().start);
    Ok(proofs.into_iter().map(|(name, proof)| (name, proof.into_inner())).collect())
}

/// `FIGURE name = value`, wherever it stands in the line: libtest may have begun the line itself.
fn figure(line: &str) -> Option<(String, String)> {
    let (_, figure) = line.split_once("FIGURE ")?;
    let (name, value) = figure.split_once(" = ")?;
    Some((name.trim().to_owned(), value.trim().to_owned()))
}

fn commit() -> Outcome<String> {
    let commit = read(&mut program("git", &["rev-parse", "--short=12", "HEAD"]))?;
    // Changes of the record itself do not count.
    let status = ["status", "--porcelain", "--", ".", ":!docs/proofs.md"];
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
        assert_eq!(figure("test story ... FIGURE failover median = 612 ms"), expected);
        assert_eq!(figure("FIGURE without a value"), None);
    }

    #[test]
    fn the_record_has_each_proof_once_and_in_order() {
        let proofs = proofs().expect("xtask/proofs.toml is part of the checkout");
        let names: Vec<_> = proofs.iter().map(|(name, _)| name.as_str()).collect();
        let text = fs::read_to_string(root().join(record::FILE)).expect("so is the record");
        assert!(
            record::replace(&text, "", &names) == text,
            "{} needs each proof once, in the order of xtask/proofs.toml",
            record::FILE
        );
    }

    #[test]
    fn every_part_is_a_proof_with_a_command() {
        let proofs = proofs().expect("xtask/proofs.toml is part of the checkout");
        for part in proofs.iter().flat_map(|(_, proof)| &proof.parts) {
            let is_it = |(name, proof): &(String, Proof)| name == part && proof.parts.is_empty();
            assert!(proofs.iter().any(is_it), "{part}");
        }
    }

    /// A filter that matches no test passes, and would prove nothing.
    #[test]
    fn every_story_that_is_to_prove_something_exists() {
        for (name, proof) in proofs().expect("xtask/proofs.toml is part of the checkout") {
            // The server is a release in any case. What only asks it, and times nothing, need not be one.
            let has_command =
                proof.cargo.iter().any(|word| ["--release", "test", "xtask"].contains(&&**word));
            assert_eq!(has_command, proof.parts.is_empty(), "{name}");
            for story in proof.cargo.iter().filter_map(|word| word.strip_prefix("e2e::")) {
                let (module, test) = story.split_once("::").expect("e2e::module::test");
                let file = root().join(format!("chaos-tests/tests/e2e/{module}.rs"));
                let text = fs::read_to_string(file).expect("the module is a file");
                assert!(text.contains(&format!("fn {test}()")), "{name}: no story {story}");
            }
        }
    }
}
