//! Bundles the node's services and implements [`Node`] for them.

mod backups;
mod certificates;
mod doctor;
mod evidence;

use std::net::IpAddr;
use std::time::Duration;

use access_service::AccessService;
use audit_service::AuditService;
use backup_service::{BackupService, ScheduledBackups};
use certificate_service::CertificateService;
use cluster_service::ClusterServices;
use doctor_service::Doctor;
use evidence_service::EvidenceService;
use key_service::KeyService;
use model_types::{Action, KeyId, NodeId};
use opaque_arc::OpaqueArc;
use pipeline::{
    AuditRecorder, CallerRequests, Credential, Environment, Error, FollowerRecords, LocalState,
    Pipeline, RemoteVerdict, RequestContext,
};
use telemetry::stages::{self, Stage};
use tokio::sync::watch;
use tokio::time::Instant;

pub use self::backups::new_backup_service;
pub use self::certificates::new_certificate_service;
pub(crate) use self::doctor::cluster_report;
pub use self::doctor::new_doctor;
use crate::erased::{DecodedRequest, EncodedRequest, ErasedRequest, ErasedResponse};
use crate::monitor::RequestMonitor;
use crate::node::{Node, Record, ResponseFuture};
use crate::requests::{execute, registry};

/// The services that handle requests on this node. Clones share them.
#[derive(Clone, Debug)]
pub struct Services {
    pub(crate) local: LocalState,
    pub(crate) requests: CallerRequests,
    pub(crate) recorder: AuditRecorder,
    pub(crate) keys: KeyService,
    pub(crate) certificates: OpaqueArc<CertificateService>,
    pub(crate) access: AccessService,
    pub(crate) approvals: approval_service::ApprovalService,
    pub(crate) cluster: OpaqueArc<ClusterServices>,
    pub(crate) backups: OpaqueArc<BackupService>,
    pub(crate) doctor: OpaqueArc<Doctor>,
    pub(crate) audit: AuditService,
    pub(crate) evidence: OpaqueArc<EvidenceService>,
    pub(crate) issuer_url: Option<std::sync::Arc<str>>,
    monitor: OpaqueArc<RequestMonitor>,
}

/// The services that the node creates itself, because it runs their background tasks.
#[derive(Debug)]
pub struct ServiceParts {
    pub keys: KeyService,
    pub certificates: CertificateService,
    pub access: AccessService,
    pub cluster: ClusterServices,
    pub backups: ScheduledBackups,
    pub doctor: Doctor,
    pub audit: AuditService,
}

impl Services {
    /// Bundles the node's services. The fields are private, so protocol crates can reach the
    /// services only through the dispatcher.
    pub fn new(pipeline: &Pipeline, parts: ServiceParts) -> Self {
        let ServiceParts { keys, certificates, access, cluster, backups, doctor, audit } = parts;
        Self {
            local: pipeline.local.clone(),
            requests: pipeline.requests.clone(),
            recorder: pipeline.recorder.clone(),
            keys,
            certificates: OpaqueArc::new(certificates.with_audit_log(audit.log_view())),
            access,
            approvals: approval_service::ApprovalService::new(
                pipeline.local.clone(),
                pipeline.requests.clone(),
            ),
            cluster: OpaqueArc::new(cluster),
            backups: OpaqueArc::new(backups.service().clone()),
            doctor: OpaqueArc::new(doctor),
            evidence: OpaqueArc::new(EvidenceService::new(
                pipeline.local.clone(),
                pipeline.requests.clone(),
                audit.log_view(),
                audit.operators(),
            )),
            audit,
            issuer_url: None,
            monitor: OpaqueArc::new(RequestMonitor::default()),
        }
    }

    /// Sets the URL under which this node issues OpenID tokens.
    #[must_use]
    pub fn with_issuer_url(self, url: Option<&str>) -> Self {
        Self { issuer_url: url.map(Into::into), ..self }
    }

    /// Logs slow requests and exports traces through `monitor`.
    #[must_use]
    pub fn with_monitor(self, monitor: RequestMonitor) -> Self {
        Self { monitor: OpaqueArc::new(monitor), ..self }
    }

    /// If the caller's JWT has an unknown signing key, fetches the issuer's keys. Returns whether
    /// there are new ones.
    pub(crate) async fn refresh_issuer_keys(&self, context: &mut RequestContext) -> bool {
        match context.progress.take_issuer_to_refresh() {
            Some(issuer) => {
                let _stage = stages::enter(Stage::Authorization);
                self.access.refresh_for_unknown_key(&issuer).await
            }
            None => false,
        }
    }
}

impl Node for Services {
    fn id(&self) -> NodeId {
        self.local.node_id()
    }

    fn watch_leader(&self) -> watch::Receiver<Option<(u64, NodeId)>> {
        self.local.watch_leader()
    }

    fn api_address(&self, node: NodeId) -> Option<String> {
        self.local.api_address(node)
    }

    fn monitor(&self) -> &RequestMonitor {
        &self.monitor
    }

    fn node_name(&self, node: NodeId) -> Option<String> {
        // A joining node is not in its own copy of the state yet.
        if node == self.id() {
            Some(self.local.node().name.clone())
        } else {
            self.local.node_label(node).name
        }
    }

    fn key_by_id(&self, id: KeyId) -> Result<Option<model::Key>, Error> {
        Ok(self.local.read(|view| model::view::key_by_id(view, id))?)
    }

    fn is_starting(&self) -> bool {
        self.local.is_starting()
    }

    fn environment(&self) -> &Environment {
        self.local.environment()
    }

    fn knows(&self, credential: &Credential) -> bool {
        self.requests.recognizes(credential)
    }

    fn state_format(&self) -> Result<u16, Error> {
        self.local.state_format()
    }

    fn is_migrated(&self) -> bool {
        self.local.is_migrated()
    }

    fn record<'a>(
        &'a self,
        record: &'a Record,
        context: &'a mut RequestContext,
    ) -> ResponseFuture<'a, u64> {
        let Record { action, about: attributes, ending } = record;
        // The audit record must describe the client's original request, not this internal request
        // to record it.
        context.action = *action;
        context.attributes = attributes.clone();
        let kind = crate::node::audit_kind(*action);
        Box::pin(async move {
            if let Some(verification) = self.verify_signature(context) {
                verification.await?;
            }
            match self.recorder.record_remote(context, kind, ending).await {
                Err(Error::Unauthenticated) if self.refresh_issuer_keys(context).await => {
                    self.recorder.record_remote(context, kind, ending).await
                }
                recorded => recorded,
            }
        })
    }

    fn may_compute_as_follower(&self) -> bool {
        self.local.may_compute_as_follower()
    }

    async fn commit_for_follower(
        &self,
        from: NodeId,
        mut groups: Vec<FollowerRecords>,
    ) -> Vec<RemoteVerdict> {
        self.verify_follower_signatures(&mut groups).await;
        self.recorder.commit_for_follower(from, groups).await
    }

    fn knows_from(&self, credential: &Credential, source: Option<IpAddr>) -> bool {
        self.requests.recognizes_from(credential, source)
    }

    fn barrier(&self) -> ResponseFuture<'_, u64> {
        Box::pin(self.local.barrier())
    }

    fn wait_applied(&self, index: u64, until: Instant) -> ResponseFuture<'_, ()> {
        Box::pin(self.local.wait_applied(index, until))
    }

    fn count_request(&self, request: audit_service::CountedRequest) {
        self.audit.count_request(request);
    }

    fn count_unauthenticated(&self, source: Option<IpAddr>) {
        self.recorder.counts().count_unauthenticated(source);
    }

    fn was_removed(&self) -> bool {
        self.cluster.condition.exclusion_reason().is_some()
    }

    fn leader_contact_age(&self) -> Option<Duration> {
        self.local.time_since_leader_contact()
    }

    fn decode(action: Action, body: EncodedRequest<'_>) -> Option<DecodedRequest<Self>> {
        registry::decode(action, body)
    }

    fn execute<'a>(
        &'a self,
        request: ErasedRequest<'a, Self>,
        context: &'a mut RequestContext,
    ) -> ResponseFuture<'a, ErasedResponse> {
        execute::execute(self, request.0, context)
    }
}
