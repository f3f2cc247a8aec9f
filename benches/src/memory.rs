//! Measures the memory usage of a process and the disk usage of a directory.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use tokio::time::sleep;

/// Returns the current and peak resident memory of this process, in MiB.
///
/// # Panics
///
/// Panics if `/proc` cannot be read.
pub fn resident_mib() -> (u64, u64) {
    process_resident_mib(std::process::id())
}

/// Returns the current and peak resident memory of `process`, in MiB.
pub fn process_resident_mib(process: u32) -> (u64, u64) {
    try_process_resident_mib(process).expect("the process is running")
}

/// Like [`process_resident_mib`], but returns `None` if the process has exited.
pub fn try_process_resident_mib(process: u32) -> Option<(u64, u64)> {
    let status = fs::read_to_string(format!("/proc/{process}/status")).ok()?;
    let field = |name: &str| {
        let line = status.lines().find_map(|line| line.strip_prefix(name))?;
        Some(line.split_whitespace().nth(1)?.parse::<u64>().ok()? / 1024)
    };
    field("VmRSS").zip(field("VmHWM"))
}

/// Returns a directory's disk usage in bytes. Files deleted during the scan count as zero.
pub fn disk_usage(dir: &Path) -> u64 {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    entries
        .map(|entry| match entry.metadata() {
            Ok(metadata) if metadata.is_dir() => disk_usage(&entry.path()),
            Ok(metadata) => metadata.blocks() * 512,
            Err(_) => 0,
        })
        .sum()
}

/// Runs a command that must succeed, and returns its peak memory in MiB.
pub async fn run_for_peak_mib(command: &mut Command) -> u64 {
    let mut child = command.spawn().expect("the program exists");
    let mut peak_mib = 0;
    while let Some((_, peak)) = try_process_resident_mib(child.id()) {
        peak_mib = peak;
        sleep(Duration::from_millis(20)).await;
    }
    assert!(child.wait().expect("the process ran").success(), "{:?} failed", command.get_args());
    peak_mib
}
