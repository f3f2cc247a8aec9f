//! Tests the JSON encoding of the API's requests and responses.

mod body;
mod distinct;
mod jwt;
mod options;
mod problem;
mod recipient;

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use wire::{
    Algorithm, Answer, Approve, CreateJoinToken, CreateKey, CreateToken, DataKeyRequest, Decrypt,
    Encrypt, Health, Input, Join, Key, ListKeys, Outcome, Patch, Reencrypt, ScheduleDestruction,
    SettingsPatch, TokenRole, TransferLeader, UpdateKey,
};

/// Deserializes `json` and asserts that serializing the result gives the same JSON.
fn round_trip<T: Serialize + DeserializeOwned>(json: &Value) -> T {
    let value: T =
        serde_json::from_str(&json.to_string()).unwrap_or_else(|e| panic!("{e}: {json}"));
    assert_eq!(&serde_json::to_value(&value).unwrap(), json);
    value
}

fn parse_error<T: DeserializeOwned>(json: &str) -> String {
    match serde_json::from_str::<T>(json) {
        Ok(_) => panic!("accepted {json}"),
        Err(error) => error.to_string(),
    }
}

#[test]
fn requests_round_trip() {
    round_trip::<CreateKey>(&json!({"name": "a"}));
    let key = round_trip::<CreateKey>(&json!({
        "name": "a", "algorithm": "chacha20-poly1305", "purpose": "encrypt_decrypt",
        "description": "d", "labels": {"team": "x"}, "rotation": {"period": "90d"},
        "exportable": false, "deletion_protection": true,
    }));
    assert_eq!(key.algorithm, Some(Algorithm::ChaCha20Poly1305));
    round_trip::<ScheduleDestruction>(&json!({"after": "36h"}));
    round_trip::<TransferLeader>(&json!({"to": 2}));
    round_trip::<Decrypt>(&json!({"ciphertext": "AQI=", "aad": "AQ=="}));
    round_trip::<Reencrypt>(&json!({"ciphertext": "AQI=", "to_key": "b", "to_aad": ""}));
    round_trip::<DataKeyRequest>(&json!({"bits": 256, "wrapped_only": true}));
    round_trip::<Approve>(&json!({"statement": "AQ==", "signature": "Ag=="}));
    round_trip::<CreateJoinToken>(&json!({"ttl": "1h", "role": "voter", "uses": 2}));
    let token = round_trip::<CreateToken>(&json!({"name": "ci", "ttl": "30d", "roles": ["user"]}));
    assert_eq!(token.roles, [TokenRole::User]);
}

#[test]
fn responses_round_trip() {
    round_trip::<Key>(&json!({
        "name": "a", "id": "00ff", "algorithm": "aes-256-gcm", "purpose": "encrypt_decrypt",
        "state": "destruction_scheduled", "primary_version": 2,
        "created_at": "2026-07-01T00:00:00.000Z", "updated_at": "2026-07-01T00:00:00.001Z",
        "description": "", "labels": {}, "rotation": {"period": "90d", "next_at": "2026-10-01T00:00:00.000Z"},
        "deletion_protection": false, "destroy_at": "2026-07-03T00:00:00.000Z", "exportable": false, "revision": 9,
        "latest_version": 2, "decrypt_from": 1, "protect_from": 1, "usage": {"uses": 0, "bytes": 0}, "transitions": [],
        "policy_only": true,
    }));
    let released = json!({
        "name": "a", "id": "00ff", "algorithm": "aes-256-gcm", "purpose": "encrypt_decrypt", "state": "enabled",
        "primary_version": 1, "created_at": "2026-07-01T00:00:00.000Z", "updated_at": "2026-07-01T00:00:00.000Z",
        "description": "", "labels": {}, "deletion_protection": false, "exportable": false, "revision": 9,
    });
    assert_eq!(serde_json::from_value::<Key>(released).unwrap().primary_version, 1);
    round_trip::<Health>(&json!({
        "node_id": 1, "phase": "serving", "role": "leader", "leader": 1,
        "hsm": {"kind": "pkcs11", "state": "healthy"}, "version": "0.1.0",
    }));
    round_trip::<Join>(&json!({
        "id": "j", "name": "n4", "zone": "z", "role": "voter", "fingerprint": "ab:cd",
        "statement": "AQ==", "requested_at": "2026-07-01T00:00:00.000Z",
    }));
    round_trip::<ListKeys>(&json!({"state": "enabled", "algorithm": "ed25519", "page_size": 5}));
}

/// A client must accept enum values that a newer server has added.
#[test]
fn responses_accept_unknown_enum_values() {
    macro_rules! unknown {
        ($($of:ident)*) => {$(
            let word: wire::$of = serde_json::from_str(r#""tomorrow""#).unwrap();
            assert_eq!(word, wire::$of::Unknown);
            assert!(!wire::$of::ALL.contains(&word), "`Unknown` must not be in `ALL`");
            assert!("unknown".parse::<wire::$of>().is_err(), "`unknown` must not parse");
        )*};
    }
    unknown! {
        Code FormatWaitReason HsmKind HsmState KekState KeyState NamespaceState Phase RecoveryPath Role
        StorageState SuccessionCause TombstoneState VersionState
    }
    let key = round_trip::<Key>(&json!({
        "name": "a", "id": "00ff", "algorithm": "aes-512-gcm", "purpose": "wrap", "state": "enabled",
        "primary_version": 1, "created_at": "2026-07-01T00:00:00.000Z",
        "updated_at": "2026-07-01T00:00:00.000Z", "description": "", "labels": {},
        "deletion_protection": false, "exportable": false, "protection": "enclave", "revision": 9,
        "latest_version": 1, "decrypt_from": 1, "protect_from": 1, "usage": {"uses": 0, "bytes": 0}, "transitions": [],
        "policy_only": false,
    }));
    assert_eq!(key.algorithm.to_string(), "aes-512-gcm");
    let token = round_trip::<wire::Token>(&json!({
        "id": "7f", "name": "ci", "roles": ["user", "approver"], "created_at": "2026-07-01T00:00:00.000Z",
        "bindings": [],
    }));
    assert_eq!(token.roles[0], TokenRole::User);
    assert_eq!(token.roles[1].to_string(), "approver");
}

#[test]
fn a_patch_distinguishes_absent_from_null() {
    let patch =
        round_trip::<UpdateKey>(&json!({"rotation": null, "labels": {"a": "1", "b": null}}));
    assert_eq!(patch.rotation, Patch::Clear);
    assert_eq!(patch.description, Patch::Keep);
    let Patch::Set(labels) = patch.labels else { panic!("expected labels to be set") };
    assert_eq!(labels["b"], None);
    let settings = round_trip::<SettingsPatch>(&json!({"min_destruction_after": "36h"}));
    assert_eq!(settings.idempotency_window, Patch::Keep);
    let settings = round_trip::<SettingsPatch>(&json!({"kek_wraps_max": 1000, "rewrap_rate": 0}));
    assert_eq!(settings.rewrap_rate, Patch::Set(0));
}

#[test]
fn one_item_or_a_batch() {
    let one = round_trip::<Input<Encrypt>>(&json!({"plaintext": "aGk=", "aad": "AQ=="}));
    assert!(matches!(one, Input::One(Encrypt { .. })));
    let many =
        round_trip::<Input<Encrypt>>(&json!({"batch": [{"plaintext": "aGk="}, {"plaintext": ""}]}));
    assert!(matches!(many, Input::Batch { batch } if batch.len() == 2));
    let problem = wire::Problem::new(wire::Code::CryptographicFailure);
    let response = round_trip::<Answer<wire::Plaintext>>(&json!({"results": [
        {"plaintext": "aGk=", "key": "a", "version": 1}, {"problem": problem},
    ]}));
    let Answer::Batch { results } = response else { panic!("expected a batch") };
    assert!(matches!(results[1], Outcome::Failed { .. }));
    assert!(matches!(
        round_trip(&json!({"plaintext": "aGk=", "key": "a", "version": 1})),
        Answer::<wire::Plaintext>::One(_)
    ));
}

#[test]
fn errors_name_the_problem() {
    let table = [
        (parse_error::<CreateKey>("{}"), "missing field `name`"),
        (parse_error::<CreateKey>(r#"{"name":"a","nam":1}"#), "unknown field `nam`"),
        (parse_error::<CreateKey>(r#"{"name":"a","algorithm":"des"}"#), "unknown variant `des`"),
        (parse_error::<CreateKey>(r#"{"name":1}"#), "expected a string"),
        (parse_error::<Input<Encrypt>>("{}"), "missing field `plaintext`"),
        (parse_error::<Input<Encrypt>>(r#"{"plaintext":"!"}"#), "base64"),
        (parse_error::<Input<Encrypt>>(r#"{"plaintext":"","add":""}"#), "unknown field `add`"),
        (parse_error::<Input<Encrypt>>(r#"{"batch":[],"aad":""}"#), "unknown field `aad`"),
        (parse_error::<Input<Encrypt>>(r#"{"plaintext":"","batch":[]}"#), "unknown field `batch`"),
        (
            parse_error::<Input<Encrypt>>(r#"{"batch":[{"plaintext":"","x":1}]}"#),
            "unknown field `x`",
        ),
        (parse_error::<Input<Encrypt>>(r#"{"plaintext":"","plaintext":""}"#), "duplicate field"),
        (parse_error::<Input<Encrypt>>("[]"), "expected an object"),
        (parse_error::<ScheduleDestruction>(r#"{"after":"soon"}"#), "not a duration"),
        (parse_error::<SettingsPatch>(r#"{"min":1}"#), "unknown field `min`"),
    ];
    for (message, expected) in table {
        assert!(message.contains(expected), "{message:?} does not say {expected:?}");
    }
}

#[test]
fn debug_output_hides_plaintexts() {
    let request: Encrypt = serde_json::from_str(r#"{"plaintext":"aGVsbG8="}"#).unwrap();
    let debug_output = format!("{request:?}");
    assert!(
        !debug_output.contains("hello")
            && !debug_output.contains("aGVs")
            && !debug_output.contains("104")
    );
}
