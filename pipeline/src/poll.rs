//! Lets the background tasks of an idle node wake up together.

use std::sync::LazyLock;
use std::time::Duration;

use tokio::time::{Instant, Sleep, sleep};

/// Sleeps for at most `period`, until the next multiple of it on a clock that all tasks share.
///
/// Waking a thread costs more than most polls do. Tasks whose periods are multiples of each other
/// therefore share their wake-ups, instead of drifting apart.
pub fn next_poll(period: Duration) -> Sleep {
    static ORIGIN: LazyLock<Instant> = LazyLock::new(Instant::now);
    sleep(time_to_next_multiple(ORIGIN.elapsed(), period))
}

fn time_to_next_multiple(elapsed: Duration, period: Duration) -> Duration {
    let past = elapsed.as_nanos().checked_rem(period.as_nanos()).unwrap_or(0);
    period.saturating_sub(Duration::from_nanos_u128(past))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_poll_ends_on_the_next_multiple_of_its_period() {
        for (elapsed, period, wait) in
            [(0, 100, 100), (1_230, 100, 70), (1_230, 500, 270), (7, 0, 0)]
        {
            let [elapsed, period, wait] = [elapsed, period, wait].map(Duration::from_millis);
            assert_eq!(time_to_next_multiple(elapsed, period), wait);
        }
    }
}
