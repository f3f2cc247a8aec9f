//! Keeps this node's tokens open, and reports those that do not work.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::{join, join_all};
use model::view;
use tokio::time::sleep;

use crate::members::statuses;
use crate::tokens::Inner;
use crate::{HelperCommand, SigningTokens};

const REPORT_INTERVAL: Duration = Duration::from_secs(1);
/// The leader reads all links at every so many reports.
const REPORTS_PER_SCAN: usize = 10;

type ProblemReport = Box<dyn Fn(Option<&str>) + Send + Sync>;

impl SigningTokens {
    /// Never returns. `report` regularly gets the problems that an operator must fix, if any.
    pub async fn run(self, helper: HelperCommand, report: ProblemReport) {
        let Inner { local, members, tokens, .. } = &*self.0;
        let keep_open =
            join_all(tokens.values().map(|token| token.run(&helper, &**members, local)));
        let keep_reporting = async {
            loop {
                let unconfigured = self.unconfigured_tokens().await;
                for _ in 0..REPORTS_PER_SCAN {
                    let failed = tokens
                        .iter()
                        .filter_map(|(name, token)| Some(format!("{name}: {}", token.problem()?)));
                    let problems =
                        failed.chain(unconfigured.clone()).collect::<Vec<_>>().join("; ");
                    report(Some(problems.as_str()).filter(|text| !text.is_empty()));
                    sleep(REPORT_INTERVAL).await;
                }
            }
        };
        join(keep_open, keep_reporting).await;
    }

    /// On the leader, describes the tokens that linked keys need and no member has, as after a restore.
    async fn unconfigured_tokens(&self) -> Vec<String> {
        let Inner { local, members, tokens, .. } = &*self.0;
        if !local.is_leader() {
            return Vec::new();
        }
        let linked = view::linked_versions(&local.brief_reads()).unwrap_or_default();
        let needed: BTreeSet<_> = linked.into_iter().map(|version| version.link.token).collect();
        let mut problems = Vec::new();
        for name in needed.iter().filter(|name| !tokens.contains_key(*name)) {
            if statuses(&**members, name).await.iter().all(|(_, status)| status.is_none()) {
                problems.push(format!(
                    "{name}: linked keys need this token, but no node that responds has \
                     `[signing_tokens.{name}]`"
                ));
            }
        }
        problems
    }
}
