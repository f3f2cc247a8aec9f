//! Requests that summarize the cluster, its keys and the caller's permissions.

use std::collections::BTreeMap;

use access_service::messages::Permissions;
use key_service::{InventoryFilter, InventoryPage};
use model_types::{Action, KeyName};
use pipeline::{Error, Page, ReadResponse, RequestContext, RequestTarget};
use serde::{Deserialize, Serialize};
use values::Statistics;

use super::declare::requests;
use super::execute::ServiceRequest;
use crate::services::Services;

requests! {
    |request, services, context|

    /// Lists the keys of every namespace that the caller may read.
    ListInventory { filter: InventoryFilter, page: Page } -> ReadResponse<InventoryPage>,
        on RequestTarget::Cluster, services.keys.inventory(context, &request.filter, &request.page);

    /// Reads the last hour of operations, denials and latency.
    ShowStatistics {} -> ReadResponse<Statistics>,
        on RequestTarget::Cluster, services.audit.statistics(context);

    /// Lists what the caller may do.
    ShowPermissions { key: Option<KeyName> } -> ReadResponse<Permissions>,
        on RequestTarget::Cluster, services.access.permissions(context, request.key.as_ref());

    /// Looks up the names of tokens and machines.
    ShowPrincipalNames {
        principals: Vec<String>,
    } -> ReadResponse<BTreeMap<String, (model_types::Namespace, String)>>,
        on RequestTarget::Cluster, services.access.principal_names(context, &request.principals);
}

/// Writes the hashes of a report to the audit log. No route leads here: only the node that wrote the report
/// can make this request.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct RecordReport {
    pub(crate) hashes: evidence_service::ReportHashes,
}

impl ServiceRequest for RecordReport {
    const ACTION: Action = Action::RecordReport;
    type Response = ();

    async fn handle(&self, services: &Services, context: &mut RequestContext) -> Result<(), Error> {
        services.evidence.record_report(context, &self.hashes).await
    }
}
