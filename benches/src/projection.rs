//! Projects the throughput of separate machines from CPU times that were measured on one.

/// The CPU microseconds that one request takes in each role.
#[derive(Clone, Copy, Debug)]
pub struct RoleCosts {
    pub leader: f64,
    /// The additional time on the follower that received the request.
    pub receiver: f64,
    /// The time on every follower, for replicating the audit record.
    pub replica: f64,
}

impl RoleCosts {
    /// The requests per second for each core of a machine, if callers use the followers evenly and
    /// the busiest node's CPU is the limit. The leader's time is assumed to grow by `replica` with
    /// each follower beyond the measured two, because it must send that follower every record.
    pub fn projected_rate(self, nodes: u32) -> f64 {
        let followers = f64::from(nodes - 1);
        let leader = self.leader + (followers - 2.0) * self.replica;
        1e6 / leader.max(self.replica + self.receiver / followers)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn projection_is_limited_by_the_busiest_node() {
        let rates =
            |costs: RoleCosts| [3, 5].map(|nodes| format!("{:.0}", costs.projected_rate(nodes)));
        assert_eq!(
            rates(RoleCosts { leader: 80.0, receiver: 20.0, replica: 10.0 }),
            ["12500", "10000"]
        );
        assert_eq!(
            rates(RoleCosts { leader: 20.0, receiver: 760.0, replica: 10.0 }),
            ["2564", "5000"]
        );
    }
}
