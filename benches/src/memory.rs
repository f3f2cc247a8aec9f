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
