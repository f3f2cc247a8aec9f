//! Tries each revocation and each ciphertext of a lost cluster on the restored one.

use std::sync::Arc;

use client::Client;
use futures_util::{StreamExt, stream};

use super::BackupLoad;
use crate::checks::restore::RestoredData;
use crate::history::{Action, History, Operation, Outcome};
use crate::workload::command::{Command, Credential};
use crate::workload::{Caller, Value};

/// How many keys [`decrypt_all`] reads at a time.
const CONCURRENT_KEYS: usize = 64;

impl BackupLoad {
    /// Reads back what `history` acknowledged. This enables the revoked keys and versions again.
    pub async fn read_back(&self, restored: &Client, history: &History) -> RestoredData {
        let caller = Caller::with_client(restored, 0, Arc::default(), 0);
        let values = self.state.acknowledged.values();
        let mut data = RestoredData::default();
        for (key, operations) in history.by_key() {
            let values: Vec<_> = values.iter().filter(|value| value.key == key).collect();
            if !values.is_empty() {
                read_key(&caller, &operations, &values, &mut data).await;
            }
        }
        let Some(value) = values.first() else { return data };
        let usage = Command::Decrypt(value.clone());
        for principal in self.state.credentials.lock().await.principals() {
            let revocation = history.0.iter().find(|operation| {
                operation.action.revokes_access()
                    && operation.principal.as_ref() == Some(&principal.name)
            });
            let credential = Credential::Principal(principal);
            let outcome = caller.send_with_retries(0, &usage, &credential).await.reply.outcome;
            match revocation {
                Some(revocation) => data.revocations.push((revocation.clone(), outcome)),
                None => data.working_principals += usize::from(outcome.is_ok()),
            }
        }
        data
    }
}

/// Decrypts the ciphertexts of the mixed workload, and enables each version that is disabled.
/// Returns the key and version of each ciphertext with the result.
pub async fn decrypt_all(
    restored: &Client,
    mut values: Vec<Value>,
    on_progress: impl Fn(usize),
) -> Vec<(String, Outcome)> {
    values.sort_by(|first, second| first.key.cmp(&second.key));
    let keys = values.chunk_by(|first, second| first.key == second.key).zip(1..);
    let mut results = stream::iter(keys)
        .map(|(values, number)| decrypt_with_key(restored, number, values))
        .buffer_unordered(CONCURRENT_KEYS);
    let mut decryptions = Vec::new();
    while let Some(of_key) = results.next().await {
        decryptions.extend(of_key);
        on_progress(decryptions.len());
    }
    decryptions
}

/// `number` must be unique, because it is part of the idempotency keys.
async fn decrypt_with_key(
    restored: &Client,
    number: u32,
    values: &[Value],
) -> Vec<(String, Outcome)> {
    let caller = Caller::with_client(restored, number, Arc::default(), 0);
    let mut decryptions = Vec::new();
    for value @ Value { key, version, .. } in values {
        let mut outcome = send(&caller, Command::Decrypt(value.clone())).await;
        if matches!(&outcome, Outcome::Refused(code) if code == "wrong_state") {
            for action in
                [Action::CancelDestruction, Action::Enable, Action::EnableVersion(*version)]
            {
                send(&caller, Command::manage(key, action)).await;
            }
            outcome = send(&caller, Command::Decrypt(value.clone())).await;
        }
        decryptions.push((format!("{key} v{version}"), outcome));
    }
    decryptions
}

/// Undoes the revocations of the key before it tries those of its versions, which they would hide.
async fn read_key(
    caller: &Caller,
    operations: &[&Operation],
    values: &[&Value],
    data: &mut RestoredData,
) {
    let key = &values[0].key;
    let manage = async |action| send(caller, Command::manage(key, action)).await;
    let decrypt = async |value: &Value| send(caller, Command::Decrypt(value.clone())).await;
    // Prefer the first acknowledged request. One with an unknown outcome may also need undoing.
    let find = |action: Action| {
        let requests = operations.iter().copied().filter(|operation| operation.action == action);
        requests.min_by_key(|request| (!request.outcome.is_ok(), request.returned)).cloned()
    };
    for (action, undo) in [
        (Action::ScheduleDestruction, Action::CancelDestruction),
        (Action::Disable, Action::Enable),
    ] {
        if let Some(revocation) = find(action) {
            data.revocations.push((revocation, manage(Action::Describe).await));
            manage(undo).await;
        }
    }
    // Cancelling a destruction leaves the key disabled.
    if find(Action::ScheduleDestruction).is_some() {
        manage(Action::Enable).await;
    }
    let mut values = values.to_vec();
    values.sort_by_key(|value| value.version);
    for values in values.chunk_by(|first, second| first.version == second.version) {
        let version = values[0].version;
        if let Some(revocation) = find(Action::DisableVersion(version)) {
            data.revocations.push((revocation, decrypt(values[0]).await));
            manage(Action::EnableVersion(version)).await;
        }
        for value in values {
            data.decryptions.push((format!("{key} v{version}"), decrypt(value).await));
        }
    }
}

async fn send(caller: &Caller, command: Command) -> Outcome {
    caller.send_with_retries(0, &command, &Credential::Initial).await.reply.outcome
}
