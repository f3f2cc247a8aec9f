//! Handles RPCs from other nodes by dispatching each to the responsible service.

use model_types::NodeId;
use pipeline::Error;
use transport::{Caller, Refusal};

use crate::auto_bootstrap::{Takeover, Unattended};
use crate::backup::ScheduledBackups;
use crate::ca::Certificates;
use crate::handles::Handles;
use crate::membership::drain::Leaving;
use crate::membership::joining::{Admissions, Reception};
use crate::peer::discovery::Whereabouts;
use crate::peer::reporter::{Report, Reporter};
use crate::protocol::{
    ConditionErrand, ERRAND_PREFIX, Errand, LANE_PREFIX, Message, Reply, ScalingErrand, reply,
};
use crate::status::condition::Condition;

/// The server side of the cluster's peer RPCs.
#[derive(Clone, Debug)]
pub struct Answering {
    pub(crate) handles: Handles,
    pub(crate) condition: Condition,
    pub(crate) reporter: Reporter,
    pub(crate) certificates: Certificates,
    pub(crate) admissions: Admissions,
    pub(crate) reception: Reception,
    pub(crate) backups: ScheduledBackups,
    pub(crate) leaving: Leaving,
    pub(crate) takeover: Takeover,
    pub(crate) unattended: Unattended,
    pub(crate) whereabouts: Whereabouts,
}

impl Answering {
    /// Handles a member's request on the forward channel. The first byte selects the message type.
    pub async fn member(&self, from: NodeId, request: &[u8]) -> Result<Vec<u8>, Refusal> {
        match request.split_first() {
            Some((&LANE_PREFIX, message)) => self.message(from, message).await,
            Some((&ERRAND_PREFIX, errand)) => self.errand(from, errand).await,
            Some(_) | None => Err(Refusal::Invalid("an unknown kind of message".into())),
        }
    }

    async fn message(&self, from: NodeId, request: &[u8]) -> Result<Vec<u8>, Refusal> {
        let message =
            trust::decode(request).map_err(|error| Refusal::Invalid(error.to_string()))?;
        let reply = match self.reply(from, message).await {
            Ok(reply) => reply,
            Err(Error::NotLeader { leader }) => Reply::NotLeader { leader },
            Err(error) => Reply::Failed(error.to_string()),
        };
        Ok(trust::encode(&reply))
    }

    async fn reply(&self, from: NodeId, message: Message) -> Result<Reply, Error> {
        let done = |()| Reply::Done;
        match message {
            Message::Status => Ok(Reply::Status(Box::new(self.condition.status()))),
            Message::Clock => Ok(Reply::Clock(self.handles.local.now())),
            Message::Format => Ok(Reply::Format { most: self.handles.local.node().format_max }),
            Message::AcknowledgeEpoch { epoch } => {
                self.reporter.write_down(from, Report::Acknowledged(epoch)).await.map(done)
            }
            Message::ForgotEpoch { epoch } => {
                self.reporter.write_down(from, Report::Forgot(epoch)).await.map(done)
            }
            Message::MoveMember { api_address, peer_address, zone } => {
                self.whereabouts.check(from, &peer_address).await?;
                let report = Report::Moved { api_address, peer_address, zone };
                self.reporter.write_down(from, report).await.map(done)
            }
            Message::Certify { spki, names } => {
                self.certificates.sign(from, &spki, &names).await.map(Reply::Certificate)
            }
            Message::JoinRelay { spki, request } => {
                let request = trust::decode(&request)
                    .map_err(|error| Error::Invalid(error.to_string().into()))?;
                let answer = self.admissions.answer(&spki, request).await;
                Ok(Reply::Join(trust::encode(&answer)))
            }
            Message::Barrier => Ok(Reply::Barrier(self.handles.local.barrier().await?)),
            Message::BackupStatus => Ok(Reply::BackupStatus(self.backups.status())),
            Message::Recovery => Ok(Reply::Recovery(self.condition.recovery())),
            Message::Keeps => Ok(Reply::Keeps { from: self.condition.keeps_from() }),
            Message::MakeBackup => self.backups.begin().map(done),
        }
    }

    async fn errand(&self, from: NodeId, request: &[u8]) -> Result<Vec<u8>, Refusal> {
        let errand = trust::decode(request).map_err(|error| Refusal::Invalid(error.to_string()))?;
        Ok(match errand {
            Errand::Leaving(errand) => reply(self.leaving.answer(from, errand).await),
            Errand::Scaling(ScalingErrand::Expected) => {
                let none = || Error::WrongState("no [bootstrap] is configured here".into());
                reply(self.unattended.expected_names().ok_or_else(none))
            }
            Errand::Condition(ConditionErrand::Warnings) => {
                reply(Ok(self.condition.warnings().lines()))
            }
            Errand::Condition(ConditionErrand::Settled) => reply(Ok(self.condition.is_settled())),
            Errand::Locate(here) => reply(self.whereabouts.look(from, here).await),
            Errand::TakeOver(errand) => reply(self.takeover.answer(errand).await),
        })
    }

    /// Handles a request on the join channel, where the caller may not be a cluster member.
    pub async fn join(&self, from: Caller, request: &[u8]) -> Result<Vec<u8>, Refusal> {
        self.reception.answer(from, request).await
    }
}
