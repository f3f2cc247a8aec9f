use std::fmt::Debug;

use domain::{KekPolicyPatch, SettingsPatch, Traits};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use terms::{Label, MemberRole, Purpose};

use super::*;

/// A leader of an older release would do what it understands of a request, and say that all of it was done.
fn refuses_what_it_does_not_know<A: DeserializeOwned + Serialize + Debug>(ask: &A) {
    let whole = serde_json::to_value(ask).unwrap();
    let read: A = serde_json::from_value(whole.clone()).unwrap();
    assert_eq!(serde_json::to_value(&read).unwrap(), whole);
    let mut places = Vec::new();
    objects(&whole, String::new(), &mut places);
    for place in places {
        let mut newer = whole.clone();
        newer.pointer_mut(&place).unwrap()["of_a_later_release"] = json!(true);
        assert!(serde_json::from_value::<A>(newer).is_err(), "{ask:?} takes anything at {place:?}");
    }
}

/// Where a field could be added. In labels any name is one of the caller's.
fn objects(value: &Value, place: String, found: &mut Vec<String>) {
    if let Value::Object(fields) = value {
        for (name, value) in fields.iter().filter(|(name, _)| *name != "labels") {
            objects(value, format!("{place}/{name}"), found);
        }
        found.push(place);
    } else if let Value::Array(items) = value {
        for (number, item) in items.iter().enumerate() {
            objects(item, format!("{place}/{number}"), found);
        }
    }
}

#[test]
fn a_field_of_a_later_release_is_refused_wherever_it_is() {
    let name = || KeyName::new("k").unwrap();
    let page = || Page { size: 10, after: None };
    refuses_what_it_does_not_know(&CreateKey {
        new: NewKey {
            name: name(),
            algorithm: Algorithm::Aes256Gcm,
            purpose: Purpose::EncryptDecrypt,
            description: String::new(),
            labels: [(Label::name("a").unwrap(), Label::value("b").unwrap())].into(),
            rotation_period: None,
            traits: Traits::default(),
            deletion_protection: false,
            life: LifePatch { uses_max: domain::Edit::Clear, ..LifePatch::default() },
        },
    });
    refuses_what_it_does_not_know(&UpdateKey {
        name: name(),
        patch: KeyPatch::default(),
        life: LifePatch::default(),
    });
    refuses_what_it_does_not_know(&ListKeys { filter: KeyFilter::default(), page: page() });
    refuses_what_it_does_not_know(&DecryptAny {
        items: vec![DecryptItem { ciphertext: vec![1], aad: vec![2], ..DecryptItem::default() }],
        recipients: vec![Some(Recipient::new(vec![1; 32], b""))],
    });
    refuses_what_it_does_not_know(&Reencrypt {
        name: name(),
        items: vec![ReencryptItem { from: DecryptItem::default(), to_key: None, to_aad: None }],
    });
    refuses_what_it_does_not_know(&CreateJoinToken {
        new: NewJoinToken {
            name: None,
            name_pattern: None,
            zone: None,
            role: MemberRole::Voter,
            uses: 1,
            ttl: Span::from_hours(1),
        },
    });
    refuses_what_it_does_not_know(&UpdateSettings {
        patch: ClusterSettingsPatch {
            audit: None,
            keys: Some(domain::KeySettingsPatch::default()),
            settings: SettingsPatch::default(),
            kek: KekPolicyPatch::default(),
            safeguards: domain::SafeguardsPatch::default(),
            consent: Some(decision::Consent { statement: vec![1], signatures: vec![2] }),
        },
    });
}

#[test]
fn the_end_of_a_rotation_reaches_the_leader() {
    for rotation_period in [None, Some(None), Some(Some(Span::from_hours(24)))] {
        let patch = KeyPatch { rotation_period, ..KeyPatch::default() };
        let ask = UpdateKey {
            name: KeyName::new("k").unwrap(),
            patch: patch.clone(),
            life: LifePatch::default(),
        };
        let read: UpdateKey = crate::encoding::decode(&crate::encoding::encode(&ask)).unwrap();
        assert_eq!(read.patch, patch);
    }
}
