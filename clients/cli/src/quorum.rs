//! What is lost when a cluster has no leader, as one node that still answers sees it.

use std::fmt;
use std::time::Duration;

use client::Error;
use serde::Serialize;
use wire::{ClusterStatus, Code, NodeId, Role, Time};

use crate::{Failure, Global};

/// How long an explanation may take. The command has waited already.
const PATIENCE: Duration = Duration::from_secs(3);

#[derive(Debug, Eq, PartialEq, Serialize)]
pub(crate) struct Loss {
    /// The voters that do not answer.
    lost: Vec<Lost>,
    /// How many voters answer, of how many.
    answering: usize,
    nodes: usize,
}

#[derive(Debug, Eq, PartialEq, Serialize)]
struct Lost {
    id: NodeId,
    name: String,
    /// Absent when the node that was asked does not know.
    #[serde(skip_serializing_if = "Option::is_none")]
    since: Option<Time>,
}

impl Loss {
    pub(crate) fn of(seen: &ClusterStatus) -> Self {
        let voters = || seen.nodes.iter().filter(|node| node.role != Some(Role::Learner));
        let silent = voters().filter(|node| node.phase.is_none());
        let lost: Vec<_> = silent
            .map(|node| Lost { id: node.id, name: node.name.clone(), since: node.last_contact })
            .collect();
        let nodes = voters().count();
        Self { answering: nodes - lost.len(), lost, nodes }
    }

    /// What the operator should do.
    pub(crate) fn next_step(&self) -> &'static str {
        if self.answering >= self.needed() {
            "an election takes seconds. If this lasts, check that the nodes can reach each other's peer \
             port, and run `strongroom health` on each"
        } else {
            "start the nodes that do not answer, or repair the network: the cluster then resumes by itself. \
             If they are lost for good, see `strongroom recover --help`"
        }
    }

    fn needed(&self) -> usize {
        self.nodes / 2 + 1
    }
}

/// One line.
impl fmt::Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { lost, answering, nodes } = self;
        if *answering >= self.needed() {
            return write!(
                f,
                "no leader: {answering} of {nodes} nodes answer, but elected none yet"
            );
        }
        let name = |lost: &Lost| match lost.since {
            Some(at) => format!("{} (id {}, since {at})", lost.name, lost.id),
            None => format!("{} (id {})", lost.name, lost.id),
        };
        let names = lost.iter().map(name).collect::<Vec<_>>().join(", ");
        let needed = self.needed();
        write!(
            f,
            "no quorum: no answer from {names}; {answering} of {nodes} nodes answer, {needed} are needed"
        )
    }
}

/// Says what is lost, where a request failed because there is no leader.
pub(crate) async fn explain(failure: Failure, global: &Global) -> Failure {
    let Failure::Client(Error::Problem(mut problem)) = failure else { return failure };
    if problem.code == Code::NoLeader
        && let Ok(client) = global.client()
        && let Ok(seen) = client.with_deadline(PATIENCE).stale_cluster().await
        && seen.leader.is_none()
    {
        problem.detail = Some(Loss::of(&seen).to_string());
        // The line says it all. The request did nothing that a log would tell more about.
        problem.request_id = None;
    }
    Failure::Client(Error::Problem(problem))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::cluster;

    #[test]
    fn one_line_says_what_is_lost_and_since_when() {
        let mut seen = cluster();
        assert!(Loss::of(&seen).to_string().starts_with("no leader: 3 of 3 nodes answer"));
        seen.nodes[1].phase = None;
        assert!(Loss::of(&seen).to_string().starts_with("no leader: 2 of 3 nodes answer"));
        (seen.nodes[2].phase, seen.nodes[2].last_contact) = (None, None);
        let learner = wire::NodeStatus { role: Some(Role::Learner), ..seen.nodes[0].clone() };
        seen.nodes.push(learner);
        assert_eq!(
            Loss::of(&seen).to_string(),
            "no quorum: no answer from kms-3 (id 2, since 2026-07-01T00:00:00.000Z), kms-2 (id 3); 1 of \
             3 nodes answer, 2 are needed"
        );
    }
}
