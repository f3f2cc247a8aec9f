//! Measures this machine's speed, so that CPU times from different machines can be compared.
//!
//! A shared machine's speed changes within minutes, so a small fixed workload is repeated while the
//! tests run. The tests cannot be their own control: a change that slows all of them down would
//! look like a slower machine.

use std::collections::BTreeMap;
use std::hint::black_box;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;
use std::{fs, io, thread};

/// The CPU time of [`workload`] on the reference machine, on which the default tests of 0.4.0 take
/// 1,440 CPU seconds. Changing the workload invalidates this value.
const REFERENCE_SECONDS: f64 = 0.0197;
const SAMPLE_INTERVAL: Duration = Duration::from_secs(2);
/// Linux reports CPU time in ticks, which are too coarse for fewer samples.
const SAMPLES_MIN: u32 = 15;
const TICKS_PER_SECOND: f64 = 100.0;

/// Runs `job`. Returns its result, and the factor that converts CPU times that were measured
/// meanwhile to the reference machine.
pub(super) fn measure_during<T>(job: impl FnOnce() -> T) -> io::Result<(T, f64)> {
    let (running, finished) = mpsc::channel::<()>();
    let sample = move || {
        let mut samples = 0;
        while finished.recv_timeout(SAMPLE_INTERVAL) == Err(RecvTimeoutError::Timeout)
            || samples < SAMPLES_MIN
        {
            workload();
            samples += 1;
        }
        let seconds = cpu_seconds(&fs::read_to_string("/proc/thread-self/stat")?)
            .ok_or_else(|| io::Error::other("/proc/thread-self/stat reports no CPU time"))?;
        io::Result::Ok(REFERENCE_SECONDS * f64::from(samples) / seconds)
    };
    thread::scope(|scope| {
        let sampler = scope.spawn(sample);
        let result = job();
        drop(running);
        Ok((result, sampler.join().expect("the workload does not panic")?))
    })
}

/// Allocates, formats and compares in unoptimized code, as the servers under test do.
fn workload() {
    let mut map = BTreeMap::new();
    for number in 0..8_000_u32 {
        map.insert(number.wrapping_mul(2_654_435_761).to_string(), vec![number; 16]);
    }
    black_box(map);
}

/// Returns the user and system time in a `stat` file of `/proc`, unless it is zero.
fn cpu_seconds(stat: &str) -> Option<f64> {
    let (_, after_name) = stat.rsplit_once(") ")?;
    let ticks = after_name.split(' ').skip(11).take(2).map(|field| field.parse::<f64>().ok());
    ticks.sum::<Option<f64>>().filter(|ticks| *ticks > 0.0).map(|ticks| ticks / TICKS_PER_SECOND)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cpu_time_is_the_sum_of_user_and_system_time() {
        assert_eq!(cpu_seconds("7 (a) b) R 1 7 7 0 -1 64 9 0 0 0 120 30 5 5 20"), Some(1.5));
        assert_eq!(cpu_seconds("7 (a) R 1"), None);
    }
}
