//! API calls for audit log sinks (external destinations) and witnesses (external cosigners).

use wire::{CreateSink, Sink, Sinks, UpdateSink, UpdateWitnesses, Witnesses};

use crate::request::encode;
use crate::{Client, Error};

const SINKS: &str = "/v1/audit/sinks";
const WITNESSES: &str = "/v1/audit/witnesses";

impl Client {
    /// Creates a sink: an external destination for audit records.
    pub async fn create_sink(&self, body: &CreateSink) -> Result<Sink, Error> {
        self.change(SINKS, Some(body)).await
    }

    /// Lists all audit sinks, which always fit on one page.
    pub async fn sinks(&self) -> Result<Sinks, Error> {
        self.read(SINKS).await
    }

    /// Returns an audit sink's settings and delivery progress.
    pub async fn sink(&self, id: &str) -> Result<Sink, Error> {
        self.read(&path(id)).await
    }

    /// Changes an audit sink's settings.
    pub async fn update_sink(&self, id: &str, body: &UpdateSink) -> Result<Sink, Error> {
        self.patch(&path(id), body).await
    }

    /// Deletes an audit sink.
    pub async fn delete_sink(&self, id: &str) -> Result<(), Error> {
        self.delete(&path(id)).await
    }

    /// Lists the external witnesses that cosign the audit log.
    pub async fn witnesses(&self) -> Result<Witnesses, Error> {
        self.read(WITNESSES).await
    }

    /// Replaces the list of audit log witnesses.
    pub async fn update_witnesses(&self, body: &UpdateWitnesses) -> Result<Witnesses, Error> {
        self.patch(WITNESSES, body).await
    }
}

fn path(id: &str) -> String {
    format!("{SINKS}/{}", encode(id))
}
