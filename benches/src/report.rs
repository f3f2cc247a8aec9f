//! Aggregates benchmark rounds and formats the results.

use std::fmt::Write as _;
use std::process::ExitCode;
use std::time::Duration;

use serde::Serialize;
use tokio::time::Instant;

use crate::load::RoundResult;

/// The median, minimum and maximum of a set of values.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Spread {
    pub median: f64,
    pub min: f64,
    pub max: f64,
}

/// The results of one benchmark scenario, aggregated over all rounds.
#[derive(Clone, Debug, Serialize)]
pub struct ResultRow {
    pub subject: String,
    pub requests: u64,
    pub rate: Spread,
    /// CPU microseconds per request, summed over all server processes.
    pub server_cpu_us: Spread,
    /// The load generator's CPU microseconds per request.
    pub load_cpu_us: Spread,
    pub p50_us: u64,
    pub p99_us: u64,
    pub p999_us: u64,
    pub max_us: u64,
}

impl Spread {
    /// Computes the median, minimum and maximum.
    ///
    /// # Panics
    ///
    /// Panics if `values` is empty.
    pub fn of(values: impl IntoIterator<Item = f64>) -> Self {
        let mut values: Vec<f64> = values.into_iter().collect();
        values.sort_by(f64::total_cmp);
        let (Some(min), Some(max)) = (values.first(), values.last()) else {
            panic!("there must be at least one value");
        };
        let half = values.len() / 2;
        let median = if values.len() % 2 == 1 {
            values[half]
        } else {
            f64::midpoint(values[half - 1], values[half])
        };
        Self { median, min: *min, max: *max }
    }

    /// Summarizes the ratio of a metric between two scenarios. Ratios are taken per round, so that
    /// noise common to both cancels out.
    pub fn from_ratios(
        numerator: &[RoundResult],
        denominator: &[RoundResult],
        of: impl Fn(&RoundResult) -> f64,
    ) -> Self {
        Self::of(
            numerator
                .iter()
                .zip(denominator)
                .map(|(numerator, denominator)| of(numerator) / of(denominator)),
        )
    }

    /// Formats the values as `median (min to max)`, with `digits` decimal places.
    pub fn format(&self, digits: usize) -> String {
        let Self { median, min, max } = self;
        format!("{median:.digits$} ({min:.digits$} to {max:.digits$})")
    }
}

impl ResultRow {
    pub fn new(subject: &str, rounds: &[RoundResult]) -> Self {
        let mut latency_us = rounds[0].latency_us.clone();
        for round in &rounds[1..] {
            latency_us.add(&round.latency_us).expect("the histograms have the same bounds");
        }
        let at = |quantile| latency_us.value_at_quantile(quantile);
        Self {
            subject: subject.to_owned(),
            requests: latency_us.len(),
            rate: Spread::of(rounds.iter().map(rate)),
            server_cpu_us: Spread::of(rounds.iter().map(server_cpu_us)),
            load_cpu_us: Spread::of(rounds.iter().map(load_cpu_us)),
            p50_us: at(0.5),
            p99_us: at(0.99),
            p999_us: at(0.999),
            max_us: latency_us.max(),
        }
    }
}

/// Returns the requests per second of a round.
pub fn rate(round: &RoundResult) -> f64 {
    count(round) / round.seconds
}

/// Returns the server's CPU microseconds per request.
pub fn server_cpu_us(round: &RoundResult) -> f64 {
    micros_per_request(round, round.server_cpu.iter().sum())
}

/// Returns the median latency of a round, in milliseconds.
pub fn median_ms(round: &RoundResult) -> f64 {
    quantile_ms(round, 0.5)
}

/// Returns the 99th percentile of a round's latencies, in milliseconds.
pub fn p99_ms(round: &RoundResult) -> f64 {
    quantile_ms(round, 0.99)
}

fn quantile_ms(round: &RoundResult, quantile: f64) -> f64 {
    Duration::from_micros(round.latency_us.value_at_quantile(quantile)).as_secs_f64() * 1e3
}

/// Returns the load generator's CPU microseconds per request.
pub fn load_cpu_us(round: &RoundResult) -> f64 {
    micros_per_request(round, round.load_cpu)
}

/// Divides a time by the number of requests in a round, and returns microseconds.
pub fn micros_per_request(round: &RoundResult, seconds: f64) -> f64 {
    seconds * 1e6 / count(round)
}

#[expect(clippy::cast_precision_loss, reason = "a count of requests is far below 2^52")]
fn count(round: &RoundResult) -> f64 {
    round.requests as f64
}

/// The description of a performance threshold, and whether it was met.
pub type ThresholdResult = (&'static str, bool);

/// Prints whether each threshold was met. A miss fails only a full-size run, because short runs are
/// too noisy.
pub fn report_thresholds(thresholds: &[ThresholdResult], is_full_size: bool) -> ExitCode {
    for (threshold, is_met) in thresholds {
        println!("{}: {threshold}", if *is_met { "holds" } else { "MISSED" });
    }
    let is_missed = is_full_size && thresholds.iter().any(|(_, is_met)| !is_met);
    if is_missed { ExitCode::FAILURE } else { ExitCode::SUCCESS }
}

/// Prints the time and the peak memory of a step that ends now, and returns the memory.
pub fn report_step(step: &str, started: Instant, peak_mib: u64) -> u64 {
    println!("FIGURE {step}: s = {:.1}", started.elapsed().as_secs_f64());
    println!("FIGURE {step}: peak MiB = {peak_mib}");
    peak_mib
}

/// Formats the results as a Markdown table.
pub fn table(rows: &[ResultRow]) -> String {
    let mut table = "| subject | requests/s | server CPU µs/request | load CPU µs/request | p50 ms | p99 ms | p99.9 ms |\n\
                     |---|---|---|---|---|---|---|\n"
        .to_owned();
    let ms = |us: u64| format!("{}.{:02}", us / 1_000, us % 1_000 / 10);
    for row in rows {
        let ResultRow { subject, rate, server_cpu_us, load_cpu_us, .. } = row;
        let p50 = ms(row.p50_us);
        let p99 = ms(row.p99_us);
        let p999 = ms(row.p999_us);
        let rate = rate.format(0);
        let server = server_cpu_us.format(1);
        let load = load_cpu_us.format(1);
        writeln!(table, "| {subject} | {rate} | {server} | {load} | {p50} | {p99} | {p999} |")
            .expect("writing to a String cannot fail");
    }
    table
}

#[cfg(test)]
mod tests {
    use super::{ExitCode, Spread, report_thresholds};

    #[test]
    fn missed_threshold_fails_only_a_full_run() {
        let thresholds = [("held", true), ("missed", false)];
        assert_eq!(report_thresholds(&thresholds, true), ExitCode::FAILURE);
        assert_eq!(report_thresholds(&thresholds, false), ExitCode::SUCCESS);
        assert_eq!(report_thresholds(&thresholds[..1], true), ExitCode::SUCCESS);
    }

    #[test]
    fn median_of_an_even_count_is_the_midpoint() {
        assert_eq!(Spread::of([4.0, 1.0, 2.0]), Spread { median: 2.0, min: 1.0, max: 4.0 });
        assert!((Spread::of([4.0, 1.0]).median - 2.5).abs() < 1e-9);
        assert_eq!(Spread::of([0.25, 0.5, 0.75]).format(2), "0.50 (0.25 to 0.75)");
    }
}
