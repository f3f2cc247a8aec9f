//! Who may list grants, and when a repeated request returns the existing grant.

use gateway::{GrantFilter, requests};
use model::{PutGrant, RevokeGrant, view};
use model_types::TokenRole::Admin;
use model_types::{GrantId, Namespace, Network};
use pipeline::RequestTarget;
use serde_json::json;
use service_fixture::{Caller, Outcome, TestNode, first_page, key_name};
use sha2::{Digest, Sha256};

use crate::support::{AccessRequests, forbid, on_key, parse, permit};

/// Checks that the two lists, the caller's permissions and `explain` agree with the expectation.
#[track_caller]
fn check(root: &Caller<'_>, caller: &Caller<'_>, on_the_key: bool, in_namespace: Option<usize>) {
    let list = requests::ListGrants {
        name: key_name("k"),
        filter: GrantFilter::default(),
        page: first_page(9),
    };
    caller.send(&list).assert_code(if on_the_key { "ok" } else { "forbidden" });
    let find = requests::FindGrants { filter: GrantFilter::default(), page: first_page(9) };
    assert_eq!(caller.send(&find).ok().map(|page| page.value.0.len()), in_namespace);
    let permissions =
        caller.send(&requests::ShowPermissions { key: Some(key_name("k")) }).unwrap().value;
    assert_eq!(permissions.key.contains(&"list_grants".into()), on_the_key);
    assert_eq!(permissions.namespace.contains(&"find_grants".into()), in_namespace.is_some());
    let asked = parse(json!({"principal": caller.principal, "action": "list_grants", "key": "k"}));
    let explained = root.send(&requests::Explain { place: on_key("k"), asked }).unwrap().value;
    assert_eq!(explained.decision == "allow", on_the_key);
}

#[test]
fn the_permission_to_revoke_grants_allows_listing_them_unless_that_is_forbidden() {
    let node = TestNode::start();
    let root = node.root().namespace_with_key("default");
    let admin = root.create_token(&[Admin]).unwrap();
    let other = root.create_token(&[]).unwrap();
    let new = parse(json!({"grantee": other.principal, "operations": ["encrypt"]}));
    root.send(&requests::CreateGrant { name: key_name("k"), new }).unwrap();
    check(&root, &admin, true, Some(1));
    admin.show_key("k").assert_code("forbidden");
    check(&root, &other, false, None);
    let put = |text: String| root.put_policy(RequestTarget::Namespace, "p", &text).unwrap();
    put(permit(&other.principal, "revoke_grant"));
    check(&root, &other, true, Some(1));
    put(forbid(&admin.principal, "list_grants"));
    check(&root, &admin, false, Some(0));
    put(forbid(&admin.principal, "list_keys"));
    check(&root, &admin, true, None);
}

#[test]
fn a_named_grant_that_was_stored_with_host_bits_keeps_its_id() {
    let node = TestNode::start();
    let root = node.root().namespace_with_key("default");
    let grantee = root.create_token(&[]).unwrap();
    let create = |network: &str| {
        let new = parse(json!({
            "name": "backup",
            "grantee": grantee.principal,
            "operations": ["encrypt"],
            "constraints": {"source": [network]},
        }));
        root.send(&requests::CreateGrant { name: key_name("k"), new }).unwrap().value.id
    };
    let id = create("10.1.2.3/8");
    assert_eq!(create("10.0.0.0/8"), id);

    // Replace the grant with the one that release 0.5 stored for the first request.
    let id = GrantId::parse(&id).unwrap();
    let namespace = Namespace::default();
    let key = key_name("k");
    let stored = node.pipeline().local.read(|state| view::key_grant(state, &namespace, &key, id));
    let mut old = stored.unwrap().unwrap();
    node.commit(RevokeGrant { namespace, key, id }.into());
    old.constraints.source = vec![Network::parse_with_host_bits("10.1.2.3/8").unwrap()];
    let identity =
        (old.key_id, &old.name, None::<String>, &old.grantee, &old.operations, &old.constraints);
    let old_id = GrantId(Sha256::digest(serde_json::to_vec(&identity).unwrap()).into());
    node.commit(PutGrant(model::Grant { id: old_id, ..old }).into());
    assert_eq!(create("10.1.2.3/8"), old_id.to_string());
}
