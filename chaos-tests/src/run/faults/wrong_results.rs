//! Makes HSM calls succeed with wrong results.

use std::time::Duration;

use tokio::time::sleep;

use super::Injection;
use crate::quirks::Quirks;
use crate::scenario::fault::Frequency;
use crate::units;

/// How long a token has to produce its next wrong result, and how long it is then correct. Without
/// the pause, a call and its repetition could be wrong in the same way, which no node can detect.
const PERIOD: Duration = Duration::from_millis(250);
/// In each period, the nth result of an HSM is wrong, and n cycles from 1 to this number. An
/// operation makes several HSM calls, and a fixed n would tend to hit the same one.
const POSITION_MAX: u32 = 7;

impl Injection<'_> {
    pub(super) async fn corrupt_hsm_results(&mut self, frequency: Frequency) {
        match frequency {
            Frequency::Always => self.impair_hsms("flip-encrypt flip-decrypt").await,
            Frequency::Occasional => self.corrupt_single_results().await,
        }
    }

    async fn corrupt_single_results(&mut self) {
        let tokens: Vec<_> = self.nodes().flat_map(|node| &node.hsm_faults).collect();
        let mut functions = Vec::new();
        tokio::select! {
            () = self.hold() => {}
            () = corrupt_repeatedly(&tokens, &mut functions) => {}
        }
        functions.extend(stop_corrupting(&tokens));
        let count = units::count_of(functions.len(), "wrong result");
        functions.sort_unstable();
        functions.dedup();
        self.observe(if functions.is_empty() {
            count
        } else {
            format!("{count} of {}", functions.join(", "))
        });
    }
}

/// Never returns. Adds the PKCS#11 function of each wrong result to `functions`.
async fn corrupt_repeatedly(tokens: &[&Quirks], functions: &mut Vec<String>) {
    for position in (1..=POSITION_MAX).cycle() {
        for token in tokens {
            token.set(&format!("wrong={position}"));
        }
        sleep(PERIOD).await;
        functions.extend(stop_corrupting(tokens));
        sleep(PERIOD).await;
    }
}

/// Stops injecting wrong results, and returns the names of the PKCS#11 functions that returned one.
fn stop_corrupting(tokens: &[&Quirks]) -> Vec<String> {
    let stop = |token: &&Quirks| {
        token.set("");
        token.take_wrong_result()
    };
    tokens.iter().filter_map(stop).collect()
}
