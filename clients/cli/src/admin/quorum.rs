//! Explains why a cluster has no leader, using the status from a node that still responds.

use std::fmt;
use std::time::Duration;

use client::Error;
use serde::Serialize;
use wire::{ClusterStatus, Code, NodeId, Role, Time};

use crate::{CliError, GlobalOptions};

/// The time limit for the diagnostic request. It is short because the failed command has already
/// waited.
const DIAGNOSIS_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Debug, Eq, PartialEq, Serialize)]
pub(crate) struct QuorumReport {
    /// The voters that do not respond.
    lost: Vec<UnreachableVoter>,
    /// The number of voters that respond, out of a total of `nodes`.
    answering: usize,
    nodes: usize,
}

#[derive(Debug, Eq, PartialEq, Serialize)]
struct UnreachableVoter {
    id: NodeId,
    name: String,
    /// The time of the last contact, if the queried node knows it.
    #[serde(skip_serializing_if = "Option::is_none")]
    since: Option<Time>,
}

impl QuorumReport {
    pub(crate) fn from_status(status: &ClusterStatus) -> Self {
        let voters = || status.nodes.iter().filter(|node| node.role != Some(Role::Learner));
        let unresponsive = voters().filter(|node| node.phase.is_none());
        let lost: Vec<_> = unresponsive
            .map(|node| UnreachableVoter {
                id: node.id,
                name: node.name.clone(),
                since: node.last_contact,
            })
            .collect();
        let nodes = voters().count();
        Self { answering: nodes - lost.len(), lost, nodes }
    }

    /// Returns advice on how to restore the cluster's leader or quorum.
    pub(crate) fn next_step(&self) -> &'static str {
        if self.answering >= self.quorum_size() {
            "an election takes seconds. If this lasts, check that the nodes can reach each other's peer \
             port, and run `strongroom health` on each"
        } else {
            "start the nodes that do not answer, or repair the network: the cluster then resumes by itself. \
             If they are lost for good, see `strongroom recover --help`"
        }
    }

    fn quorum_size(&self) -> usize {
        self.nodes / 2 + 1
    }
}

/// Summarizes the missing leader or quorum in one line.
impl fmt::Display for QuorumReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { lost, answering, nodes } = self;
        if *answering >= self.quorum_size() {
            return write!(
                f,
                "no leader: {answering} of {nodes} nodes answer, but have not elected one yet"
            );
        }
        let name = |lost: &UnreachableVoter| match lost.since {
            Some(at) => format!("{} (id {}, since {at})", lost.name, lost.id),
            None => format!("{} (id {})", lost.name, lost.id),
        };
        let names = lost.iter().map(name).collect::<Vec<_>>().join(", ");
        let needed = self.quorum_size();
        write!(
            f,
            "no quorum: no answer from {names}; {answering} of {nodes} nodes answer, {needed} are needed"
        )
    }
}

/// Adds the list of unreachable voters to a `no_leader` error.
pub(crate) async fn explain(failure: CliError, global: &GlobalOptions) -> CliError {
    let CliError::Client(Error::Problem(mut problem)) = failure else { return failure };
    if problem.code == Code::NoLeader
        && let Ok(client) = global.client()
        && let Ok(status) = client.with_deadline(DIAGNOSIS_TIMEOUT).stale_cluster().await
        && status.leader.is_none()
    {
        problem.detail = Some(QuorumReport::from_status(&status).to_string());
        // Omit the request id: the server's log has nothing to add for this error.
        problem.request_id = None;
    }
    CliError::Client(Error::Problem(problem))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::cluster;

    #[test]
    fn summary_lists_unreachable_voters() {
        let mut status = cluster();
        assert!(
            QuorumReport::from_status(&status)
                .to_string()
                .starts_with("no leader: 3 of 3 nodes answer")
        );
        status.nodes[1].phase = None;
        assert!(
            QuorumReport::from_status(&status)
                .to_string()
                .starts_with("no leader: 2 of 3 nodes answer")
        );
        (status.nodes[2].phase, status.nodes[2].last_contact) = (None, None);
        let learner = wire::NodeStatus { role: Some(Role::Learner), ..status.nodes[0].clone() };
        status.nodes.push(learner);
        assert_eq!(
            QuorumReport::from_status(&status).to_string(),
            "no quorum: no answer from kms-3 (id 2, since 2026-07-01T00:00:00.000Z), kms-2 (id 3); 1 of \
             3 nodes answer, 2 are needed"
        );
    }
}
