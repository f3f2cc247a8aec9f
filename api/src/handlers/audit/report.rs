//! The handlers for `POST /v1/audit/report` and `POST /v1/audit/erasure`.

use axum::body::Body;
use futures_util::stream;
use gateway::requests::ShowCluster;
use gateway::{Dispatcher, GatewayError, ReportPart, Services};
use model_types::{Action, KeyName, Namespace};
use pipeline::{Error, RequestTarget};
use tokio::sync::mpsc;
use values::report::{ReportCluster, ReportContinuousBackup, ReportHsm};
use wire::{Code, ReportLine};

use crate::handlers::cluster::status;
use crate::parse::request::RestRequest;
use crate::problem::{ApiError, Problem};
use crate::response::reply::StreamedReply;

pub(crate) async fn create(
    dispatcher: Dispatcher<Services>,
    call: RestRequest,
) -> Result<StreamedReply, ApiError> {
    let period = call.json_or_default()?;
    let reader =
        dispatcher.audit(&call.request, Action::MakeReport, RequestTarget::Cluster).await?;
    let status = match dispatcher.dispatch(&call.request, &ShowCluster {}).await {
        Err(GatewayError::Service(Error::Forbidden)) => {
            let detail = "a report has the cluster's status, so it also needs `show_cluster`";
            return Err(Problem::with_detail(Code::Forbidden, detail).into());
        }
        status => status?.value,
    };
    let backups = status.backups.clone();
    let cluster = cluster(status::to_response(status));
    let parts = dispatcher.report(&call.request, reader, period, cluster, backups.as_ref())?;
    Ok(stream_parts(parts, &call))
}

pub(crate) async fn certify_destruction(
    dispatcher: Dispatcher<Services>,
    call: RestRequest,
) -> Result<StreamedReply, ApiError> {
    let wire::CertifyDestruction { namespace, key, purge } = call.json()?;
    let namespace = namespace.map(Namespace::new).transpose();
    let namespace =
        namespace.map_err(|error| ApiError::invalid(format!("`namespace`: {error}")))?;
    let name = KeyName::new(key).map_err(|error| ApiError::invalid(format!("`key`: {error}")))?;
    let reader =
        dispatcher.audit(&call.request, Action::CertifyDestruction, RequestTarget::Cluster).await?;
    let namespace = namespace.unwrap_or_default();
    match dispatcher.certificate(&call.request, reader, &namespace, &name, purge).await {
        Err(GatewayError::Service(Error::Forbidden)) => {
            let detail = "a purge also needs `make_snapshot`: ask an operator to run `strongroom cluster purge`";
            Err(Problem::with_detail(Code::Forbidden, detail).into())
        }
        parts => Ok(stream_parts(parts?, &call)),
    }
}

fn stream_parts(parts: mpsc::Receiver<ReportPart>, call: &RestRequest) -> StreamedReply {
    let lines =
        stream::unfold((parts, call.request.id.clone()), |(mut parts, request_id)| async move {
            let line =
                serde_json::to_string(&line(parts.recv().await?, &request_id)).map(|it| it + "\n");
            Some((line, (parts, request_id)))
        });
    StreamedReply {
        flag: None,
        index: None,
        media_type: wire::JSON_LINES,
        bytes: None,
        body: Body::from_stream(lines),
    }
}

fn line(part: ReportPart, request_id: &str) -> ReportLine {
    match part {
        ReportPart::Progress(progress) => ReportLine::Progress(progress),
        ReportPart::Json(text) => ReportLine::Json(text),
        ReportPart::Html(text) => ReportLine::Html(text),
        ReportPart::End(Ok(leaf)) => ReportLine::Recorded(leaf),
        ReportPart::End(Err(error)) => {
            let interrupted = |_| {
                Problem::with_detail(
                    Code::NoLeader,
                    "the leader changed during the report: ask for it again",
                )
            };
            ReportLine::Problem(Box::new(
                ApiError::from(error).into_problem().unwrap_or_else(interrupted).item(request_id),
            ))
        }
    }
}

fn cluster(status: wire::ClusterStatus) -> ReportCluster {
    let known = |word| if let wire::Word::Known(level) = word { Some(level) } else { None };
    let hsm = |wire::NodeStatus { name, zone, hsm, protection, .. }| ReportHsm {
        node: name,
        zone,
        kind: hsm.as_ref().map(|it| it.kind.to_string()),
        state: hsm.as_ref().map(|it| it.state.to_string()),
        profile: hsm.map(|it| it.profile),
        protection: protection.and_then(known),
    };
    let backups = status.backups.unwrap_or_default();
    ReportCluster {
        id: status.cluster_id,
        lineage_id: status.lineage_id,
        hsms: status.nodes.into_iter().filter(|node| !node.arbiter).map(hsm).collect(),
        protection: status.protection.and_then(known),
        kek_epoch: status.kek.epoch,
        kek_made_at: status.kek.made_at,
        lost_hsms: status.exposures.into_iter().map(|it| it.name).collect(),
        recovery_kits: status.recovery_kits.into_iter().map(|it| it.name).collect(),
        last_backup_at: backups.last_verified_at,
        backup_failure: backups.failure,
        continuous_backup: backups.continuous.map(|chain| ReportContinuousBackup {
            complete_at: chain.complete_at,
            lag_seconds: chain.lag_seconds,
            recoverable: chain.recoverable,
            destination: chain.destination,
            failure: chain.failure,
        }),
        // The dispatcher adds these from the state.
        last_drill: None,
        drill_needed: None,
    }
}
