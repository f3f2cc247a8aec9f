//! Streams an evidence report or a destruction certificate from this node, and has the leader record its hashes.

use std::time::Duration;

use audit_service::AuditReader;
use backup_store::messages::BackupView;
use evidence_service::{ReportHashes, ReportOutput, ReportPart};
use model::Key;
use model_types::{Action, KeyName, Namespace};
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
use crate::requests::{PurgeCopies, RecordReport};
use crate::services::Services;

/// How long a certificate waits for members that are purging their files.
const PURGE_WAIT: Duration = Duration::from_mins(10);
/// A certificate stops waiting for a member that has missed this many polls in a row.
const MISSED_POLLS_MAX: u32 = 6;
const PURGE_POLL_INTERVAL: Duration = Duration::from_millis(500);

impl Dispatcher<Services> {
    /// Starts a report for the caller of `request`, who has opened `reader`.
    pub fn report(
        &self,
        request: &AdmittedRequest,
        reader: AuditReader,
        period: ReportPeriod,
        mut cluster: ReportCluster,
        backups: Option<&BackupView>,
    ) -> Result<mpsc::Receiver<ReportPart>, GatewayError> {
        request.check_action(Action::RecordReport)?;
        let writer = self.node().report_writer(reader);
        self.node().backups.report_drills(&mut cluster, backups)?;
        let (output, parts) = writer.begin_report(period)?;
        let dispatcher = self.clone();
        let request = RequestMetadata::clone(request);
        tokio::spawn(async move {
            let recorded = async {
                let _lock = writer.lock_reports(&output).await?;
                let report = writer.write_report(period, cluster, &output).await?;
                let leaf = dispatcher.record_report(request, report.hashes).await?;
                writer.prove_report(report, leaf, &output).await.map(|()| leaf)
            };
            let result = recorded.await;
            output.end(result).await;
        });
        Ok(parts)
    }

    /// Starts a certificate for a destroyed key. If `purge` is set, the members first purge their files.
    pub async fn certificate(
        &self,
        request: &AdmittedRequest,
        reader: AuditReader,
        namespace: &Namespace,
        name: &KeyName,
        purge: bool,
    ) -> Result<mpsc::Receiver<ReportPart>, GatewayError> {
        request.check_action(Action::RecordReport)?;
        let writer = self.node().report_writer(reader);
        let key = writer.destroyed_key(namespace, name)?;
        if purge {
            self.dispatch(request, &PurgeCopies {}).await?;
        }
        let (output, parts) = writer.begin_report(ReportPeriod::default())?;
        let dispatcher = self.clone();
        let request = RequestMetadata::clone(request);
        tokio::spawn(async move {
            let recorded = async {
                if purge {
                    dispatcher.wait_for_purge(&key, &output).await?;
                }
                let _lock = writer.lock_reports(&output).await?;
                let certificate = writer.write_certificate(key, &output).await?;
                let leaf = dispatcher.record_report(request, certificate.hashes).await?;
                writer.prove_report(certificate, leaf, &output).await.map(|()| leaf)
            };
            let result = recorded.await;
            output.end(result).await;
        });
        Ok(parts)
    }

    /// Waits until every member that responds has purged its copies of `key`. A timeout is no error,
    /// because the certificate lists the members that have not confirmed.
    async fn wait_for_purge(&self, key: &Key, output: &ReportOutput) -> Result<(), Error> {
        let started = Instant::now();
        let mut missed_polls = 0;
        while started.elapsed() < PURGE_WAIT && missed_polls < MISSED_POLLS_MAX {
            let copies =
                self.node().cluster.overview.residual_copies(key).await.unwrap_or_default();
            let is_purging = copies.kept_by != copies.old_data;
            if !is_purging && copies.unknown.is_empty() {
                break;
            }
            missed_polls = if is_purging { 0 } else { missed_polls + 1 };
            output.waiting("seconds of purging", started.elapsed().as_secs())?;
            tokio::time::sleep(PURGE_POLL_INTERVAL).await;
        }
        Ok(())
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
