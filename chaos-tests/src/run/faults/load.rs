//! Takes processor time from nodes: with a quota, or with a tenant's expensive requests.

use futures_util::future::join_all;
use tokio::time::Instant;

use super::Injection;
use crate::cpu_quota::CpuQuota;
use crate::greedy::{GreedyRequest, GreedyTenant};
use crate::run::RunError;
use crate::run::node::ManagedNode;

const GREEDY_SIZE: usize = 100;
const GREEDY_CALLERS: usize = 4;

impl Injection<'_> {
    pub(super) async fn limit_cpu(&mut self, percent: u8) -> Result<(), RunError> {
        let processes = self.nodes().filter_map(ManagedNode::process_id);
        let quotas: Result<Vec<_>, _> =
            processes.map(|id| CpuQuota::new(id, percent.into())).collect();
        let _quotas = quotas
            .map_err(|error| RunError::Unsupported(format!("needs root and cgroups: {error}")))?;
        self.hold().await;
        Ok(())
    }

    pub(super) async fn run_greedy_tenant(&mut self) -> Result<(), RunError> {
        let name = format!("greedy-{}", self.run.recorder.now());
        self.run.print("  creating its keys, tokens and policies");
        let root = self.run.cluster.client.with_deadline(std::time::Duration::from_mins(2));
        let tenant = GreedyTenant::create(&root, &name, GREEDY_SIZE).await;
        let tenant = tenant
            .map_err(|error| RunError::Unsupported(format!("cannot create the tenant: {error}")))?;
        self.record.started = self.run.recorder.now();
        let end = Instant::now() + self.scheduled.duration;
        let requests =
            self.targets.iter().flat_map(|node| GreedyRequest::ALL.map(|kind| (*node, kind)));
        let floods = requests
            .map(async |(node, kind)| (kind, tenant.flood(node, kind, GREEDY_CALLERS, end).await));
        let (outcomes, ()) = tokio::join!(join_all(floods.collect::<Vec<_>>()), self.hold());
        for (kind, counts) in outcomes {
            let counts: Vec<_> =
                counts.iter().map(|(outcome, count)| format!("{count} {outcome}")).collect();
            self.observe(format!("{kind:?}: {}", counts.join(", ")));
        }
        Ok(())
    }
}
