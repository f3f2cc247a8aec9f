//! Requests that manage audit sinks and witnesses, and prune the audit log.

use access_service::Listed;
use audit_service::Prune;
use audit_service::messages::{self, Sink, SinkTransport, Witness, WitnessConfig};
use model_types::Action;
use pipeline::{Changed, Error, Invocation, Page, Seen};
use serde::{Deserialize, Serialize};

use super::execute::ServiceRequest;
use crate::node::RequestKind;
use crate::services::Services;

/// Creates an audit sink.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct CreateSink {
    pub new: messages::CreateSink,
    #[serde(default, skip_serializing_if = "SinkTransport::is_default")]
    pub transport: SinkTransport,
}

impl ServiceRequest for CreateSink {
    const ACTION: Action = Action::CreateSink;
    const KIND: RequestKind = RequestKind::Change;
    type Response = Changed<Sink>;

    async fn handle(
        &self,
        services: &Services,
        context: &mut Invocation,
    ) -> Result<Self::Response, Error> {
        services.audit.create_sink(context, &self.new, &self.transport).await
    }
}

/// Lists the audit sinks.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ListSinks {
    pub page: Page,
}

impl ServiceRequest for ListSinks {
    const ACTION: Action = Action::ListSinks;
    const KIND: RequestKind = RequestKind::Read;
    type Response = Listed<Sink>;

    async fn handle(
        &self,
        services: &Services,
        context: &mut Invocation,
    ) -> Result<Self::Response, Error> {
        services.audit.sinks(context, &self.page).await
    }
}

/// Reads an audit sink.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ShowSink {
    pub id: String,
}

impl ServiceRequest for ShowSink {
    const ACTION: Action = Action::ShowSink;
    const KIND: RequestKind = RequestKind::Read;
    type Response = Seen<Sink>;

    async fn handle(
        &self,
        services: &Services,
        context: &mut Invocation,
    ) -> Result<Self::Response, Error> {
        services.audit.sink(context, &self.id).await
    }
}

/// Updates an audit sink.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct UpdateSink {
    pub id: String,
    pub patch: messages::UpdateSink,
    #[serde(default, skip_serializing_if = "SinkTransport::is_default")]
    pub transport: SinkTransport,
}

impl ServiceRequest for UpdateSink {
    const ACTION: Action = Action::UpdateSink;
    const KIND: RequestKind = RequestKind::Change;
    type Response = Changed<Sink>;

    async fn handle(
        &self,
        services: &Services,
        context: &mut Invocation,
    ) -> Result<Self::Response, Error> {
        services.audit.update_sink(context, &self.id, &self.patch, &self.transport).await
    }
}

/// Deletes an audit sink.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct DeleteSink {
    pub id: String,
}

impl ServiceRequest for DeleteSink {
    const ACTION: Action = Action::DeleteSink;
    const KIND: RequestKind = RequestKind::Change;
    type Response = Changed<()>;

    async fn handle(
        &self,
        services: &Services,
        context: &mut Invocation,
    ) -> Result<Self::Response, Error> {
        services.audit.delete_sink(context, &self.id).await
    }
}

/// Lists the audit log witnesses.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ListWitnesses {}

impl ServiceRequest for ListWitnesses {
    const ACTION: Action = Action::ListWitnesses;
    const KIND: RequestKind = RequestKind::Read;
    type Response = Seen<Vec<Witness>>;

    async fn handle(
        &self,
        services: &Services,
        context: &mut Invocation,
    ) -> Result<Self::Response, Error> {
        services.audit.witnesses(context).await
    }
}

/// Updates the audit log witnesses.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct UpdateWitnesses {
    pub witnesses: Vec<WitnessConfig>,
}

impl ServiceRequest for UpdateWitnesses {
    const ACTION: Action = Action::UpdateWitnesses;
    const KIND: RequestKind = RequestKind::Change;
    type Response = Changed<Vec<Witness>>;

    async fn handle(
        &self,
        services: &Services,
        context: &mut Invocation,
    ) -> Result<Self::Response, Error> {
        services.audit.set_witnesses(context, &self.witnesses).await
    }
}

/// Deletes old records from the audit log.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct PruneAudit {
    pub prune: Prune,
}

impl ServiceRequest for PruneAudit {
    const ACTION: Action = Action::PruneAudit;
    const KIND: RequestKind = RequestKind::Change;
    type Response = Changed<u64>;

    async fn handle(
        &self,
        services: &Services,
        context: &mut Invocation,
    ) -> Result<Self::Response, Error> {
        services.audit.prune(context, &self.prune).await
    }
}
