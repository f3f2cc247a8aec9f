//! Reads the CPU time of processes from `/proc`.

use std::fs;

/// Returns the total user and system CPU time of the processes, in seconds.
///
/// # Panics
///
/// Panics if a process has exited.
pub fn seconds(processes: &[u32]) -> f64 {
    let ticks: u32 = processes.iter().map(|process| ticks(*process)).sum();
    let ticks_per_second =
        u32::try_from(rustix::param::clock_ticks_per_second()).expect("the tick rate fits in u32");
    f64::from(ticks) / f64::from(ticks_per_second)
}

/// Returns the CPU time of each process, in seconds.
pub fn seconds_of_each(processes: &[u32]) -> Vec<f64> {
    processes.iter().map(|process| seconds(&[*process])).collect()
}

fn ticks(process: u32) -> u32 {
    let stat = fs::read_to_string(format!("/proc/{process}/stat"))
        .unwrap_or_else(|error| panic!("process {process} has ended: {error}"));
    parse(&stat).expect("proc(5) describes the line")
}

/// Parses the CPU ticks from `/proc/<pid>/stat`. Fields are counted from the last `)`, because the
/// process name may contain spaces and parentheses.
fn parse(stat: &str) -> Option<u32> {
    let mut fields = stat.rsplit_once(')')?.1.split_ascii_whitespace().skip(11);
    let user: u32 = fields.next()?.parse().ok()?;
    let system: u32 = fields.next()?.parse().ok()?;
    Some(user + system)
}

#[cfg(test)]
mod tests {
    #[test]
    fn process_name_may_contain_parentheses() {
        let stat = "7 (a) b) S 1 7 7 0 -1 4194304 100 0 0 0 30 12 0 0 20 0 1 0 100 0";
        assert_eq!(super::parse(stat), Some(42));
        assert!(super::seconds(&[std::process::id()]) >= 0.0);
    }
}
