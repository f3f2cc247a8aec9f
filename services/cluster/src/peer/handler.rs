//! Handles RPCs from other nodes by dispatching each to the responsible service.

use std::sync::Arc;

use model_types::NodeId;
use pipeline::Error;
use transport::{PeerCaller, PeerRejection};

use crate::auto_bootstrap::{AutoAdmission, OperatorTakeover};
use crate::backups::ConnectedBackups;
use crate::cluster_ca::CertificateManager;
use crate::handles::Handles;
use crate::kek::{RewrapChecker, await_leader_import};
use crate::leadership::PreferredZone;
use crate::membership::drain::DrainCoordinator;
use crate::membership::joining::{AdmissionHandler, JoinHandler};
use crate::peer::discovery::AddressDiscovery;
use crate::peer::reporter::{MemberReport, MemberReporter};
use crate::protocol::{
    ConditionRpc, DigestReport, MESSAGE_PREFIX, MemberRequest, MemberResponse, NodeFacts, PeerRpc,
    RPC_PREFIX, ScalingRpc, encode_response,
};
use crate::purge::PurgeService;
use crate::status::condition::NodeCondition;

/// The server side of the cluster's peer RPCs.
#[derive(Clone, Debug)]
pub struct PeerHandler {
    pub(crate) handles: Handles,
    pub(crate) condition: NodeCondition,
    pub(crate) reporter: MemberReporter,
    pub(crate) certificates: CertificateManager,
    pub(crate) admissions: AdmissionHandler,
    pub(crate) join_handler: JoinHandler,
    pub(crate) backups: ConnectedBackups,
    pub(crate) slot: hsm::Slot,
    pub(crate) purges: Arc<PurgeService>,
    pub(crate) drain: DrainCoordinator,
    pub(crate) takeover: OperatorTakeover,
    pub(crate) auto_admission: AutoAdmission,
    pub(crate) discovery: AddressDiscovery,
    pub(crate) preferred_zone: PreferredZone,
    pub(crate) rewrap_checker: Arc<RewrapChecker>,
}

impl PeerHandler {
    /// Whether this node or its peer is an arbiter. Such a pair exchanges no client requests,
    /// credentials or certificates.
    pub fn involves_arbiter(&self, peer: NodeId) -> bool {
        self.handles.local.node().is_arbiter() || self.join_handler.roster.is_arbiter(peer)
    }

    /// Handles a request, other than a Raft message, from an authenticated cluster member. The
    /// first byte selects the message type.
    pub async fn handle_member(
        &self,
        from: NodeId,
        request: &[u8],
    ) -> Result<Vec<u8>, PeerRejection> {
        match request.split_first() {
            Some((&MESSAGE_PREFIX, message)) => self.handle_message(from, message).await,
            Some((&RPC_PREFIX, rpc)) => self.handle_rpc(from, rpc).await,
            Some(_) | None => Err(PeerRejection::Invalid("an unknown kind of message".into())),
        }
    }

    async fn handle_message(&self, from: NodeId, request: &[u8]) -> Result<Vec<u8>, PeerRejection> {
        let message =
            trust::decode(request).map_err(|error| PeerRejection::Invalid(error.to_string()))?;
        let reply = match self.reply(from, message).await {
            Ok(reply) => reply,
            Err(Error::NotLeader { leader }) => MemberResponse::NotLeader { leader },
            Err(error) => MemberResponse::Failed(error.to_string()),
        };
        Ok(trust::encode(&reply))
    }

    async fn reply(&self, from: NodeId, message: MemberRequest) -> Result<MemberResponse, Error> {
        let done = |()| MemberResponse::Done;
        match message {
            MemberRequest::Certify { .. }
            | MemberRequest::JoinRelay { .. }
            | MemberRequest::MakeBackup
                if self.involves_arbiter(from) =>
            {
                Err(Error::Forbidden)
            }
            MemberRequest::Status => Ok(MemberResponse::Status(Box::new(self.condition.status()))),
            MemberRequest::Clock => Ok(MemberResponse::Clock(self.handles.local.now())),
            MemberRequest::Format => {
                Ok(MemberResponse::Format { most: self.handles.local.node().format_max })
            }
            MemberRequest::AcknowledgeEpoch { epoch } => {
                await_leader_import(&self.handles, &self.slot, epoch).await?;
                self.reporter.commit(from, MemberReport::Acknowledged(epoch)).await.map(done)
            }
            MemberRequest::ForgotEpoch { epoch } => {
                self.reporter.commit(from, MemberReport::Destroyed(epoch)).await.map(done)
            }
            MemberRequest::MoveMember { api_address, peer_address, zone } => {
                self.discovery.check(from, &peer_address).await?;
                let report = MemberReport::Moved { api_address, peer_address, zone };
                self.reporter.commit(from, report).await.map(done)
            }
            MemberRequest::Certify { spki, names } => {
                self.certificates.sign(from, &spki, &names).await.map(MemberResponse::Certificate)
            }
            MemberRequest::JoinRelay { spki, request } => {
                let request = trust::decode(&request)
                    .map_err(|error| Error::Invalid(error.to_string().into()))?;
                let response = self.admissions.handle(&spki, request).await;
                Ok(MemberResponse::Join(trust::encode(&response)))
            }
            MemberRequest::Barrier => {
                Ok(MemberResponse::Barrier(self.handles.local.barrier().await?))
            }
            MemberRequest::BackupStatus => Ok(MemberResponse::BackupStatus(self.backups.status())),
            MemberRequest::Recovery => Ok(MemberResponse::Recovery(self.condition.recovery())),
            MemberRequest::LogStart => {
                Ok(MemberResponse::LogStart { from: self.condition.log_start_index() })
            }
            MemberRequest::MakeBackup => self.backups.begin().map(done),
        }
    }

    async fn handle_rpc(&self, from: NodeId, request: &[u8]) -> Result<Vec<u8>, PeerRejection> {
        let rpc =
            trust::decode(request).map_err(|error| PeerRejection::Invalid(error.to_string()))?;
        Ok(match rpc {
            PeerRpc::Drain(rpc) => encode_response(self.drain.handle(from, rpc).await),
            PeerRpc::Scaling(ScalingRpc::Expected) => {
                let none = || Error::WrongState("no [bootstrap] is configured here".into());
                encode_response(self.auto_admission.expected_names().ok_or_else(none))
            }
            PeerRpc::Condition(ConditionRpc::Warnings) => {
                encode_response(Ok(self.condition.warnings().lines()))
            }
            PeerRpc::Condition(ConditionRpc::Settled) => {
                encode_response(Ok(self.condition.is_settled()))
            }
            PeerRpc::Condition(ConditionRpc::CanLead) => {
                encode_response(Ok(self.preferred_zone.can_lead()))
            }
            PeerRpc::Locate(announcement) => {
                encode_response(self.discovery.handle_announcement(from, announcement).await)
            }
            PeerRpc::Relay(announcement) => {
                let moved = announcement.node;
                encode_response(self.discovery.handle_announcement(moved, announcement).await)
            }
            PeerRpc::TakeOver(_)
            | PeerRpc::RecordBackup(_)
            | PeerRpc::Facts
            | PeerRpc::Chain(_)
            | PeerRpc::CheckRewrap(_)
            | PeerRpc::SuspendToken
            | PeerRpc::RejectShare(_)
                if self.involves_arbiter(from) =>
            {
                encode_response::<()>(Err(Error::Forbidden))
            }
            PeerRpc::RecordBackup(backup) => {
                encode_response(self.backups.commit_record(from, *backup).await)
            }
            PeerRpc::RecordPurge { through, has_old_data } => {
                encode_response(self.purges.commit(from, through, has_old_data).await)
            }
            PeerRpc::Chain(rpc) => encode_response(self.backups.handle(from, rpc).await),
            PeerRpc::CheckRewrap(check) => encode_response(self.rewrap_checker.handle(check).await),
            PeerRpc::SuspendToken => encode_response(self.rewrap_checker.suspend_token(from)),
            PeerRpc::RejectShare(epoch) => {
                encode_response(self.reporter.record_rejected_share(from, epoch))
            }
            PeerRpc::Digests => encode_response(Ok(DigestReport::of(&self.handles.replica))),
            PeerRpc::Facts => encode_response(Ok(self.facts())),
            PeerRpc::TakeOver(rpc) => encode_response(self.takeover.handle(rpc).await),
        })
    }

    pub(crate) fn facts(&self) -> NodeFacts {
        NodeFacts {
            hsm_model: self.slot.info().model,
            backup_interval_ms: self.backups.status().interval_ms,
            unrecorded_backup: self.backups.newest_unrecorded(),
        }
    }

    /// Handles a request on the join channel, where the caller may not be a cluster member.
    pub async fn handle_join(
        &self,
        from: PeerCaller,
        request: &[u8],
    ) -> Result<Vec<u8>, PeerRejection> {
        self.join_handler.handle(from, request).await
    }
}
