//! Decides which pods the simulated `StatefulSet` controller creates and deletes next.
//!
//! This follows Kubernetes' `pkg/controller/statefulset/stateful_set_control.go` for
//! `podManagementPolicy: Parallel`: one call of [`sync`] is one pass of `updateStatefulSet`.
//! `OrderedReady` is not modelled. Like the real controller, it deletes pods directly and ignores
//! any `PodDisruptionBudget`.

/// Identifies a pod template by its index in the `StatefulSet`'s revision history.
pub type Revision = usize;

/// The desired state of a `StatefulSet`.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct DesiredState {
    pub replicas: usize,
    pub update: UpdateStrategy,
    /// The revision of the last completed rolling update.
    pub current: Revision,
    pub newest: Revision,
}

/// The `updateStrategy` of a `StatefulSet`.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum UpdateStrategy {
    OnDelete,
    Rolling { partition: usize, unavailable_max: usize },
}

/// An existing pod, as observed by the controller.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct ObservedPod {
    pub ordinal: usize,
    pub revision: Revision,
    pub ready: bool,
    /// The pod has been deleted but has not exited yet.
    pub terminating: bool,
}

/// How a rolling update picks its next pod. Kubernetes changed this with the
/// `MaxUnavailableStatefulSet` feature gate.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum RolloutRules {
    /// Kubernetes 1.29 to 1.36, except 1.35.0 to 1.35.3: a rolling update waits only for pods with
    /// higher ordinals.
    Before137,
    /// Kubernetes 1.37 and later: every unavailable pod counts against `maxUnavailable`.
    From137,
}

/// An action that the controller takes on a pod.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub enum Step {
    Create { ordinal: usize, revision: Revision },
    Delete { ordinal: usize },
}

/// Runs one reconciliation pass and returns the pods to create and delete.
pub fn sync(desired: &DesiredState, pods: &[ObservedPod], rules: RolloutRules) -> Vec<Step> {
    let mut steps = Vec::new();
    // Create all missing pods at once, as the `Parallel` policy does. For the rest of this pass
    // they count as not ready.
    let replicas: Vec<ObservedPod> = (0..desired.replicas)
        .map(|ordinal| {
            pods.iter().find(|pod| pod.ordinal == ordinal).copied().unwrap_or_else(|| {
                let revision = revision_of_new(desired, ordinal);
                steps.push(Step::Create { ordinal, revision });
                ObservedPod { ordinal, revision, ready: false, terminating: false }
            })
        })
        .collect();
    // Delete all pods beyond the replica count at once, like Kubernetes' `processCondemned`.
    let mut condemned: Vec<&ObservedPod> =
        pods.iter().filter(|pod| pod.ordinal >= desired.replicas && !pod.terminating).collect();
    condemned.sort_by_key(|pod| std::cmp::Reverse(pod.ordinal));
    steps.extend(condemned.into_iter().map(|pod| Step::Delete { ordinal: pod.ordinal }));

    let UpdateStrategy::Rolling { partition, unavailable_max } = desired.update else {
        return steps;
    };
    let candidates = replicas.iter().skip(partition).rev();
    match rules {
        RolloutRules::Before137 => steps.extend(next_before_137(desired.newest, candidates)),
        RolloutRules::From137 => {
            let unavailable = replicas.iter().filter(|pod| is_unavailable(pod)).count();
            steps.extend(next_from_137(
                desired.newest,
                candidates,
                unavailable_max.saturating_sub(unavailable),
            ));
        }
    }
    steps
}

/// Returns the revision for a newly created pod: the newest, unless its ordinal is below the update
/// partition. Mirrors Kubernetes' `newVersionedStatefulSetPod`.
fn revision_of_new(desired: &DesiredState, ordinal: usize) -> Revision {
    match desired.update {
        UpdateStrategy::Rolling { partition, .. } if ordinal < partition => desired.current,
        UpdateStrategy::Rolling { .. } | UpdateStrategy::OnDelete => desired.newest,
    }
}

/// The rolling update rule before Kubernetes 1.37: delete the outdated pod with the highest
/// ordinal, unless a pod above it is unavailable.
fn next_before_137<'a>(
    newest: Revision,
    candidates: impl Iterator<Item = &'a ObservedPod>,
) -> Option<Step> {
    for pod in candidates {
        if pod.revision != newest && !pod.terminating {
            return Some(Step::Delete { ordinal: pod.ordinal });
        }
        if is_unavailable(pod) {
            return None;
        }
    }
    None
}

/// The rolling update rule from Kubernetes 1.37 (`updateStatefulSetAfterInvariantEstablished`):
/// replace outdated pods at once if they are already unavailable, and otherwise only within
/// `budget`.
fn next_from_137<'a>(
    newest: Revision,
    candidates: impl Iterator<Item = &'a ObservedPod>,
    budget: usize,
) -> Vec<Step> {
    let (unavailable, serving): (Vec<&ObservedPod>, Vec<&ObservedPod>) = candidates
        .filter(|pod| pod.revision != newest && !pod.terminating)
        .partition(|pod| is_unavailable(pod));
    let next = unavailable.into_iter().chain(serving.into_iter().take(budget));
    next.map(|pod| Step::Delete { ordinal: pod.ordinal }).collect()
}

fn is_unavailable(pod: &ObservedPod) -> bool {
    !pod.ready || pod.terminating
}

/// Whether a rolling update has finished: every pod is ready and on the newest revision. Mirrors
/// Kubernetes' `completeRollingUpdate`.
pub fn is_complete(desired: &DesiredState, pods: &[ObservedPod]) -> bool {
    matches!(desired.update, UpdateStrategy::Rolling { .. })
        && pods.iter().all(|pod| pod.ready && !pod.terminating && pod.revision == desired.newest)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Parses pods from a line such as `1r 2n -`: a revision followed by `r` (ready), `n` (not
    /// ready) or `t` (terminating). `-` is a missing pod.
    fn pods(line: &str) -> Vec<ObservedPod> {
        let pod = |(ordinal, word): (usize, &str)| {
            let (revision, state) = word.split_at(1);
            (word != "-").then(|| ObservedPod {
                ordinal,
                revision: revision.parse().expect("a revision"),
                ready: state == "r",
                terminating: state == "t",
            })
        };
        line.split(' ').enumerate().filter_map(pod).collect()
    }

    fn steps(replicas: usize, line: &str, rules: RolloutRules) -> String {
        let update = UpdateStrategy::Rolling { partition: 0, unavailable_max: 1 };
        let desired = DesiredState { replicas, update, current: 1, newest: 2 };
        let steps = sync(&desired, &pods(line), rules).into_iter().map(|step| match step {
            Step::Create { ordinal, revision } => format!("+{ordinal}:{revision}"),
            Step::Delete { ordinal } => format!("-{ordinal}"),
        });
        steps.collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn pods_are_created_and_replaced_in_kubernetes_order() {
        // Columns: replicas, pods, expected steps before Kubernetes 1.37, expected steps from 1.37.
        let table = [
            (3, "- - -", "+0:2 +1:2 +2:2", "+0:2 +1:2 +2:2"),
            (3, "2r 2r 2r", "", ""),
            (3, "1r 1r 1r", "-2", "-2"),
            (3, "1r 1r 1t", "", ""),
            // A missing pod is always recreated with the newest revision.
            (3, "1r 1r -", "+2:2", "+2:2"),
            (3, "1r 1r 2n", "", ""),
            (3, "1r 1r 2r", "-1", "-1"),
            (3, "1r 2r 2r", "-0", "-0"),
            // Before Kubernetes 1.37, an update deletes pod 2 even while pod 0 is down, which loses
            // quorum.
            (3, "1n 1r 1r", "-2", "-0"),
            (3, "2n 1r 1r", "-2", ""),
            (3, "1r 1n 1r", "-2", "-1"),
            (3, "1n 1r 2r", "-1", "-0"),
            // If no pod ever becomes ready, only Kubernetes 1.37 and later replace them all.
            (3, "1n 1n 1n", "-2", "-2 -1 -0"),
            (3, "1n 1n 2n", "", "-1 -0"),
            // Scaling creates or deletes all affected pods at once, before any update step.
            (5, "2r 2r 2r", "+3:2 +4:2", "+3:2 +4:2"),
            (3, "2r 2r 2r 2r 2r", "-4 -3", "-4 -3"),
            (3, "2r 2r 2r 2t 2t", "", ""),
            (3, "1r 1r 1r 1r", "-3 -2", "-3 -2"),
        ];
        for (replicas, line, before, from) in table {
            assert_eq!(
                steps(replicas, line, RolloutRules::Before137),
                before,
                "{replicas}: {line}"
            );
            assert_eq!(
                steps(replicas, line, RolloutRules::From137),
                from,
                "{replicas}: {line}, from 1.37"
            );
        }
    }

    #[test]
    fn pods_below_the_partition_are_not_updated() {
        let update = UpdateStrategy::Rolling { partition: 2, unavailable_max: 1 };
        let desired = DesiredState { replicas: 3, update, current: 1, newest: 2 };
        for rules in [RolloutRules::Before137, RolloutRules::From137] {
            let next = sync(&desired, &pods("1r - 1r"), rules);
            assert_eq!(next[0], Step::Create { ordinal: 1, revision: 1 });
            assert_eq!(sync(&desired, &pods("1r 1r 2r"), rules), []);
        }
    }

    #[test]
    fn on_delete_replaces_nothing_by_itself() {
        let desired =
            DesiredState { replicas: 3, update: UpdateStrategy::OnDelete, current: 1, newest: 2 };
        assert_eq!(sync(&desired, &pods("1r 1r 1n"), RolloutRules::Before137), []);
        let again = sync(&desired, &pods("1r 1r -"), RolloutRules::Before137);
        assert_eq!(again, [Step::Create { ordinal: 2, revision: 2 }]);
    }
}
