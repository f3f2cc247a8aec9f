//! Streams an evidence report from this node, and has the leader record its hashes.

use audit_service::{AuditReader, ReportHashes, ReportPart};
use model_types::Action;
use pipeline::Error;
use tokio::sync::mpsc;
use tokio::time::Instant;
use values::report::{ReportCluster, ReportPeriod};

use super::Dispatcher;
use crate::admission::AdmittedRequest;
use crate::erased::TypedRequest;
use crate::error::GatewayError;
use crate::metadata::{RequestMetadata, Routing};
use crate::node::Node;
use crate::requests::RecordReport;
use crate::services::Services;

impl Dispatcher<Services> {
    /// Starts a report for the caller of `request`, who has opened `reader`.
    pub fn report(
        &self,
        request: &AdmittedRequest,
        reader: AuditReader,
        period: ReportPeriod,
        cluster: ReportCluster,
    ) -> Result<mpsc::Receiver<ReportPart>, GatewayError> {
        request.check_action(Action::RecordReport)?;
        let last_drill = self.node().cluster.backups.last_drill()?;
        let cluster = ReportCluster { last_drill, ..cluster };
        let (output, parts) = reader.begin_report(period)?;
        let (dispatcher, request) = (self.clone(), RequestMetadata::clone(request));
        tokio::spawn(async move {
            let recorded = async {
                let _lock = reader.lock_reports(&output).await?;
                let report = reader.write_report(period, cluster, &output).await?;
                let leaf = dispatcher.record_report(request, report.hashes).await?;
                reader.prove_report(report, leaf, &output).await.map(|()| leaf)
            };
            let result = recorded.await;
            output.end(result).await;
        });
        Ok(parts)
    }

    /// Returns the index of the audit record that holds the hashes.
    async fn record_report(
        &self,
        request: RequestMetadata,
        hashes: ReportHashes,
    ) -> Result<u64, Error> {
        // Use a new deadline, because writing the report may have outlasted the caller's.
        let request = RequestMetadata {
            operation: self.node().environment().new_operation_id()?,
            deadline: Instant::now() + self.options.request_timeout,
            routing: Routing::Leader,
            ..request
        };
        let typed = RecordReport { hashes };
        let body = typed.erase().0;
        let mut context = self.new_context(&request, body);
        match self.send_to_leader(&request, &mut context, body).await {
            Ok(_) => context.progress.leaf.ok_or(Error::OutcomeUnknown),
            Err(GatewayError::Service(error)) => Err(error),
            Err(_) => Err(Error::OutcomeUnknown),
        }
    }
}
