//! All metrics of a node. What each crate counts and measures is described in its own `metrics.rs`.

mod process;

use telemetry::{Counter, Described, Each, Gauge, Open};

telemetry::label! {
    /// Whether somebody handles it.
    Handled in "handled" { Yes = "true", No = "false" }
}

telemetry::metrics! {
    /// Panics of the program. One that is not handled (`false`) ends the node in order.
    PANICS: Each<Handled, Counter> = "strongroom_panics_total";
    /// 1, with the version of the program.
    BUILD_INFO: Open<Gauge> = "strongroom_build_info" by ["version"];
    /// When the certificate that callers see ends, in Unix time; of a chain, the first that ends.
    CERTIFICATE_EXPIRY: Gauge = "strongroom_certificate_expiry_timestamp_seconds";
    /// The whole validity period of the certificate whose end `strongroom_certificate_expiry_timestamp_seconds` gives.
    CERTIFICATE_LIFETIME: Gauge = "strongroom_certificate_lifetime_seconds";
}

fn all() -> impl Iterator<Item = &'static dyn Described> {
    let crates = [
        access_service::METRICS,
        api::METRICS,
        cluster_service::METRICS,
        key_service::METRICS,
        pipeline::METRICS,
        gateway::METRICS,
        audit_service::METRICS,
        hsm::METRICS,
        raft_store::METRICS,
    ];
    crates.into_iter().chain([METRICS, process::METRICS]).flatten().copied()
}

/// Called once, before anything is counted.
pub(crate) fn begin() {
    all().for_each(Described::begin);
    BUILD_INFO.of(&[env!("CARGO_PKG_VERSION")]).set(true);
}

/// The page that Prometheus reads.
pub(crate) fn text() -> String {
    process::measure();
    telemetry::text()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use telemetry::Description;

    use super::*;

    #[test]
    fn the_manual_describes_each_metric_as_its_help_text_does() {
        let row = |metric: &dyn Described| {
            let about @ Description { name, kind, labels, .. } = metric.description();
            let labels: Vec<_> = labels.iter().map(|label| format!("`{label}`")).collect();
            format!("| `{name}` | {kind} | {} | {} |", labels.join(", "), about.help())
        };
        let described: BTreeSet<String> = all().map(row).collect();
        let (_, table) = include_str!("../../docs/reference/metrics.md")
            .split_once("\n## All metrics\n")
            .expect("the manual lists all metrics");
        let manual: BTreeSet<_> =
            table.lines().filter(|line| line.starts_with("| `")).map(str::to_owned).collect();
        let lines = |rows: &BTreeSet<String>, others| -> String {
            rows.difference(others).flat_map(|row| [row, "\n"]).collect()
        };
        assert!(
            described == manual,
            "docs/reference/metrics.md lacks\n{}and has wrongly\n{}",
            lines(&described, &manual),
            lines(&manual, &described)
        );
    }
}
