//! The replacement of a token: what it keeps, who may create it, and what names the old id.

use std::collections::BTreeSet;

use access_service::messages;
use gateway::requests;
use model_types::TokenRole::{self, Admin, Auditor, Officer, Operator, User};
use pipeline::{Error, RequestTarget};
use serde_json::json;
use service_fixture::{Caller, Outcome, TestNode, first_page, key_name, name, wait_until};

use crate::support::{AccessRequests, forbid, on_key, parse, permit, statement};

fn listed(root: &Caller<'_>, holder: &Caller<'_>) -> messages::Token {
    let request = requests::ListTokens { kind: values::TokenKind::Token, page: first_page(100) };
    let (tokens, _) = root.send(&request).unwrap().value;
    tokens.into_iter().find(|token| token.id == holder.id()).unwrap()
}

fn replace<'n>(
    caller: &Caller<'n>,
    old: &Caller<'_>,
    roles: &[TokenRole],
) -> Result<Caller<'n>, Error> {
    caller.create_token_with(roles, |request| request.new.replaces = Some(old.id().into()))
}

#[test]
fn a_replacement_keeps_every_binding_and_limit() {
    let node = TestNode::start();
    let root = node.root();
    let body = json!({"name": "ci", "roles": ["user"], "ttl": "2h", "source": ["192.0.2.0/24"], "renewable": true});
    let old = root.create_token_with(&[], |request| request.new = parse(body.clone())).unwrap();
    root.create_namespace("a").bind(RequestTarget::Namespace, &old.principal, User).unwrap();
    root.bind(RequestTarget::Cluster, &old.principal, User).unwrap();
    let send = |field: &str, value| {
        let mut body = body.clone();
        body["replaces"] = old.id().into();
        body[field] = value;
        root.create_token_with(&[], |request| request.new = parse(body))
    };
    for (field, value) in [
        ("name", json!("other")),
        ("roles", json!([])),
        ("ttl", json!("3h")),
        ("source", json!([])),
        ("renewable", json!(false)),
        ("parent", json!("self")),
        ("replaces", json!("ci")),
    ] {
        send(field, value).assert_error("invalid_argument", field);
    }
    let new = listed(&root, &send("name", json!("ci")).unwrap());
    let old = listed(&root, &old);
    let bindings = |token: &messages::Token| -> BTreeSet<_> {
        let all = token.bindings.iter();
        all.map(|bound| (bound.role.to_string(), bound.scope.clone(), bound.explicit)).collect()
    };
    assert_eq!((bindings(&new).len(), bindings(&new)), (3, bindings(&old)));
    assert_eq!((new.ttl, new.source, new.renewable), (old.ttl, old.source, true));
    assert_eq!(new.original_id, Some(old.id));
}

#[test]
fn a_replacement_needs_the_rights_of_the_separate_steps() {
    let node = TestNode::start();
    let root = node.root();
    let admin = root.cluster_token(&[Admin, Officer, User]);
    replace(&admin, &admin, &[Admin, Officer, User]).unwrap();
    let operator = root.cluster_token(&[Operator, Auditor]);
    replace(&operator, &operator, &[Operator, Auditor]).unwrap();

    // The caller would see a secret with roles that they lack.
    replace(&admin, &operator, &[Operator, Auditor]).assert_error("forbidden", "do not hold");
    // An operator cannot create bindings, and no new token has `user` in the whole cluster.
    let both = root.cluster_token(&[Operator, User]);
    replace(&both, &both, &[Operator, User]).assert_code("forbidden");
    let user = root.create_token(&[User]).unwrap();
    replace(&user, &user, &[User]).assert_code("forbidden");
    let tenant = root.create_token(&[Admin, User]).unwrap();
    replace(&tenant, &user, &[User]).unwrap();
    let text = forbid(&tenant.principal, "revoke_token");
    root.put_policy(RequestTarget::Cluster, "p", &text).unwrap();
    let roleless = root.create_token(&[]).unwrap();
    replace(&tenant, &roleless, &[]).assert_code("forbidden");
    replace(&root, &user.create_child(&[]).unwrap(), &[]).assert_error("wrong_state", "child");
}

#[test]
fn a_request_for_approval_shows_the_scope_of_each_binding() {
    let node = TestNode::start();
    let root = node.root();
    let old = root.create_token(&[User]).unwrap();
    root.create_namespace("a").bind(RequestTarget::Namespace, &old.principal, User).unwrap();
    let new = parse(json!({"operations": ["create_token"], "approvals": 1}));
    let place = RequestTarget::Namespace;
    root.send(&requests::PutApprovalRule { place, id: name("tokens"), new }).unwrap();
    // The cluster can store a request only after the audit service has loaded its HMAC key.
    node.start_audit_tasks();
    wait_until("the request is stored for approval", &|| {
        matches!(replace(&root, &old, &[User]), Err(Error::ApprovalRequired(_)))
    });

    let list = requests::ListApprovals { state: None, page: first_page(9) };
    let (pending, _) = root.send(&list).unwrap().value;
    let shown = root.send(&requests::ShowApproval { id: pending[0].id }).unwrap().value;
    let mut bindings: Vec<_> = shown.current.into_iter().map(|field| field.value).collect();
    bindings.sort();
    assert_eq!(bindings, ["user@namespace:a", "user@namespace:default"]);
}

#[test]
fn a_replacement_cannot_escape_a_forbid() {
    let node = TestNode::start();
    let root = node.root().namespace_with_key("default");
    let old = root.create_token(&[User]).unwrap();
    let entity = format!("Token::{:?}", old.id());
    for (target, text) in [
        (RequestTarget::Cluster, forbid(&old.principal, "encrypt")),
        (
            RequestTarget::Namespace,
            format!(
                "forbid(principal, action == Action::\"sign\", resource) when {{ principal == {entity} }};"
            ),
        ),
        (on_key("k"), statement("forbid", &old.principal, "encrypt", "unless { context.mfa }")),
    ] {
        root.put_policy(target.clone(), "guard", &text).unwrap();
        replace(&root, &old, &[User]).assert_error("wrong_state", "the policy guard");
        root.delete_policy(target, "guard").unwrap();
    }
    let exception = format!(
        "forbid(principal, action == Action::\"encrypt\", resource) unless {{ principal == {entity} }};"
    );
    root.put_policy(RequestTarget::Namespace, "guard", &exception.replace("encrypt", "put_policy"))
        .unwrap();
    replace(&root, &old, &[User]).assert_error("wrong_state", "the policy guard");
    root.delete_policy(RequestTarget::Namespace, "guard").unwrap();
    root.put_policy(RequestTarget::Namespace, "guard", &exception).unwrap();
    replace(&root, &old, &[User]).unwrap().encrypt("k").assert_code("forbidden");
    let by_name = r#"forbid(principal, action == Action::"encrypt", resource)
        when { principal is Token && principal.name == "t" };"#;
    root.put_policy(RequestTarget::Namespace, "guard", by_name).unwrap();
    replace(&root, &old, &[User]).unwrap().encrypt("k").assert_code("forbidden");
}

#[test]
fn what_names_a_token_is_listed_as_far_as_the_caller_may_see_it() {
    let node = TestNode::start();
    let root = node.root().namespace_with_key("a");
    let old = root.create_token(&[]).unwrap();
    let other = root.create_token(&[]).unwrap();
    root.put_policy(on_key("k"), "old", &permit(&old.principal, "encrypt")).unwrap();
    root.put_policy(on_key("k"), "other", &permit(&other.principal, "encrypt")).unwrap();
    let new = parse(
        json!({"grantee": other.principal, "retiring": old.principal, "operations": ["encrypt"]}),
    );
    root.send(&requests::CreateGrant { name: key_name("k"), new }).unwrap();
    let exempt = json!([{"principal": old.principal, "keys": ["k"]}]);
    let new = parse(json!({"operations": ["export_key"], "approvals": 1, "exempt": exempt}));
    let place = RequestTarget::Namespace;
    root.send(&requests::PutApprovalRule { place, id: name("export"), new }).unwrap();

    let named_by = root.remaining_access(&old.principal).unwrap().named_by;
    assert_eq!(named_by.len(), 3, "{named_by:?}");
    for (line, start) in
        named_by.iter().zip(["approval rule export ", "grant ", "policy old on the key k "])
    {
        assert!(line.starts_with(start) && line.ends_with("the namespace a"), "{line}");
    }
    let outsider = node.root().create_token(&[Admin]).unwrap();
    let hidden = outsider.remaining_access(&old.principal).unwrap().named_by;
    assert_eq!(hidden.iter().filter(|line| line.ends_with("may not list")).count(), 3);
}
