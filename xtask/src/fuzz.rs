//! `cargo xtask fuzz`: runs libFuzzer on the targets of the `fuzz` crate, one target per core.
//!
//! The corpus is kept in the target directory, and the next run continues from it.

use std::fs::{self, File};
use std::path::Path;
use std::sync::Mutex;
use std::thread;

use crate::build::target_directory;
use crate::shell::{Failure, Outcome, cargo, program, root, run};

/// The fuzzer reports an input that takes longer than this as a hang.
const INPUT_SECONDS_MAX: u32 = 10;

pub(crate) fn fuzz(names: &[String], seconds: u32) -> Outcome {
    let mut targets = Vec::new();
    for entry in fs::read_dir(root().join("chaos-tests/fuzz/seeds"))? {
        targets.push(entry?.file_name().to_string_lossy().into_owned());
    }
    targets.sort();
    if let Some(unknown) = names.iter().find(|name| !targets.contains(name)) {
        return Err(Failure(format!("no target {unknown}; there are {}", targets.join(", "))));
    }
    targets.retain(|target| names.is_empty() || names.contains(target));
    let mut build =
        cargo(&["build", "--workspace", "--example", "engine", "--features", "fuzz/engine"]);
    run(build.env("RUSTC_WORKSPACE_WRAPPER", root().join("chaos-tests/fuzz/instrument.sh")))?;

    let built = target_directory()?;
    let left = Mutex::new(targets.iter());
    let failed = Mutex::default();
    let next = || left.lock().expect("nothing panics under it").next();
    thread::scope(|scope| {
        for _ in 0..thread::available_parallelism().map_or(1, usize::from) {
            scope.spawn(|| {
                for target in std::iter::from_fn(next) {
                    if let Err(Failure(why)) = run_one(&built, target, seconds) {
                        Vec::push(&mut failed.lock().expect("nothing panics under it"), why);
                    }
                }
            });
        }
    });
    let failed: Vec<String> = failed.into_inner().expect("nothing panics under it");
    if failed.is_empty() { Ok(()) } else { Err(Failure(failed.join("\nxtask: "))) }
}

fn run_one(built: &Path, target: &str, seconds: u32) -> Outcome {
    let home = built.join("fuzz").join(target);
    let corpus = home.join("corpus");
    let log = home.join("log");
    fs::create_dir_all(&corpus)?;
    println!("{target}: {seconds} s, see {}", log.display());
    let mut engine = program(built.join("debug/examples/engine"), &[]);
    // Pass the corpus folder before the checked-in seed folder, because libFuzzer writes new inputs
    // to the first folder that it is given.
    engine
        .arg(corpus)
        .arg(root().join("chaos-tests/fuzz/seeds").join(target))
        .env("FUZZ_TARGET", target);
    engine.arg(format!("-max_total_time={seconds}")).arg(format!("-timeout={INPUT_SECONDS_MAX}"));
    engine.arg(format!("-artifact_prefix={}/", home.display()));
    let status = engine.stderr(File::create(&log)?).status()?;
    let output = fs::read(&log)?;
    let (inputs, edges) =
        totals(&String::from_utf8_lossy(&output)).filter(|_| status.success()).ok_or_else(
            || Failure(format!("{target} failed: its log and the input are in {}", home.display())),
        )?;
    println!("FIGURE {target}: inputs in {seconds} s, edges reached = {inputs}, {edges}");
    Ok(())
}

/// Parses the number of inputs run and of edges covered from libFuzzer's final status line.
fn totals(log: &str) -> Option<(u64, u64)> {
    let (inputs, rest) = log.lines().find_map(|line| line.split_once("\tDONE"))?;
    let edges = rest.split_whitespace().skip_while(|word| *word != "cov:").nth(1)?;
    Some((inputs.strip_prefix('#')?.parse().ok()?, edges.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_run_that_ended_with_coverage_has_totals() {
        let running = "#9\tNEW    cov: 70 ft: 80 corp: 2/9b lim: 4096 exec/s: 0 rss: 40Mb\n";
        assert_eq!(totals(running), None);
        assert_eq!(totals("#12\tDONE   corp: 1/1b lim: 4 exec/s: 6 rss: 40Mb\n"), None);
        let done = format!("{running}#12\tDONE   cov: 71 ft: 81 corp: 3/12b\nDone 12 runs\n");
        assert_eq!(totals(&done), Some((12, 71)));
    }
}
