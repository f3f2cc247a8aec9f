//! Measures the memory usage of a process and the disk usage of a directory.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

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
    let status =
        fs::read_to_string(format!("/proc/{process}/status")).expect("the process is running");
    let field = |name: &str| {
        let line = status
            .lines()
            .find_map(|line| line.strip_prefix(name))
            .expect("the status file has the field");
        let kib = line.split_whitespace().nth(1).and_then(|kib| kib.parse::<u64>().ok());
        kib.expect("a number of KiB") / 1024
    };
    (field("VmRSS"), field("VmHWM"))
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
