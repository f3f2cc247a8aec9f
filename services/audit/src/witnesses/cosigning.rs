//! The leader submits member-signed checkpoints to each witness for cosigning, together with a
//! consistency proof.

use std::sync::atomic::Ordering;

use audit_search::proofs;
use crypto::note::Verifier;
use merkle_log::proof::consistency_path;
use model::{KeepCosignature, SignedHead, Witness, WitnessCosignature, view};
use model_types::Span;
use outbound::{SendError, Url, WitnessResponse, add_checkpoint};
use pipeline::Error;

use crate::metrics::WITNESSES_FAILING;
use crate::peer_protocol::DeliveryTarget;
use crate::service::{AuditService, commit_deadline};
use crate::workers::{DeliveryError, POLL_INTERVAL, RetryTracker, WorkerSet};

/// How often a checkpoint is submitted to a witness, unless a caller is waiting for a cosignature.
const SUBMIT_INTERVAL: Span = Span(60_000);

impl AuditService {
    /// While this node is the leader, keeps one task running per witness. Runs until the future is
    /// dropped.
    pub(crate) async fn run_witnesses(&self) {
        WITNESSES_FAILING.set(0_u64);
        let mut workers = WorkerSet::new();
        loop {
            let all = self.read(|view| view::witnesses(view)).unwrap_or_default().into_iter();
            let tasks = all
                .filter(|_| self.local.is_leader())
                .map(|(it, _)| (it.clone(), self.clone().run_witness(it)));
            workers.reconcile(tasks.collect()).await;
            pipeline::next_poll(POLL_INTERVAL).await;
        }
    }

    async fn run_witness(self, witness: Witness) {
        let mut attempts = RetryTracker::new(&self, DeliveryTarget::Witness(witness.name.clone()));
        loop {
            match self.update_witness(&witness).await {
                Ok(()) => attempts.succeeded(),
                Err(error) => attempts.failed(error).await,
            }
            pipeline::next_poll(POLL_INTERVAL).await;
        }
    }

    async fn update_witness(&self, witness: &Witness) -> Result<(), DeliveryError> {
        let (all, cosigned) =
            self.read(|view| Ok((view::witnesses(view)?, view::cosigned(view)?)))?;
        let Some(((_, last), cosigned)) =
            all.into_iter().find(|(it, _)| it == witness).zip(cosigned)
        else {
            return Ok(());
        };
        let is_due = last.size == 0
            || last.size < self.shared.wants_witnessed.load(Ordering::Relaxed)
            || last.at.plus(SUBMIT_INTERVAL) <= self.local.now().max(cosigned.head.at);
        // Try to save the hashes for this witness's next consistency proof. Ignore a failure,
        // because they can be recomputed unless that part of the audit log is pruned or missing on
        // this node.
        drop(self.save_proof_start(witness, &last).await);
        if is_due && last.size < cosigned.head.size {
            let signature = self.request_cosignature(witness, &last, &cosigned.head).await?;
            let change = KeepCosignature {
                vkey: witness.vkey.clone(),
                size: cosigned.head.size,
                signature,
                proof_start: Vec::new(),
            };
            self.system.commit(change, commit_deadline()).await?;
        }
        Ok(())
    }

    async fn request_cosignature(
        &self,
        witness: &Witness,
        last: &WitnessCosignature,
        head: &SignedHead,
    ) -> Result<Vec<u8>, DeliveryError> {
        let url = self.decrypt_url(&witness.url).await?;
        let url = Url::parse(&url, None, &self.options.hosts).map_err(SendError::from)?;
        let url =
            url.with_proxy(self.options.witness_proxy.as_ref().or(self.options.proxy.as_ref()));
        let text = self.log()?.0.checkpoint_of(head.size, head.root).to_string();
        let mut old = last.size;
        let mut start = &last.proof_start[..];
        // If the witness last saw a different tree size than we assumed, retry once with a
        // consistency proof from that size. This happens if one of its responses was lost, or if it
        // lost its own state.
        for _ in 0..2 {
            let path = consistency_path(old, head.size);
            let saved_hashes =
                if head.size >= self.replica.audit().segment_of(old).end { start } else { &[] };
            let rest = path.into_iter().skip(saved_hashes.len()).collect();
            let proof =
                [saved_hashes, &self.with_files(move |files| proofs::hashes(files, rest)).await?]
                    .concat();
            match add_checkpoint(&url, old, &proof, &format!("{text}\n{}", head.line)).await? {
                WitnessResponse::Cosigned(lines) => {
                    let key = Verifier::parse_witness(&witness.vkey);
                    return key
                        .and_then(|key| key.find_signature(&lines, &text))
                        .ok_or(DeliveryError::Unsigned);
                }
                WitnessResponse::Knows(size) if size <= head.size => (old, start) = (size, &[]),
                WitnessResponse::Knows(_) => break,
            }
        }
        Err(SendError::Forked.into())
    }

    /// Saves the Merkle hashes that the witness's next consistency proof needs from the log segment
    /// where its last cosigned checkpoint ends. The proof can then be built even after that segment
    /// is pruned. Does nothing until the segment is complete; only complete segments are pruned.
    async fn save_proof_start(
        &self,
        witness: &Witness,
        last: &WitnessCosignature,
    ) -> Result<(), Error> {
        let segment = self.replica.audit().segment_of(last.size);
        if last.size == segment.start
            || !last.proof_start.is_empty()
            || self.log()?.1.tree.size() < segment.end
        {
            return Ok(());
        }
        let mut path = consistency_path(last.size, segment.end);
        path.retain(|leaves| segment.contains(&leaves.start));
        let proof_start = self.with_files(move |files| proofs::hashes(files, path)).await?;
        let change = KeepCosignature {
            vkey: witness.vkey.clone(),
            size: last.size,
            signature: last.signature.clone(),
            proof_start,
        };
        self.system.commit(change, commit_deadline()).await
    }

    pub(crate) fn request_witness_update(&self) -> Result<(), Error> {
        let size = self.read(|view| view::cosigned(view))?.map_or(0, |it| it.head.size);
        self.shared.wants_witnessed.fetch_max(size, Ordering::Relaxed);
        Ok(())
    }

    /// Returns each witness's signature line for the checkpoint of this size, or `None` if the
    /// witness has not cosigned it.
    pub(crate) fn witness_lines(&self, size: u64) -> Result<Vec<Option<String>>, Error> {
        let line = |(witness, last): (Witness, WitnessCosignature)| {
            Some(
                Verifier::parse_witness(&witness.vkey)
                    .filter(|_| last.size == size)?
                    .line(&last.signature),
            )
        };
        Ok(self.read(|view| view::witnesses(view))?.into_iter().map(line).collect())
    }
}
