//! Runs the nodes of a cluster under callgrind, and reads how many instructions they execute.

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::process::Command;

use tempfile::TempDir;

/// `strongroom dev` starts its nodes without this script, so only restarted nodes are slow.
const SCRIPT: &str = r#"#!/bin/sh
folder=$(dirname "$0")
[ "$1" = server ] || exec "$folder/strongroom" "$@"
export LD_PRELOAD="$folder/reserved_signal.so"
exec valgrind --tool=callgrind --instr-atstart=no --fair-sched=yes --compress-strings=no --compress-pos=no \
    --callgrind-out-file="$folder/counts.%p" "$folder/strongroom" "$@"
"#;

/// A wrapper around a server binary, and the folder of its counts.
#[derive(Debug)]
pub struct Callgrind {
    folder: TempDir,
    dumps: usize,
}

impl Callgrind {
    pub fn new(server: &Path) -> std::io::Result<Self> {
        let callgrind = Self { folder: TempDir::with_prefix("strongroom-callgrind-")?, dumps: 0 };
        symlink(server.canonicalize()?, callgrind.folder.path().join("strongroom"))?;
        fs::write(callgrind.wrapper(), SCRIPT)?;
        fs::set_permissions(callgrind.wrapper(), fs::Permissions::from_mode(0o755))?;
        let source = include_str!("callgrind/reserved_signal.c");
        chaos_tests::tools::build(source, "reserved_signal.so", callgrind.folder.path())
            .map_err(std::io::Error::other)?;
        Ok(callgrind)
    }

    /// The program to run in place of the server.
    pub fn wrapper(&self) -> PathBuf {
        self.folder.path().join("wrapper")
    }

    /// Counts the instructions that the processes execute during `work`.
    pub async fn count(&mut self, processes: &[u32], work: impl Future<Output = ()>) -> Profile {
        if self.dumps == 0 {
            control(processes, "instrumentation on");
        }
        control(processes, "zero");
        work.await;
        control(processes, "dump");
        self.dumps += 1;
        let read = |process: &u32| {
            let file = self.folder.path().join(format!("counts.{process}.{}", self.dumps));
            fs::read_to_string(file).expect("callgrind has written its counts")
        };
        Profile(processes.iter().map(read).collect())
    }
}

/// Counts in callgrind's format, without compression.
#[derive(Debug)]
pub struct Profile(String);

impl Profile {
    /// The instructions of all threads.
    pub fn total(&self) -> f64 {
        self.0.lines().filter(|line| line.starts_with("totals: ")).filter_map(cost).sum()
    }

    /// The instructions of an `async fn` and all that it calls. It must not have been inlined.
    pub fn inclusive(&self, function: &str) -> f64 {
        let heading = format!("{function}::{{{{closure}}}}\n");
        let blocks = self.0.split("\nfn=").filter_map(|block| block.strip_prefix(&heading));
        let lines = blocks.flat_map(str::lines);
        let sum = lines.filter(|line| line.starts_with(char::is_numeric)).filter_map(cost).sum();
        assert!(sum > 0.0, "the profile lacks {function}: it was renamed, inlined or never called");
        sum
    }
}

fn cost(line: &str) -> Option<f64> {
    line.split_once(' ')?.1.parse().ok()
}

fn control(processes: &[u32], command: &str) {
    for process in processes {
        // The server forbids ptrace, so wait until it runs and notices the command.
        let arguments = [&format!("--pid={process}"), "--max-invoke-ms=0", command];
        let output = Command::new("vgdb").args(arguments).output().expect("Valgrind is installed");
        assert!(output.status.success(), "{output:?}");
    }
}
