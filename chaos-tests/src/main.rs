//! `strongroom-chaos`: runs a local cluster through faults, and checks its guarantees.

#![forbid(unsafe_code)]

use std::collections::BTreeSet;
use std::error::Error;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use chaos_tests::checks::{self, Verdict};
use chaos_tests::dev_cluster::released::Release;
use chaos_tests::history::History;
use chaos_tests::report::{Report, Statistics};
use chaos_tests::run::{self, RunOptions};
use chaos_tests::scenario::{MINUTES_MAX, Scenario, builtin};
use clap::{Args, Parser, Subcommand, value_parser};
use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;

type Outcome<T> = Result<T, Box<dyn Error>>;

/// Runs a local Strongroom cluster through faults, and checks its guarantees
#[derive(Parser)]
#[command(
    name = "strongroom-chaos",
    version,
    args_conflicts_with_subcommands = true,
    after_help = "Exit status: 0 passed, 1 violation, 2 inconclusive or error.\n\
                  The manual is chaos-tests/README.md."
)]
struct Arguments {
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    run: RunArguments,
}

#[derive(Subcommand)]
enum Command {
    /// List the built-in scenarios
    List,
    /// Check a stored history again
    Check {
        /// A history.jsonl file, or the folder that contains it
        history: PathBuf,
        /// Also write a report to this folder, replacing any report in it
        #[arg(long, value_name = "DIR")]
        out: Option<PathBuf>,
    },
}

#[derive(Args)]
struct RunArguments {
    /// The name of a built-in scenario, or the path of a scenario file
    scenario: Option<String>,
    /// `quick` takes two minutes. `soak` overlaps all faults for an hour, and some need root
    #[arg(long, value_parser = ["quick", "soak"], default_value = "quick", conflicts_with = "scenario")]
    profile: String,
    /// The seed of the fault schedule and the workload (default: random)
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
    /// The number of nodes, from 1 to 9 (default: as in the scenario)
    #[arg(long, value_name = "N")]
    nodes: Option<usize>,
    /// Which nodes compute operations: `leader` or `any` (default: as in the scenario)
    #[arg(long, value_name = "NODES")]
    serve_on: Option<wire::ServeOn>,
    /// Repeat the scenario's faults for this many whole minutes
    #[arg(long, value_name = "N", value_parser = value_parser!(u64).range(1..=MINUTES_MAX))]
    minutes: Option<u64>,
    /// The `strongroom` binary to test (default: the one beside this program, or in PATH)
    #[arg(long, value_name = "PATH")]
    binary: Option<PathBuf>,
    /// An earlier release, for scenarios that upgrade the cluster
    #[arg(long, value_name = "PATH")]
    previous_binary: Option<PathBuf>,
    /// The folder for the report, history and logs, which replace those of an earlier run (default:
    /// a new folder in target/chaos)
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
}

fn main() -> ExitCode {
    let Arguments { command, run } = Arguments::parse();
    // A panic has already printed its message, and must give the exit status of other errors.
    let result = std::panic::catch_unwind(|| match command {
        Some(Command::List) => list(),
        Some(Command::Check { history, out }) => check(history, out.as_deref()),
        None => run_scenario(&run.into_options()?),
    });
    ExitCode::from(match result {
        Ok(Ok(Verdict::Passed)) => 0,
        Ok(Ok(Verdict::Violation)) => 1,
        Ok(Ok(Verdict::Inconclusive | Verdict::NotApplicable)) | Err(_) => 2,
        Ok(Err(error)) => {
            eprintln!("error: {error}");
            2
        }
    })
}

fn list() -> Outcome<Verdict> {
    let mut lines = Vec::new();
    for (name, text) in builtin::SCENARIOS {
        let scenario = Scenario::parse(text)?;
        let mut needs: BTreeSet<_> =
            scenario.faults().iter().filter_map(|fault| fault.kind.requirement()).collect();
        needs.extend(scenario.total_loss.map(|_| "SeaweedFS"));
        let needs = Vec::from_iter(needs).join(", ");
        let note = if needs.is_empty() { needs } else { format!(" Needs {needs}.") };
        lines.push(format!("{name:20} {}{note}", scenario.description));
    }
    println!("{}", lines.join("\n"));
    Ok(Verdict::Passed)
}

fn check(mut path: PathBuf, out: Option<&Path>) -> Outcome<Verdict> {
    if path.is_dir() {
        path.push("history.jsonl");
    }
    eprintln!("Checking {}", path.display());
    let history = History::load(&path)?;
    let checks = vec![
        checks::linearizability::check(&history),
        checks::durability::check(&history),
        checks::revocation::check(&history),
        checks::audit::check_receipts(&history),
    ];
    let report = Report {
        verdict: Verdict::overall(&checks),
        scenario: path.display().to_string(),
        description: "A stored history, checked without its cluster.".into(),
        command: command_line(&["check".into(), path.display().to_string()]),
        run: None,
        operations: history.0.len(),
        statistics: Statistics::new(&history, &[]),
        faults: Vec::new(),
        leaders: Vec::new(),
        checks,
    };
    publish(&report, out)
}

#[tokio::main]
async fn run_scenario(options: &RunOptions) -> Outcome<Verdict> {
    create_folder(&options.out)?;
    // If this run fails to start, the report of an earlier run must not be mistaken for its own.
    for name in ["report.json", "report.html"] {
        let _ = fs::remove_file(options.out.join(name));
    }
    eprintln!("{}\nTo repeat this run: {}", options.scenario.description, options.command);
    let stop = CancellationToken::new();
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let mut hangup = signal(SignalKind::hangup())?;
    let interrupted_twice = async {
        interrupt.recv().await;
        eprintln!("\nEnding the faults and checking the run so far. Press Ctrl-C again to quit.");
        stop.cancel();
        interrupt.recv().await
    };
    // Returning drops the cluster, which kills the nodes and unmounts their disks.
    tokio::select! {
        report = run::run(options, stop.clone()) => return publish(&report?, Some(&options.out)),
        _ = interrupted_twice => {}
        _ = terminate.recv() => {}
        _ = hangup.recv() => {}
    }
    Err("the run was stopped by a signal".into())
}

fn publish(report: &Report, out: Option<&Path>) -> Outcome<Verdict> {
    println!("\n{report}");
    if let Some(out) = out {
        create_folder(out)?;
        report.save(out).map_err(|error| format!("cannot write to {}: {error}", out.display()))?;
        println!("Report: {}", std::path::absolute(out.join("report.html"))?.display());
    }
    Ok(report.verdict)
}

fn create_folder(path: &Path) -> Outcome<()> {
    Ok(fs::create_dir_all(path)
        .map_err(|error| format!("cannot create {}: {error}", path.display()))?)
}

impl RunArguments {
    fn into_options(self) -> Outcome<RunOptions> {
        let source = self.scenario.unwrap_or(self.profile);
        let mut scenario = Scenario::load(&source).map_err(|error| format!("{source}: {error}"))?;
        let seed = self.seed.unwrap_or(getrandom::u64().expect("randomness") % 1_000_000);
        let name =
            Path::new(&source).file_stem().unwrap_or_default().to_string_lossy().into_owned();
        let mut words = vec![source, "--seed".into(), seed.to_string()];
        if let Some(nodes) = self.nodes {
            scenario.resize(nodes)?;
            words.extend(["--nodes".into(), nodes.to_string()]);
        }
        if let Some(serve_on) = self.serve_on {
            scenario.cluster.serve_on = serve_on;
            words.extend(["--serve-on".into(), serve_on.to_string()]);
        }
        if let Some(minutes) = self.minutes {
            scenario.duration = Some(wire::Span(minutes * 60_000));
            words.extend(["--minutes".into(), minutes.to_string()]);
        }
        for (flag, path) in
            [("--binary", &self.binary), ("--previous-binary", &self.previous_binary)]
        {
            words.extend(path.iter().flat_map(|path| [flag.into(), path.display().to_string()]));
        }
        let variable = |name: &str| std::env::var_os(name).map(PathBuf::from);
        let previous = self.previous_binary.or_else(|| variable(&Release::NEWEST.variable()));
        let binary = self.binary.or_else(|| variable("STRONGROOM_BIN")).or_else(find_server);
        Ok(RunOptions {
            binary: resolve(&binary.ok_or("there is no strongroom binary: pass --binary PATH")?)?,
            previous_binary: previous.as_deref().map(resolve).transpose()?,
            out: self.out.unwrap_or_else(|| unused_folder(&format!("target/chaos/{name}-{seed}"))),
            command: command_line(&words),
            name,
            scenario,
            seed,
        })
    }
}

fn find_server() -> Option<PathBuf> {
    let beside = std::env::current_exe().ok()?.with_file_name("strongroom");
    let path = std::env::var_os("PATH").unwrap_or_default();
    let in_path = std::env::split_paths(&path).map(|folder| folder.join("strongroom"));
    [beside].into_iter().chain(in_path).find(|binary| binary.is_file())
}

fn resolve(binary: &Path) -> Outcome<PathBuf> {
    let path = binary.canonicalize().map_err(|error| format!("{}: {error}", binary.display()))?;
    if !fs::metadata(&path).is_ok_and(|it| it.is_file() && it.permissions().mode() & 0o111 != 0) {
        return Err(format!("{} must be an executable file", binary.display()).into());
    }
    Ok(path)
}

/// Adds a number to `name` if needed, so that repeating a run keeps the evidence of the first one.
fn unused_folder(name: &str) -> PathBuf {
    let names =
        [name.to_owned()].into_iter().chain((2..u32::MAX).map(|run| format!("{name}.{run}")));
    names.map(PathBuf::from).find(|folder| !folder.exists()).expect("a name is free")
}

/// Returns a shell command that runs this tool with these arguments.
fn command_line(arguments: &[String]) -> String {
    // Cargo sets this variable for the programs that it runs, including xtask.
    let is_under_cargo = std::env::var_os("CARGO").is_some();
    let program = if is_under_cargo { "cargo xtask chaos" } else { "strongroom-chaos" };
    arguments.iter().fold(program.to_owned(), |line, word| {
        if word.chars().all(|it| it.is_ascii_alphanumeric() || "-_./".contains(it)) {
            format!("{line} {word}")
        } else {
            format!("{line} '{}'", word.replace('\'', r"'\''"))
        }
    })
}
