//! Partitions and degrades the network between the nodes. Clients can still reach every node.

use std::time::Duration;

use tokio::time::sleep;

use super::Injection;
use crate::proxy::{Delivery, Link, Links, combine, links_between};
use crate::random::Random;
use crate::run::state::RunState;
use crate::run::{RunError, lock};
use crate::scenario::fault::PartitionShape;

/// How long a link stays cut so that the proxy resets its connections.
const RESET_TIME: Duration = Duration::from_millis(10);
const RESET_INTERVAL_MS: std::ops::Range<u64> = 50..400;

impl Injection<'_> {
    pub(super) async fn partition(&mut self, shape: PartitionShape) -> Result<(), RunError> {
        let links = partition_links(shape, self.targets, self.peers, &mut self.random);
        if links.is_empty() {
            return Err(RunError::Unsupported("no node is left on the other side".into()));
        }
        let _fault = NetworkFault::start(self.run, self.scheduled.seed, links);
        self.hold().await;
        Ok(())
    }

    pub(super) async fn degrade_links(&mut self, link: Link) {
        let _fault = NetworkFault::start(self.run, self.scheduled.seed, self.target_links(link));
        self.hold().await;
    }

    pub(super) async fn reset_connections(&mut self) {
        let run = self.run;
        let seed = self.scheduled.seed;
        let links = self.target_links(Link::CUT);
        let reset_repeatedly = async {
            let mut random = Random::new(seed);
            loop {
                let fault = NetworkFault::start(run, seed, links.clone());
                sleep(RESET_TIME).await;
                drop(fault);
                sleep(Duration::from_millis(random.within(RESET_INTERVAL_MS))).await;
            }
        };
        tokio::select! {
            () = reset_repeatedly => {}
            () = self.hold() => {}
        }
    }

    /// Applies `link` to every connection between a target and its peers.
    pub(super) fn target_links(&self, link: Link) -> Links {
        links_between(self.targets, self.peers, link)
    }
}

/// An active network fault. Dropping it heals only this fault, and leaves overlapping ones active.
pub(super) struct NetworkFault<'a> {
    run: &'a RunState,
    id: u64,
}

impl<'a> NetworkFault<'a> {
    pub(super) fn start(run: &'a RunState, id: u64, links: Links) -> Self {
        let mut faults = lock(&run.network_faults);
        faults.insert(id, links);
        run.cluster.set_network_faults(&combine(faults.values()));
        Self { run, id }
    }
}

impl Drop for NetworkFault<'_> {
    fn drop(&mut self) {
        let mut faults = lock(&self.run.network_faults);
        faults.remove(&self.id);
        self.run.cluster.set_network_faults(&combine(faults.values()));
    }
}

fn partition_links(
    shape: PartitionShape,
    targets: &[usize],
    peers: &[usize],
    random: &mut Random,
) -> Links {
    let mut others: Vec<_> = peers.iter().copied().filter(|node| !targets.contains(node)).collect();
    if shape == PartitionShape::Bridge {
        random.shuffle(&mut others);
        others.pop();
    }
    let link = match shape {
        PartitionShape::Isolate | PartitionShape::Bridge => Link::BLACK_HOLE,
        PartitionShape::Hub => return links_between(&others, &others, Link::BLACK_HOLE),
        PartitionShape::Disconnect => Link::CUT,
        PartitionShape::Inbound => Link::NO_RESPONSES,
        PartitionShape::Outbound => Link { requests: Delivery::Hold, ..Link::default() },
    };
    links_between(targets, &others, link)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The pairs of nodes for which no bytes from the first reach the second, on any connection.
    fn blocked(links: &Links) -> Vec<(usize, usize)> {
        let is_blocked = |&(from, to): &(usize, usize)| {
            links[&(from, to)].requests == Delivery::Hold
                && links[&(to, from)].responses == Delivery::Hold
        };
        let mut pairs: Vec<_> = links.keys().copied().filter(is_blocked).collect();
        pairs.sort_unstable();
        pairs
    }

    #[test]
    fn partitions_block_the_documented_directions_and_add_up() {
        let links = |shape| partition_links(shape, &[0], &[0, 1, 2], &mut Random::new(1));
        let inbound = links(PartitionShape::Inbound);
        let outbound = links(PartitionShape::Outbound);
        assert_eq!(blocked(&inbound), [(1, 0), (2, 0)]);
        assert_eq!(blocked(&outbound), [(0, 1), (0, 2)]);
        assert_eq!(combine([inbound, outbound].iter()), links(PartitionShape::Isolate));
        let bridged = blocked(&links(PartitionShape::Bridge));
        assert!(bridged == [(0, 1), (1, 0)] || bridged == [(0, 2), (2, 0)], "{bridged:?}");
    }
}
