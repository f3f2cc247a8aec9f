//! Connects the evidence service to the audit service.

use std::sync::Arc;

use audit_service::AuditReader;
use evidence_service::{Auditor, ReportWriter};
use futures_util::future::BoxFuture;
use pipeline::Error;
use values::AuditEntry;
use values::audit::AuditSigners;

use super::Services;

#[derive(Debug)]
struct Reader(AuditReader);

impl Services {
    /// Returns a report writer for the caller who has opened `reader` on the whole cluster.
    pub(crate) fn report_writer(&self, reader: AuditReader) -> ReportWriter {
        self.evidence.writer(Arc::new(Reader(reader)))
    }
}

impl Auditor for Reader {
    fn principal(&self) -> &str {
        self.0.principal()
    }

    fn is_still_authorized(&self) -> bool {
        self.0.is_still_authorized()
    }

    fn checkpoint(
        &self,
        min_size: u64,
        cosigned: bool,
    ) -> BoxFuture<'_, Result<Option<(u64, String)>, Error>> {
        Box::pin(self.0.checkpoint(min_size, cosigned, true))
    }

    fn entry(&self, leaf: u64) -> BoxFuture<'_, Result<AuditEntry, Error>> {
        Box::pin(self.0.entry(leaf))
    }

    fn signers(&self) -> Result<AuditSigners, Error> {
        self.0.signers()
    }
}
