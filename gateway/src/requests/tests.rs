use std::fmt::Debug;

use access_service::{LoginRequest, messages};
use cluster_service::{ClusterSettingsPatch, NewJoinToken};
use key_service::{DecryptItem, KeyFilter, NewKey, ReencryptItem};
use model::{KekPolicyPatch, KeyPatch, KeyTraits, LifecyclePatch, SettingsPatch};
use model_types::{Algorithm, KeyName, Label, MemberRole, Name, Purpose, Span, TokenRole};
use pipeline::{Page, RequestTarget};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::execute::ServiceRequest;
use super::*;
use crate::Recipient;

/// Asserts that an unknown field is rejected at any depth. Otherwise an older leader would execute
/// part of a request and report success.
fn assert_rejects_unknown_fields<A: DeserializeOwned + Serialize + Debug>(typed: &A) {
    let encoded = serde_json::to_value(typed).unwrap();
    let read: A = serde_json::from_value(encoded.clone()).unwrap();
    assert_eq!(serde_json::to_value(&read).unwrap(), encoded);
    let mut pointers = Vec::new();
    collect_object_pointers(&encoded, String::new(), &mut pointers);
    for pointer in pointers {
        let mut newer = encoded.clone();
        newer.pointer_mut(&pointer).unwrap()["of_a_later_release"] = json!(true);
        assert!(
            serde_json::from_value::<A>(newer).is_err(),
            "{typed:?} accepts an unknown field at {pointer:?}"
        );
    }
}

/// Collects the JSON pointers of all objects, except `labels`, whose keys the caller chooses.
fn collect_object_pointers(value: &Value, pointer: String, pointers: &mut Vec<String>) {
    if let Value::Object(fields) = value {
        for (name, value) in fields.iter().filter(|(name, _)| *name != "labels") {
            collect_object_pointers(value, format!("{pointer}/{name}"), pointers);
        }
        pointers.push(pointer);
    } else if let Value::Array(items) = value {
        for (number, item) in items.iter().enumerate() {
            collect_object_pointers(item, format!("{pointer}/{number}"), pointers);
        }
    }
}

#[test]
fn unknown_fields_are_rejected_at_any_depth() {
    let name = || KeyName::new("k").unwrap();
    let page = || Page { size: 10, after: None };
    assert_rejects_unknown_fields(&CreateKey {
        new: NewKey {
            name: name(),
            algorithm: Algorithm::Aes256Gcm,
            purpose: Purpose::EncryptDecrypt,
            description: String::new(),
            labels: [(Label::name("a").unwrap(), Label::value("b").unwrap())].into(),
            rotation_period: None,
            traits: KeyTraits::default(),
            deletion_protection: false,
            life: LifecyclePatch { uses_max: model::Edit::Clear, ..LifecyclePatch::default() },
            public_key: Vec::new(),
        },
    });
    assert_rejects_unknown_fields(&UpdateKey {
        name: name(),
        patch: KeyPatch::default(),
        life: LifecyclePatch::default(),
        accept_exposure: None,
    });
    assert_rejects_unknown_fields(&ListKeys { filter: KeyFilter::default(), page: page() });
    assert_rejects_unknown_fields(&DecryptAny {
        items: vec![DecryptItem { ciphertext: vec![1], aad: vec![2], ..DecryptItem::default() }],
        recipients: vec![Some(Recipient::new(vec![1; 32], b""))],
    });
    assert_rejects_unknown_fields(&Reencrypt {
        name: name(),
        items: vec![ReencryptItem {
            to_scheme: None,
            from: DecryptItem::default(),
            to_key: None,
            to_aad: None,
            to_context: Vec::new(),
            to_version: None,
        }],
    });
    assert_rejects_unknown_fields(&CreateJoinToken {
        new: NewJoinToken {
            name: None,
            name_pattern: None,
            zone: None,
            role: MemberRole::Voter,
            uses: 1,
            ttl: Span::from_hours(1),
        },
    });
    assert_rejects_unknown_fields(&UpdateSettings {
        patch: ClusterSettingsPatch {
            preferred_zone: None,
            backup_before_use: None,
            unsets_backup_before_use: false,
            destruction_after: model::Edit::Keep,
            audit: None,
            keys: Some(model::KeySettingsPatch::default()),
            settings: SettingsPatch::default(),
            kek: KekPolicyPatch::default(),
            safeguards: model::SafeguardsPatch::default(),
            minting: Some(model_types::Minting::Open),
            consent: Some(pipeline::OperatorConsent { statement: vec![1], signatures: vec![2] }),
            serve_on: Some(model_types::ServeOn::Any),
            protocols: Some(model::ProtocolSettingsPatch {
                allows_ecb: Some(true),
                ..Default::default()
            }),
        },
    });
}

#[test]
fn clearing_the_rotation_period_survives_encoding() {
    for rotation_period in [None, Some(None), Some(Some(Span::from_hours(24)))] {
        let patch = KeyPatch { rotation_period, ..KeyPatch::default() };
        let typed = UpdateKey {
            name: KeyName::new("k").unwrap(),
            patch: patch.clone(),
            life: LifecyclePatch::default(),
            accept_exposure: None,
        };
        let read: UpdateKey =
            crate::forwarding::encoding::decode(&crate::forwarding::encoding::encode(&typed))
                .unwrap();
        assert_eq!(read.patch, patch);
    }
}

fn read<T: DeserializeOwned>(body: Value) -> T {
    serde_json::from_value(body).unwrap()
}

#[test]
fn unknown_fields_are_rejected_in_access_requests() {
    let name = || Name::new("n").unwrap();
    let recipient = || Some(Recipient::new(vec![1; 32], b""));
    assert_rejects_unknown_fields(&CreateToken {
        new: read(json!({"name": "t", "ttl": "1h", "roles": ["admin"], "parent": "self"})),
        is_confined: true,
    });
    let method = values::LoginMethod::Machine;
    let text = String::from("s").into();
    assert_rejects_unknown_fields(&Login {
        shown: LoginRequest { method, text, of: None, ttl: None, is_renewable: false },
        recipient: recipient(),
    });
    assert_rejects_unknown_fields(&PutIssuer {
        options: read(json!({"require_groups": true})),
        name: name(),
        asked: read(json!({
            "kind": "jwt", "subject": {"claim": "email"}, "groups": {"claim": "groups"},
            "mfa": {"amr": ["otp"]}, "login": {"client_id": "cli"},
        })),
    });
    assert_rejects_unknown_fields(&CreateMachineSecret {
        name: name(),
        new: read(json!({"uses": 1})),
        recipient: recipient(),
    });
    assert_rejects_unknown_fields(&UpdateNamespace { patch: read(json!({"quotas": {"keys": 1}})) });
}

/// Values that are parsed from JSON must survive a round trip through `MessagePack`.
#[test]
fn json_values_survive_forwarding() {
    fn assert_round_trip<T: DeserializeOwned + Serialize + Debug + PartialEq>(body: Value) {
        let sent: T = read(body);
        assert_eq!(
            crate::forwarding::encoding::decode::<T>(&crate::forwarding::encoding::encode(&sent))
                .unwrap(),
            sent
        );
    }
    let at = "2027-01-31T12:00:00.000Z";
    let jwk = json!({"kty": "OKP", "x5c": ["a"], "key_ops": [], "more": [null, -1, 0.5, true, {}]});
    assert_round_trip::<messages::PutIssuer>(
        json!({"kind": "jwt", "keys": [jwk], "max_age": "90m"}),
    );
    assert_round_trip::<messages::CreateToken>(
        json!({"name": "t", "ttl": "1h", "source": ["10.0.0.0/8"]}),
    );
    assert_round_trip::<messages::RefuseCredential>(json!({"sha256": "00", "until": at}));
    assert_round_trip::<messages::Explain>(
        json!({"action": "sign", "groups": [], "context": {"now": at, "roles": []}}),
    );
    assert_round_trip::<messages::UpdateNamespace>(json!({"labels": null, "quotas": null}));
    assert_round_trip::<messages::UpdateNamespace>(
        json!({"labels": {"a": null, "b": "c"}, "quotas": {"keys": null, "tokens": 0}}),
    );
}

#[test]
fn a_batch_counts_as_sealed_only_if_every_item_is() {
    let recipient = || Some(Recipient::new(vec![1; 32], b""));
    for (recipients, is_sealed) in [
        (vec![recipient(), recipient()], true),
        (vec![recipient(), None], false),
        (vec![recipient()], false),
        (vec![], false),
    ] {
        let items = || vec![DecryptItem::default(), DecryptItem::default()];
        let name = KeyName::new("k").unwrap();
        let attributes =
            Decrypt { name: name.clone(), items: items(), recipients: recipients.clone() }
                .attributes();
        assert_eq!(
            (attributes.key(), attributes.is_sealed),
            (Some(&name), is_sealed),
            "{recipients:?}"
        );
        assert_eq!(DecryptAny { items: items(), recipients }.attributes().is_sealed, is_sealed);
    }
}

#[test]
fn attributes_include_granted_roles_and_scope() {
    let new = read(json!({"name": "t", "roles": ["user", "admin"]}));
    let attributes = CreateToken { new, is_confined: true }.attributes();
    assert_eq!(attributes.place, RequestTarget::Namespace);
    assert_eq!(attributes.giving, [TokenRole::User, TokenRole::Admin].into_iter().collect());
    let new = read(json!({"subject": "group:corp/staff", "role": "operator"}));
    let attributes = CreateBinding { place: RequestTarget::Cluster, new }.attributes();
    assert_eq!(attributes.place, RequestTarget::Cluster);
    assert_eq!(attributes.giving, [TokenRole::Operator].into_iter().collect());
}
