use model_types::Time;
use serde_json::{Value, json};

use super::signer::{NOW, rules, with};
use crate::{Identity, Refused, review_request, reviewed, service_account};

const ACCOUNT: &str = "system:serviceaccount:pay:api";

fn review(changes: &Value) -> Result<Identity, Refused> {
    let user = json!({"username": ACCOUNT, "groups": ["system:authenticated"]});
    let status = json!({"authenticated": true, "audiences": ["kms"], "user": user});
    let answer = json!({"spec": {"audiences": ["kms"]}, "status": with(status, changes)});
    let patterns = [("*:api".into(), "servers".into())].into();
    reviewed(answer.to_string().as_bytes(), &rules().audiences, &patterns, NOW)
}

#[test]
fn a_review_names_our_audiences() {
    let request: Value = serde_json::from_str(&review_request("a\"b", &rules().audiences)).unwrap();
    let spec = json!({"token": "a\"b", "audiences": ["kms", "strongroom"]});
    assert_eq!(
        request,
        json!({"apiVersion": "authentication.k8s.io/v1", "kind": "TokenReview", "spec": spec})
    );
}

#[test]
fn a_reviewed_account_is_believed_for_ten_minutes() {
    let until = Time(NOW.0 + 600_000);
    let expected = Identity {
        subject: ACCOUNT.into(),
        groups: vec!["ns:pay".into(), "servers".into()],
        mfa: false,
        issued_at: NOW,
        valid_from: NOW,
        valid_until: until,
        session_until: until,
    };
    assert_eq!(review(&json!({})), Ok(expected));
}

#[test]
fn a_review_must_vouch_for_a_service_account_and_our_audience() {
    let named = |name: &str| json!({"user": {"username": name}});
    for (changes, refused) in [
        (json!({"authenticated": false}), Refused::Review),
        (json!({"authenticated": "true"}), Refused::Review),
        (json!({"authenticated": null}), Refused::Review),
        (json!({"audiences": null}), Refused::Audience),
        (json!({"audiences": ["https://kubernetes.default.svc"]}), Refused::Audience),
        (json!({"user": null}), Refused::Subject),
        (named("system:node:a:b"), Refused::Subject),
        (named("system:serviceaccount:pay"), Refused::Subject),
        (named("system:serviceaccount::api"), Refused::Subject),
        (named("system:serviceaccount:pay:"), Refused::Subject),
        (named("system:serviceaccount:pay:api:x"), Refused::Subject),
        (named("system:serviceaccount:pay:a\nb"), Refused::Subject),
    ] {
        assert_eq!(review(&changes), Err(refused), "{changes}");
    }
}

#[test]
fn the_group_of_the_namespace_counts_towards_the_limit() {
    let groups = (0..64).map(|number| format!("{number:02}")).collect();
    let full = Identity { groups, ..review(&json!({})).unwrap() };
    assert_eq!(service_account(full), Err(Refused::TooManyGroups { count: 65, bytes: 134 }));
}
