//! Signs checkpoints of the audit log. The leader signs with the log key. Each member cosigns the
//! root hash that it computed itself with its HSM identity key, so the leader alone cannot forge a
//! history.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::Duration;

use crypto::note::{LogSigner, Verifier};
use model::{AuditLog, Cosign, SealHead, view};
use model_types::NodeId;
use pipeline::Error;
use tokio::time::Instant;
use trust::MemberStatement;

use crate::peer_protocol::{AuditPeerRequest, AuditPeerResponse};
use crate::service::{AuditService, commit_deadline};

/// The minimum interval between cosigning rounds. It limits HSM load however many callers are
/// waiting.
const COSIGN_INTERVAL_MIN: Duration = Duration::from_secs(1);

/// The leader's cached checkpoint signer, and the time when it last signed.
#[derive(Default)]
pub(crate) struct CheckpointState {
    signer: Option<LogSigner>,
    signed_at: Option<Instant>,
}

impl AuditService {
    pub(crate) async fn sign_checkpoint_if_due(
        &self,
        state: &mut CheckpointState,
    ) -> Result<(), Error> {
        if !self.local.is_leader() {
            *state = CheckpointState::default();
            return Ok(());
        }
        let (log, head) = self.log()?;
        let interval = self.checkpoint_interval()?;
        let is_due = self.shared.wants_checkpoint.swap(false, Ordering::Relaxed)
            || state.signed_at.is_none_or(|at| at.elapsed() >= interval);
        if !is_due || log.checkpoint.as_ref().is_some_and(|last| last.size == head.tree.size()) {
            return Ok(());
        }
        self.unwrapper.check()?;
        state.signed_at = Some(Instant::now());
        if state.signer.is_none() {
            state.signer = Some(self.load_log_key(&log).await?);
        }
        self.system.commit(SealHead { signed: None, offer: false }, commit_deadline()).await?;
        let signed = self.log()?.0.marked.zip(state.signer.as_ref());
        let signed = signed
            .map(|((size, root), signer)| (size, signer.sign(&log.checkpoint_of(size, root))));
        self.system.commit(SealHead { signed, offer: false }, commit_deadline()).await
    }

    pub(crate) fn checkpoint_interval(&self) -> Result<Duration, Error> {
        let settings = self.read(|view| view::audit_settings(view))?;
        Ok(Duration::from_millis(settings.checkpoint_interval.0))
    }

    pub(crate) async fn gather_cosignatures(&self, last: &mut Instant) -> Result<(), Error> {
        let (settings, cosigned) =
            self.read(|view| Ok((view::audit_settings(view)?, view::cosigned(view)?)))?;
        let is_wanted = cosigned.is_none() || self.shared.wants_cosigned.load(Ordering::Relaxed);
        let interval = if is_wanted {
            COSIGN_INTERVAL_MIN
        } else {
            Duration::from_millis(settings.cosign_interval.0)
        };
        let has_grown =
            self.log()?.0.checkpoint.map(|it| it.size) > cosigned.map(|it| it.head.size);
        if !self.local.is_leader() || !has_grown || last.elapsed() < interval {
            return Ok(());
        }
        *last = Instant::now();
        self.shared.wants_cosigned.store(false, Ordering::Relaxed);
        self.system.commit(SealHead { signed: None, offer: true }, commit_deadline()).await?;
        let log = self.log()?.0;
        let index = self.replica.status().applied_index;
        let (size, text) = proposed_checkpoint(&log)?;
        let cosigners =
            self.read(|view| view::cosigners(view))?.into_iter().map(|member| member.node);
        let others = cosigners.filter(|node| *node != self.local.node_id()).collect();
        let mut replies = self.call_peers(others, &AuditPeerRequest::Cosign { index }).await;
        replies.push((self.local.node_id(), self.cosign(index).await.ok()));
        let mut members = BTreeMap::new();
        for (node, reply) in replies {
            if let Some(AuditPeerResponse::Signature(signature)) = reply
                && self.verifier(&log, node).is_some_and(|key| key.verifies(&text, &signature))
            {
                members.insert(node, signature);
            }
        }
        self.system.commit(Cosign { size, members }, commit_deadline()).await?;
        // Waiting callers set the flag again during this round. Clear it, so that it starts no
        // extra round. A caller who needs a newer checkpoint will set it again.
        self.shared.wants_cosigned.store(false, Ordering::Relaxed);
        Ok(())
    }

    /// Signs the audit checkpoint that the leader proposed, once Raft entry `index` is applied. The
    /// text to sign is built from this node's own state, so the requester cannot choose the signed
    /// bytes.
    pub(crate) async fn cosign(&self, index: u64) -> Result<AuditPeerResponse, Error> {
        self.local.wait_applied(index, commit_deadline()).await?;
        // Signing needs no KEK, which an arbiter does not have.
        if !self.unwrapper.is_healthy() {
            return Err(Error::HsmUnavailable);
        }
        let (_, text) = proposed_checkpoint(&self.log()?.0)?;
        self.unwrapper
            .slot()
            .sign(text.into_bytes())
            .await
            .map(AuditPeerResponse::Signature)
            .map_err(wrapping::hsm_error)
    }

    pub(crate) fn request_checkpoint(&self, cosigned: bool) {
        self.shared.wants_checkpoint.store(true, Ordering::Relaxed);
        self.shared.wants_cosigned.fetch_or(cosigned, Ordering::Relaxed);
    }

    /// Returns the tree size and signed-note text of the newest checkpoint, or of the newest
    /// cosigned one.
    pub(crate) fn signed_note(&self, cosigned: bool) -> Result<Option<(u64, String)>, Error> {
        let (log, _) = self.log()?;
        let stored = if cosigned {
            self.read(|view| view::cosigned(view))?.map(|it| (it.head, it.members))
        } else {
            log.checkpoint.clone().map(|head| (head, BTreeMap::new()))
        };
        Ok(stored.map(|(head, members)| {
            let mut note = format!("{}\n{}", log.checkpoint_of(head.size, head.root), head.line);
            note.extend(
                members.iter().filter_map(|(node, signature)| {
                    Some(self.verifier(&log, *node)?.line(signature))
                }),
            );
            (head.size, note)
        }))
    }

    fn verifier(&self, log: &AuditLog, node: NodeId) -> Option<Verifier> {
        let member = self.read(|view| view::member(view, node)).ok()??;
        let statement: MemberStatement = trust::decode(&member.statement).ok()?;
        Some(Verifier::for_member(&log.origin(), node.0, &statement.identity))
    }
}

/// Returns the tree size and text of the audit checkpoint that members should cosign. The text
/// starts with the log's name (origin), which is validated here. A forged snapshot could otherwise
/// use the name to get arbitrary bytes signed by this node's identity key, which also signs TLS
/// handshakes.
fn proposed_checkpoint(log: &AuditLog) -> Result<(u64, String), Error> {
    let head = log.offered.as_ref().filter(|_| merkle_log::is_name(&log.origin()));
    let head = head.ok_or_else(|| Error::WrongState("no checkpoint is offered".into()))?;
    Ok((head.size, log.checkpoint_of(head.size, head.root).to_string()))
}
