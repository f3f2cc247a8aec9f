use model_types::Time;
use serde_json::{Value, json};

use super::signer::{NOW, rules, with};
use crate::{CredentialError, Identity, parse_review_response, review_request, service_account};

const ACCOUNT: &str = "system:serviceaccount:pay:api";

fn review(changes: &Value) -> Result<Identity, CredentialError> {
    let user = json!({"username": ACCOUNT, "groups": ["system:authenticated"]});
    let status = json!({"authenticated": true, "audiences": ["kms"], "user": user});
    let response = json!({"spec": {"audiences": ["kms"]}, "status": with(status, changes)});
    let patterns = [("*:api".into(), "servers".into())].into();
    parse_review_response(response.to_string().as_bytes(), &rules().audiences, &patterns, NOW)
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
fn token_review_is_valid_for_ten_minutes() {
    let until = Time(NOW.0 + 600_000);
    let expected = Identity {
        lacks_groups_claim: false,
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
fn review_must_confirm_service_account_and_audience() {
    let named = |name: &str| json!({"user": {"username": name}});
    for (changes, expected_error) in [
        (json!({"authenticated": false}), CredentialError::Review),
        (json!({"authenticated": "true"}), CredentialError::Review),
        (json!({"authenticated": null}), CredentialError::Review),
        (json!({"audiences": null}), CredentialError::Audience),
        (json!({"audiences": ["https://kubernetes.default.svc"]}), CredentialError::Audience),
        (json!({"user": null}), CredentialError::Subject),
        (named("system:node:a:b"), CredentialError::Subject),
        (named("system:serviceaccount:pay"), CredentialError::Subject),
        (named("system:serviceaccount::api"), CredentialError::Subject),
        (named("system:serviceaccount:pay:"), CredentialError::Subject),
        (named("system:serviceaccount:pay:api:x"), CredentialError::Subject),
        (named("system:serviceaccount:pay:a\nb"), CredentialError::Subject),
    ] {
        assert_eq!(review(&changes), Err(expected_error), "{changes}");
    }
}

#[test]
fn the_group_of_the_namespace_counts_towards_the_limit() {
    let groups = (0..1_024).map(|number| format!("{number:04}")).collect();
    let full = Identity { groups, ..review(&json!({})).unwrap() };
    assert_eq!(
        service_account(full),
        Err(CredentialError::TooManyGroups { count: 1_025, bytes: 4_102 })
    );
    let groups = (0..64).map(|number| format!("{number:0192}")).collect();
    let long = Identity { groups, ..review(&json!({})).unwrap() };
    assert_eq!(
        service_account(long),
        Err(CredentialError::TooManyGroups { count: 65, bytes: 12_294 })
    );
}
