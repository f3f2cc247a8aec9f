//! Requests that manage audit sinks and witnesses, and prune the audit log.

use access_service::ListPage;
use audit_service::PruneRequest;
use model_types::Action;
use pipeline::{ChangeResponse, Error, Page, ReadResponse, RequestContext};
use serde::{Deserialize, Serialize};
use values::audit::{self, Sink, SinkTransport, Witness, WitnessConfig};

use super::execute::ServiceRequest;
use crate::node::RequestKind;
use crate::services::Services;

/// Creates an audit sink.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct CreateSink {
    pub new: audit::CreateSink,
    #[serde(default, skip_serializing_if = "SinkTransport::is_default")]
    pub transport: SinkTransport,
}

impl ServiceRequest for CreateSink {
    const ACTION: Action = Action::CreateSink;
    const KIND: RequestKind = RequestKind::Change;
    type Response = ChangeResponse<Sink>;

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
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
    type Response = ListPage<Sink>;

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services.audit.list_sinks(context, &self.page).await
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
    type Response = ReadResponse<Sink>;

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services.audit.show_sink(context, &self.id).await
    }
}

/// Updates an audit sink.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct UpdateSink {
    pub id: String,
    pub patch: audit::UpdateSink,
    #[serde(default, skip_serializing_if = "SinkTransport::is_default")]
    pub transport: SinkTransport,
}

impl ServiceRequest for UpdateSink {
    const ACTION: Action = Action::UpdateSink;
    const KIND: RequestKind = RequestKind::Change;
    type Response = ChangeResponse<Sink>;

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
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
    type Response = ChangeResponse<()>;

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services.audit.delete_sink(context, &self.id).await
    }
}

/// Lists the witnesses: the external services that cosign audit log checkpoints.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ListWitnesses {}

impl ServiceRequest for ListWitnesses {
    const ACTION: Action = Action::ListWitnesses;
    const KIND: RequestKind = RequestKind::Read;
    type Response = ReadResponse<Vec<Witness>>;

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services.audit.list_witnesses(context).await
    }
}

/// Replaces the list of witnesses: the external services that cosign audit log checkpoints.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct UpdateWitnesses {
    pub witnesses: Vec<WitnessConfig>,
}

impl ServiceRequest for UpdateWitnesses {
    const ACTION: Action = Action::UpdateWitnesses;
    const KIND: RequestKind = RequestKind::Change;
    type Response = ChangeResponse<Vec<Witness>>;

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services.audit.set_witnesses(context, &self.witnesses).await
    }
}

/// Deletes old records from the audit log.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct PruneAudit {
    pub prune: PruneRequest,
}

impl ServiceRequest for PruneAudit {
    const ACTION: Action = Action::PruneAudit;
    const KIND: RequestKind = RequestKind::Change;
    type Response = ChangeResponse<u64>;

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        services.audit.prune(context, &self.prune).await
    }
}
