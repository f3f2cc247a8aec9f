//! Errors say which kind of entity is missing or already exists. The pipeline derives this from the
//! text of the state machine's rejections, so these tests fail if a rewording breaks that.

use gateway::requests;
use model_types::TokenRole::User;
use pipeline::ErrorDetail::Entity;
use pipeline::{EntityKind, RequestTarget};
use serde_json::json;
use service_fixture::{Outcome, TestNode, name};

use crate::support::{AccessRequests, parse};

#[test]
fn not_found_errors_name_the_kind_of_entity() {
    let node = TestNode::start();
    let root = node.root();
    let token = root.create_token(&[]).unwrap();
    let binding = root.bind(RequestTarget::Namespace, &token.principal, User).unwrap();
    root.unbind(RequestTarget::Namespace, &binding).unwrap();
    root.revoke_token(&token).unwrap();
    root.create_machine("m").unwrap();
    let (id, _) = root.create_secret("m", json!({})).unwrap();
    let revoke_secret = requests::RevokeMachineSecret { name: name("m"), id };
    root.send(&revoke_secret).unwrap();

    for (result, kind) in [
        (root.unbind(RequestTarget::Namespace, &binding), EntityKind::Binding),
        (root.revoke_token(&token), EntityKind::Token),
        (root.send(&revoke_secret).map(drop), EntityKind::MachineSecret),
        (root.revoke_machine("absent"), EntityKind::Machine),
        (root.delete_policy(RequestTarget::Namespace, "absent"), EntityKind::Policy),
        (root.send(&requests::DeleteIssuer { name: name("absent") }).map(drop), EntityKind::Issuer),
        (root.in_namespace("absent").show_key("k").map(drop), EntityKind::Namespace),
    ] {
        result.assert_detail(&Entity(kind));
        result.assert_code("not_found");
    }
}

#[test]
fn already_exists_errors_name_the_kind_of_entity() {
    let node = TestNode::start();
    let root = node.root();
    let token = root.create_token(&[]).unwrap();
    let bind = || root.bind(RequestTarget::Namespace, &token.principal, User);
    let create_namespace = requests::CreateNamespace { new: parse(json!({"name": "a"})) };
    bind().unwrap();
    root.create_machine("m").unwrap();
    root.send(&create_namespace).unwrap();

    for (result, kind) in [
        (bind().map(drop), EntityKind::Binding),
        (root.create_machine("m").map(drop), EntityKind::Machine),
        (root.send(&create_namespace).map(drop), EntityKind::Namespace),
    ] {
        result.assert_detail(&Entity(kind));
        result.assert_code("already_exists");
    }
}
