//! Fetches the cluster status, possibly stale, and evaluates it for `status --check`.

use client::{Client, Error};
use wire::{ClusterStatus, Code};

use crate::Failure;
use crate::admin::quorum::Loss;

pub(super) enum Seen {
    /// The current status, from the leader.
    Whole(Box<ClusterStatus>),
    /// One node's possibly stale status, and the error from querying the leader, if that was tried.
    Part(Box<ClusterStatus>, Option<Error>),
    Nothing(Error),
}

impl Seen {
    /// Fetches the status from the leader, or from any node if there is no leader.
    pub(super) async fn by_all(client: &Client) -> Self {
        let error = match client.cluster().await {
            Ok(cluster) => return Self::Whole(Box::new(cluster)),
            Err(error) => error,
        };
        // Also fall back after a timeout: a node that is waiting for a leader may respond too late.
        if matches!(error.code(), None | Some(Code::NoLeader))
            && let Ok(cluster) = client.stale_cluster().await
        {
            return Self::Part(Box::new(cluster), Some(error));
        }
        Self::Nothing(error)
    }

    pub(super) async fn by_one(client: &Client) -> Self {
        match client.stale_cluster().await {
            Ok(cluster) => Self::Part(Box::new(cluster), None),
            Err(error) => Self::Nothing(error),
        }
    }

    /// Reports the unreachable voters if the cluster has no leader.
    pub(super) fn loss(&self) -> Option<Loss> {
        match self {
            Self::Part(cluster, _) if cluster.leader.is_none() => Some(Loss::of(cluster)),
            Self::Whole(_) | Self::Part(..) | Self::Nothing(_) => None,
        }
    }

    /// Fails unless the cluster serves, and would still serve after the loss of a node.
    pub(super) fn check(&self) -> Result<(), Failure> {
        if let Self::Whole(cluster) = self
            && let Some(line) = crate::admin::overview::attention::exposed_keys(cluster)
        {
            return Err(Failure::Unfit(line));
        }
        match self {
            Self::Whole(cluster) if cluster.survives.nodes > 0 => Ok(()),
            Self::Whole(_) => {
                Err(Failure::Unfit("the cluster would not survive the loss of a node".to_owned()))
            }
            // The node knows a leader, which either is unreachable or was elected between the two
            // requests.
            Self::Part(cluster, Some(error)) if cluster.leader.is_some() => {
                Err(error.clone().into())
            }
            Self::Part(cluster, _) => Err(Failure::Unfit(Loss::of(cluster).to_string())),
            Self::Nothing(error) => Err(error.clone().into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use wire::Problem;

    use super::*;
    use crate::testing::cluster;

    #[test]
    fn a_cluster_passes_that_serves_and_survives_a_loss() {
        let seen = Box::new(cluster());
        assert!(Seen::Whole(seen.clone()).check().is_ok());
        assert_eq!(Seen::Part(seen.clone(), None).check().unwrap_err().code(), 2);
        let silent = || Error::Unreachable { tried: Vec::new(), maybe_done: false };
        let mut led = seen.clone();
        led.leader = Some(led.nodes[0].id);
        assert_eq!(Seen::Part(led, Some(silent())).check().unwrap_err().code(), 3);
        let mut fragile = seen;
        fragile.survives.nodes = 0;
        assert_eq!(Seen::Whole(fragile).check().unwrap_err().code(), 2);
        let refused = Error::from(Problem::new(Code::Forbidden));
        assert_eq!(Seen::Nothing(refused).check().unwrap_err().code(), 2);
        assert_eq!(Seen::Nothing(silent()).check().unwrap_err().code(), 3);
    }
}
