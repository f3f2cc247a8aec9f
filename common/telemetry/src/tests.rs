#![expect(unreachable_pub, reason = "`metrics!` always makes `METRICS` public")]

use std::time::Duration;

use crate::{Counter, DynamicVec, Gauge, Histogram, Seconds, StaticVec, buckets, text};

crate::label! { Side in "side" { Left = "left", Right = "right" } }
crate::label! { Size in "size" { Small = "small", Large = "large" } }

crate::metrics! {
    /// Doors
    /// of `each` kind.
    DOORS: StaticVec<(Side, Size), Counter> = "test_doors_total";
    /// A test gauge without labels.
    OPEN: Gauge = "test_open_doors";
    /// A test gauge with fixed label values.
    IS_OPEN: StaticVec<Side, Gauge> = "test_open_side";
    /// A test gauge with dynamic label values.
    GUESTS: DynamicVec<Gauge> = "test_guests" by ["name"];
    /// A test counter of seconds.
    REST: Seconds = "test_rest_seconds_total";
    /// A test histogram with fixed label values.
    MOVES: StaticVec<Size, Histogram> = "test_move_seconds" in buckets::CALLS;
}

/// Returns the exported lines of one metric. All tests in this process share one registry.
fn lines(name: &str) -> Vec<String> {
    let has_name = |line: &&str| line.trim_start_matches("# HELP ").starts_with(name);
    text().lines().filter(has_name).map(str::to_owned).collect()
}

#[test]
fn metrics_are_exported_as_declared() {
    assert_eq!(lines("test_"), Vec::<String>::new());
    for metric in METRICS {
        metric.initialize();
    }
    let names: Vec<_> = METRICS.iter().map(|metric| metric.description().name).collect();
    assert_eq!(names.len(), 6);
    assert_eq!(METRICS[0].description().labels, ["side", "size"]);
    assert_eq!(METRICS[3].description().labels, ["name"]);

    DOORS[(Side::Right, Size::Small)].inc();
    let doors = [
        "# HELP test_doors_total Doors of `each` kind.",
        "test_doors_total{side=\"left\",size=\"large\"} 0",
        "test_doors_total{side=\"left\",size=\"small\"} 0",
        "test_doors_total{side=\"right\",size=\"large\"} 0",
        "test_doors_total{side=\"right\",size=\"small\"} 1",
    ];
    assert_eq!(lines("test_doors"), doors);

    // Gauges are not exported until they are set, because zero would look like a real measurement.
    for gauge in ["test_open", "test_guests"] {
        assert_eq!(lines(gauge), Vec::<String>::new());
    }
    OPEN.set(7_u64);
    assert_eq!(lines("test_open_doors")[1..], ["test_open_doors 7"]);
    IS_OPEN[Side::Left].set(true);
    IS_OPEN[Side::Right].set(false);
    let sides = ["test_open_side{side=\"left\"} 1", "test_open_side{side=\"right\"} 0"];
    assert_eq!(lines("test_open_side")[1..], sides);

    GUESTS.of(&["ann"]).set(1_u32);
    GUESTS.of(&["bob"]).set(0.5);
    GUESTS.remove(&["ann"]);
    GUESTS.remove(&["nobody"]);
    assert_eq!(lines("test_guests")[1..], ["test_guests{name=\"bob\"} 0.5"]);

    for total in [1.5, 1.25, 2.0] {
        REST.advance_to(total);
    }
    assert_eq!(lines("test_rest")[1..], ["test_rest_seconds_total 2"]);

    MOVES[Size::Small].record(Duration::from_micros(8));
    let moves = lines("test_move_seconds_bucket{size=\"small\",le=\"0.00000");
    assert_eq!(moves.len(), 2);
    assert!(moves[1].ends_with("le=\"0.000005\"} 0"), "{moves:?}");
    assert!(text().contains("test_move_seconds_bucket{size=\"small\",le=\"0.00001\"} 1\n"));
    assert!(text().contains("test_move_seconds_count{size=\"large\"} 0\n"));
}

#[test]
fn buckets_are_sorted_and_include_the_defaults() {
    for list in [buckets::CALLS, buckets::REQUESTS, buckets::WHOLE_STATE] {
        assert!(list.is_sorted_by(|one, next| one < next), "{list:?}");
        assert!(prometheus::DEFAULT_BUCKETS.iter().all(|bucket| list.contains(bucket)), "{list:?}");
    }
}
