//! Formats counts and durations for people to read.

use std::time::Duration;

/// Formats a number with thousands separators, as in `1,234`.
pub fn count(number: usize) -> String {
    match number {
        0..1000 => number.to_string(),
        _ => format!("{},{:03}", count(number / 1000), number % 1000),
    }
}

/// Formats a count with a noun that has a regular plural, as in `1 fault` and `2 faults`.
pub fn count_of(number: usize, noun: &str) -> String {
    format!("{} {noun}{}", count(number), if number == 1 { "" } else { "s" })
}

/// Formats a duration in the unit that suits it, as in `2.5 ms`, `14.2 s` and `2 min 5 s`.
pub fn duration(duration: Duration) -> String {
    // Each range ends where rounding would reach the next range's first value.
    let micros = duration.as_micros();
    let rounded = |unit_micros: u128| (micros + unit_micros / 2) / unit_micros;
    let decimal = |tenths: u128, unit: &str| match tenths % 10 {
        0 => format!("{} {unit}", tenths / 10),
        digit => format!("{}.{digit} {unit}", tenths / 10),
    };
    match micros {
        0 => "0 s".to_owned(),
        1..1000 => format!("{micros} µs"),
        1000..9950 => decimal(rounded(100), "ms"),
        9950..999_500 => format!("{} ms", rounded(1000)),
        999_500..59_950_000 => decimal(rounded(100_000), "s"),
        _ => match (rounded(1_000_000) / 60, rounded(1_000_000) % 60) {
            (minutes, 0) => format!("{minutes} min"),
            (minutes, seconds) => format!("{minutes} min {seconds} s"),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_have_thousands_separators() {
        for (number, text) in [(0, "0"), (999, "999"), (1000, "1,000"), (2_003_040, "2,003,040")] {
            assert_eq!(count(number), text);
        }
        assert_eq!([0, 1, 1000].map(|n| count_of(n, "key")), ["0 keys", "1 key", "1,000 keys"]);
    }

    #[test]
    fn rounding_a_duration_carries_into_the_next_unit() {
        for (micros, text) in [
            (0, "0 s"),
            (999, "999 µs"),
            (2460, "2.5 ms"),
            (9950, "10 ms"),
            (999_499, "999 ms"),
            (999_500, "1 s"),
            (59_949_000, "59.9 s"),
            (59_950_000, "1 min"),
            (125_000_000, "2 min 5 s"),
            (3_599_600_000, "60 min"),
        ] {
            assert_eq!(duration(Duration::from_micros(micros)), text);
        }
    }
}
