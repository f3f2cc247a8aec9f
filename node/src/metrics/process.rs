//! The standard Prometheus `process_*` metrics, read from `/proc`.
//!
//! The `prometheus` crate has its own collector, but it would add a second version of rustix.

use std::fs;
use std::sync::{Mutex, PoisonError};

use rustix::param::{clock_ticks_per_second, page_size};
use rustix::process::{Resource, getrlimit};
use telemetry::{Gauge, Seconds};

telemetry::metrics! {
    /// The CPU time that the process has used.
    CPU_SECONDS: Seconds = "process_cpu_seconds_total";
    /// When the process started, in Unix time.
    START_TIME: Gauge = "process_start_time_seconds";
    /// The number of threads in the process.
    THREADS: Gauge = "process_threads";
    /// The resident memory of the process.
    RESIDENT_MEMORY: Gauge = "process_resident_memory_bytes";
    /// The size of the process's virtual address space.
    VIRTUAL_MEMORY: Gauge = "process_virtual_memory_bytes";
    /// Open file descriptors, including connections.
    OPEN_FDS: Gauge = "process_open_fds";
    /// How many file descriptors the process may open.
    MAX_FDS: Gauge = "process_max_fds";
}

/// The fields of `/proc/self/stat` (proc(5)) that are exported.
#[derive(Debug, PartialEq)]
struct Stat {
    cpu_ticks: u64,
    threads: u64,
    started_ticks: u64,
    virtual_bytes: u64,
    resident_pages: u64,
}

/// Updates the process metrics on each scrape, skipping any that cannot be read.
pub(super) fn measure() {
    // Serialize updates, because the CPU counter is advanced relative to its previous value.
    static UPDATE_LOCK: Mutex<()> = Mutex::new(());
    let _guard = UPDATE_LOCK.lock().unwrap_or_else(PoisonError::into_inner);
    #[expect(clippy::cast_precision_loss, reason = "tick counts are far below 2^53")]
    let seconds = |ticks: u64| ticks as f64 / clock_ticks_per_second() as f64;
    if let Some(stat) = read("/proc/self/stat").as_deref().and_then(parse) {
        CPU_SECONDS.advance_to(seconds(stat.cpu_ticks));
        THREADS.set(stat.threads);
        VIRTUAL_MEMORY.set(stat.virtual_bytes);
        RESIDENT_MEMORY.set(stat.resident_pages * page_size() as u64);
        if let Some(booted) = read("/proc/stat").as_deref().and_then(boot_time) {
            START_TIME.set(booted + seconds(stat.started_ticks));
        }
    }
    if let Ok(open) = fs::read_dir("/proc/self/fd") {
        // Exclude the descriptor used to list this directory.
        OPEN_FDS.set(open.count().saturating_sub(1));
    }
    if let Some(limit) = getrlimit(Resource::Nofile).current {
        MAX_FDS.set(limit);
    }
}

fn read(path: &str) -> Option<String> {
    fs::read_to_string(path).ok()
}

fn parse(stat: &str) -> Option<Stat> {
    // The second field is the process name, which may contain spaces and parentheses.
    let (_, fields) = stat.rsplit_once(") ")?;
    let fields: Vec<&str> = fields.split_whitespace().collect();
    let field = |number: usize| fields.get(number - 3)?.parse::<u64>().ok();
    Some(Stat {
        cpu_ticks: field(14)? + field(15)?,
        threads: field(20)?,
        started_ticks: field(22)?,
        virtual_bytes: field(23)?,
        resident_pages: field(24)?,
    })
}

/// When the machine started, in Unix time.
fn boot_time(stat: &str) -> Option<f64> {
    stat.lines().find_map(|line| line.strip_prefix("btime "))?.parse().ok()
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use super::*;

    #[test]
    fn process_name_may_contain_spaces_and_parentheses() {
        let line = "7 (a) b (c) S 1 7 7 0 -1 4194304 100 0 0 0 250 50 0 0 20 0 12 0 4242 8192 3 184467 1\n";
        let expected = Stat {
            cpu_ticks: 300,
            threads: 12,
            started_ticks: 4242,
            virtual_bytes: 8192,
            resident_pages: 3,
        };
        assert_eq!(parse(line), Some(expected));
        assert_eq!(parse("7 (a) S 1 7"), None);
        assert_eq!(boot_time("cpu 1 2\nbtime 1700000000\n"), Some(1_700_000_000.0));
    }

    #[test]
    fn this_process_is_measured() {
        measure();
        let text = telemetry::text();
        let value = |name: &str| -> f64 {
            let line = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
            line.unwrap_or_else(|| panic!("no {name} in {text}")).parse().expect("a number")
        };
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs_f64();
        assert!((now - value("process_start_time_seconds")).abs() < 3600.0, "{text}");
        assert!(value("process_open_fds") < value("process_max_fds"));
        assert!(value("process_resident_memory_bytes") < value("process_virtual_memory_bytes"));
        assert!(value("process_threads") >= 1.0 && value("process_cpu_seconds_total") >= 0.0);
    }
}
