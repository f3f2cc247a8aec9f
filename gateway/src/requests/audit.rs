//! Requests that manage audit sinks and witnesses, and prune the audit log.

use access_service::ListPage;
use audit_service::PruneRequest;
use pipeline::{ChangeResponse, Page, ReadResponse, RequestTarget};
use values::audit::{self, Sink, SinkTransport, Witness, WitnessConfig};

use super::declare::requests;

requests! {
    |request, services, context|

    /// Creates an audit sink.
    CreateSink {
        new: audit::CreateSink,
        #[serde(default, skip_serializing_if = "SinkTransport::is_default")]
        transport: SinkTransport,
    } -> ChangeResponse<Sink>,
        on RequestTarget::Cluster,
        services.audit.create_sink(context, &request.new, &request.transport);

    /// Lists the audit sinks.
    ListSinks { page: Page } -> ListPage<Sink>,
        on RequestTarget::Cluster, services.audit.list_sinks(context, &request.page);

    /// Reads an audit sink.
    ShowSink { id: String } -> ReadResponse<Sink>,
        on RequestTarget::Cluster, services.audit.show_sink(context, &request.id);

    /// Updates an audit sink.
    UpdateSink {
        id: String,
        patch: audit::UpdateSink,
        #[serde(default, skip_serializing_if = "SinkTransport::is_default")]
        transport: SinkTransport,
    } -> ChangeResponse<Sink>,
        on RequestTarget::Cluster,
        services.audit.update_sink(context, &request.id, &request.patch, &request.transport);

    /// Deletes an audit sink.
    DeleteSink { id: String } -> ChangeResponse<()>,
        on RequestTarget::Cluster, services.audit.delete_sink(context, &request.id);

    /// Lists the witnesses: the external services that cosign audit log checkpoints.
    ListWitnesses {} -> ReadResponse<Vec<Witness>>,
        on RequestTarget::Cluster, services.audit.list_witnesses(context);

    /// Replaces the list of witnesses: the external services that cosign audit log checkpoints.
    UpdateWitnesses { witnesses: Vec<WitnessConfig> } -> ChangeResponse<Vec<Witness>>,
        on RequestTarget::Cluster, services.audit.set_witnesses(context, &request.witnesses);

    /// Deletes old records from the audit log.
    PruneAudit { prune: PruneRequest } -> ChangeResponse<u64>,
        on RequestTarget::Cluster, services.audit.prune(context, &request.prune);
}
