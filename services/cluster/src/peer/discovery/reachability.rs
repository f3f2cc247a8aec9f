//! Decides when to warn that other members cannot reach this node at its advertised address.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use model_types::NodeId;
use tokio::time::Instant;

/// How long to suppress warnings after startup, while DNS caches may still resolve this node's name
/// to its previous address.
const DNS_GRACE: Duration = Duration::from_mins(1);
/// How long to keep a member's report that it cannot reach this node. Running members report every
/// few seconds, so an older report comes from a member that has stopped.
const REPORT_LIFETIME: Duration = Duration::from_secs(15);

#[derive(Debug)]
pub(super) struct Reachability {
    address: String,
    warn_from: Instant,
    failures: BTreeMap<NodeId, Instant>,
}

impl Reachability {
    pub(super) fn new(address: &str) -> Self {
        let grace = if address.parse::<SocketAddr>().is_ok() { Duration::ZERO } else { DNS_GRACE };
        Self {
            address: address.to_owned(),
            warn_from: Instant::now() + grace,
            failures: BTreeMap::new(),
        }
    }

    pub(super) fn record_success(&mut self, member: NodeId) {
        self.failures.remove(&member);
    }

    pub(super) fn record_failure(&mut self, member: NodeId) {
        if Instant::now() >= self.warn_from {
            self.failures.insert(member, Instant::now());
        }
    }

    /// Returns a warning if a member cannot reach this node. The warning is logged whenever its
    /// text changes, so the text must not depend on the order in which members reported.
    pub(super) fn warning(
        &self,
        label: &dyn Fn(NodeId) -> model_types::NodeLabel,
    ) -> Option<String> {
        let (member, _) = self.failures.iter().find(|(_, at)| at.elapsed() < REPORT_LIFETIME)?;
        Some(format!("{} does not reach this node at {}", label(*member), self.address))
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    fn label(node: NodeId) -> model_types::NodeLabel {
        model_types::NodeLabel::named(node.0, "kms-3")
    }

    #[tokio::test(start_paused = true)]
    async fn a_name_is_blamed_only_after_dns_caches_have_expired() {
        let mut reachability = Reachability::new("kms-1.example:8444");
        reachability.record_failure(NodeId(2));
        assert_eq!(reachability.warning(&label), None);
        advance(DNS_GRACE).await;
        reachability.record_failure(NodeId(2));
        assert!(reachability.warning(&label).is_some());
        reachability.record_success(NodeId(2));
        assert_eq!(reachability.warning(&label), None);
    }

    #[tokio::test(start_paused = true)]
    async fn reports_of_other_members_do_not_make_the_warning_flap() {
        let mut reachability = Reachability::new("192.0.2.1:8444");
        reachability.record_failure(NodeId(2));
        let first = reachability.warning(&label).unwrap();
        assert_eq!(first, "kms-3 (id 2) does not reach this node at 192.0.2.1:8444");
        reachability.record_failure(NodeId(3));
        reachability.record_success(NodeId(4));
        assert_eq!(reachability.warning(&label), Some(first));
        advance(REPORT_LIFETIME).await;
        assert_eq!(reachability.warning(&label), None);
    }
}
