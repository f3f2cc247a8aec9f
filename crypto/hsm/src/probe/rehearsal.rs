//! Takes a token through the life of a node, with the [`Slot`] and the deadlines of a server.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use aws_lc_rs::signature::{ECDSA_P256_SHA256_ASN1, UnparsedPublicKey};
use crypto::{GcmCiphertext, SecretBytes};

use super::report::{Finding, ProbeVerdict};
use super::scratch::ScratchNames;
use crate::error::{HsmError, OpenError};
use crate::fault::Fault;
use crate::kek::memory_kek::{self, MemoryKek};
use crate::keys::{GeneratedKek, KekId, NodeKeys, WrappedKey};
use crate::slot::{RewrapRequest, Slot};

const FIRST_START: &str = "first start";
const JOIN: &str = "KEK from another node";
const ROTATION: &str = "KEK rotation";
const RESTART: &str = "restart";
const SPEED: &str = "speed";
const REMOVAL: &str = "removal of test keys";

const AAD: &[u8] = b"strongroom probe";
const SPEED_ROUNDS: u32 = 200;
/// A token whose unwrap takes longer than this is reported as slow, because every key cache miss
/// pays that latency.
const SLOW_THRESHOLD: Duration = Duration::from_millis(20);

pub(super) struct Rehearsal<'a> {
    names: ScratchNames,
    /// The node whose key pairs are used.
    node: String,
    interrupted: &'a AtomicBool,
    findings: Vec<Finding>,
}

/// A key that must survive the rotation and the restart.
struct TestKey {
    plaintext: SecretBytes,
    wrapped: GcmCiphertext,
}

impl<'a> Rehearsal<'a> {
    pub(super) fn new(names: ScratchNames, interrupted: &'a AtomicBool) -> Self {
        Self { names, node: names.node(), interrupted, findings: Vec::new() }
    }

    /// Generates key pairs. If that fails, continues with those of `existing_node`, which needs no
    /// new ones.
    pub(super) async fn start(
        &mut self,
        slot: &Slot,
        existing_node: Option<&str>,
    ) -> Option<NodeKeys> {
        let names = self.names;
        let first_start = async {
            slot.remove_scratch_objects(names).await?;
            load_keys(slot, &names.node()).await
        };
        let keys = self.step(FIRST_START, "generated and tested two key pairs", first_start).await;
        let (None, Some(node)) = (&keys, existing_node) else { return keys };
        self.findings.last_mut()?.verdict = ProbeVerdict::Weak;
        node.clone_into(&mut self.node);
        self.step("start", "used the node's own key pairs instead", load_keys(slot, node)).await
    }

    /// Runs the other steps if there are `keys`, removes the test keys, and closes the slot.
    pub(super) async fn finish(
        mut self,
        slot: Slot,
        keys: Option<NodeKeys>,
        reopen: impl Fn() -> Result<Slot, OpenError>,
    ) -> Vec<Finding> {
        let mut slot = Some(slot);
        if let Some(keys) = keys {
            self.use_keks(&mut slot, &keys, &reopen).await;
        }
        for step in [FIRST_START, JOIN, ROTATION, RESTART, SPEED] {
            if self.findings.iter().all(|finding| finding.what != step) {
                self.findings.push(Finding::untested(step, "the probe did not get this far"));
            }
        }
        let removed = match slot.map_or_else(reopen, Ok) {
            Ok(slot) => {
                let removed = slot.remove_scratch_objects(self.names).await;
                slot.close().await;
                removed.map_err(|error| error.to_string())
            }
            Err(error) => Err(error.to_string()),
        };
        if let Err(reason) = removed {
            let label = self.names.node();
            let details =
                format!("{reason}; probe again, or delete the objects labelled {label}/*");
            self.findings.push(Finding::weak(REMOVAL, details));
        }
        self.findings
    }

    /// Leaves the slot that is open at the end, if any, in `open`.
    async fn use_keks(
        &mut self,
        open: &mut Option<Slot>,
        keys: &NodeKeys,
        reopen: &impl Fn() -> Result<Slot, OpenError>,
    ) -> Option<()> {
        let old = self.names.kek(1);
        let new = self.names.kek(2);
        let slot = open.as_ref()?;
        let joined = join(slot, keys, old);
        let key = self.step(JOIN, "stored it, and exchanged wrapped keys", joined).await?;
        let rotated = rotate(slot, keys, old, new, key);
        let key = self.step(ROTATION, "replaced the KEK and rewrapped a key", rotated).await?;
        let node = self.node.clone();
        let restart = async {
            if let Some(slot) = open.take() {
                slot.close().await;
            }
            let slot = open.insert(reopen().map_err(|error| HsmError::Device(error.to_string()))?);
            require(load_keys(slot, &node).await? == *keys, "it lost the stored key pairs")?;
            require(slot.has_kek(new).await?, "it lost the stored KEK")?;
            check_unwrap(slot, new, &key).await
        };
        self.step(RESTART, "logged in again and used the stored keys", restart).await?;
        let speed = measure(open.as_ref()?, new, &key).await;
        self.findings.push(speed.unwrap_or_else(|error| Finding::bad(SPEED, error.to_string())));
        Some(())
    }

    async fn step<T>(
        &mut self,
        name: &'static str,
        success: &str,
        work: impl Future<Output = Result<T, HsmError>>,
    ) -> Option<T> {
        if self.interrupted.load(Ordering::Relaxed) {
            return None;
        }
        let started = Instant::now();
        let result = work.await;
        self.findings.push(match &result {
            Ok(_) => Finding::good(name, format!("{success} in {:.1?}", started.elapsed())),
            Err(error) => Finding::bad(name, error.to_string()),
        });
        result.ok()
    }
}

async fn load_keys(slot: &Slot, node: &str) -> Result<NodeKeys, HsmError> {
    let keys = slot.node_keys(node).await?;
    let signature = slot.sign(AAD.to_vec()).await?;
    let public = UnparsedPublicKey::new(&ECDSA_P256_SHA256_ASN1, &keys.identity_spki);
    require(public.verify(AAD, &signature).is_ok(), "C_Sign returned an invalid signature")?;
    Ok(keys)
}

/// Receives a KEK from another implementation, as a node does in a join or a restore.
async fn join(slot: &Slot, keys: &NodeKeys, kek: KekId) -> Result<TestKey, HsmError> {
    let secret = slot.random(32).await?;
    let recipients = std::slice::from_ref(&keys.enrolment_spki);
    let generated =
        memory_kek::generate_kek(kek, &secret, recipients).map_err(Fault::into_error)?;
    import(slot, kek, generated).await?;
    let peer = MemoryKek::new(&secret)?;
    let wrapped = slot.generate_wrapped(kek, 32, AAD.to_vec()).await?;
    let plaintext = peer.open(&wrapped, AAD).map_err(|_| {
        HsmError::Device("other nodes cannot decrypt the result of its C_Encrypt".to_owned())
    })?;
    let wrapped = peer.seal(&plaintext, AAD).map_err(Fault::into_error)?;
    Ok(TestKey { plaintext, wrapped })
}

async fn rotate(
    slot: &Slot,
    keys: &NodeKeys,
    old: KekId,
    new: KekId,
    key: TestKey,
) -> Result<TestKey, HsmError> {
    import(slot, new, slot.generate_kek(new, vec![keys.enrolment_spki.clone()]).await?).await?;
    let wrapped = WrappedKey { kek: old, sealed: key.wrapped, aad: AAD.to_vec() };
    let request = RewrapRequest { wrapped, new_aad: AAD.to_vec() };
    let wrapped = slot.rewrap(new, vec![request]).await?.pop().flatten();
    let key = TestKey { plaintext: key.plaintext, wrapped: wrapped.ok_or(HsmError::Integrity)? };
    slot.destroy_kek(old).await?;
    require(!slot.has_kek(old).await?, "C_DestroyObject left the old KEK in the token")?;
    check_unwrap(slot, new, &key).await?;
    Ok(key)
}

async fn import(slot: &Slot, kek: KekId, generated: GeneratedKek) -> Result<(), HsmError> {
    for share in generated.shares {
        slot.import_kek(kek, share, generated.canary.clone()).await?;
    }
    require(slot.has_kek(kek).await?, "C_FindObjects does not find the stored KEK")
}

async fn check_unwrap(slot: &Slot, kek: KekId, key: &TestKey) -> Result<(), HsmError> {
    let unwrapped = slot.unwrap(kek, key.wrapped.clone(), AAD.to_vec()).await?;
    require(unwrapped.ct_eq(&key.plaintext), "C_Decrypt returned a wrong key")
}

/// Measures the average time to unwrap a key, using sequential calls.
async fn measure(slot: &Slot, kek: KekId, key: &TestKey) -> Result<Finding, HsmError> {
    let started = Instant::now();
    let mut rounds = 0;
    while rounds < SPEED_ROUNDS && started.elapsed() < SLOW_THRESHOLD * SPEED_ROUNDS {
        check_unwrap(slot, kek, key).await?;
        rounds += 1;
    }
    let average = started.elapsed() / rounds.max(1);
    let details = format!("{average:.1?} to unwrap a key, one call at a time");
    Ok(if average > SLOW_THRESHOLD {
        Finding::weak(SPEED, details)
    } else {
        Finding::good(SPEED, details)
    })
}

fn require(condition: bool, otherwise: &str) -> Result<(), HsmError> {
    if condition { Ok(()) } else { Err(HsmError::Device(otherwise.to_owned())) }
}
