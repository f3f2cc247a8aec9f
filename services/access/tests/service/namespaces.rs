//! Namespaces: isolation, quotas, freezing and deletion.

use access_service::messages;
use gateway::{ClusterSettingsPatch, DecryptItem, KeyFilter, requests};
use model_types::TokenRole::{self, Admin, Auditor, Officer, User};
use model_types::{Span, State};
use pipeline::{Error, ErrorDetail, RequestTarget};
use serde_json::{Value, json};
use service_fixture::{
    Caller, Outcome, PLAINTEXT, TestNode, first_page, key_name, name, new_key, plaintext_of, single,
};
use trust::SafeguardOverride;
use values::NamespaceState;

use crate::support::{AccessRequests, forbid, on_key, parse};

const TENANT: [TokenRole; 4] = [Officer, User, Auditor, Admin];

fn update(caller: &Caller<'_>, patch: Value) -> Result<messages::Namespace, Error> {
    caller.send(&requests::UpdateNamespace { patch: parse(patch) }).map(|updated| updated.value)
}

#[test]
fn a_tenant_sees_and_uses_only_its_own_namespace() {
    let node = TestNode::start();
    let [a, b] = ["a", "b"].map(|name| node.root().namespace_with_key(name));
    let tenant = a.create_token(&TENANT).unwrap();
    tenant.encrypt("k").unwrap();
    for (namespace, key) in [("b", "k"), ("b", "absent"), ("absent", "k")] {
        assert_eq!(tenant.in_namespace(namespace).encrypt(key).unwrap_err(), Error::Forbidden);
    }
    a.decrypt("k", &b.encrypt("k").unwrap().bytes).assert_code("cryptographic_failure");
    for (caller, expected) in [(&tenant, &["a"][..]), (&a, &["a", "b", "default"])] {
        let (listed, _) =
            caller.send(&requests::ListNamespaces { page: first_page(9) }).unwrap().value;
        assert_eq!(listed.iter().map(|it| &it.name).collect::<Vec<_>>(), expected);
    }
}

#[test]
fn a_tenant_does_not_lock_out_the_clusters_admin() {
    let node = TestNode::start();
    let root = node.root().namespace_with_key("a");
    let tenant = root.create_token(&TENANT).unwrap();
    let admin = root.cluster_token(&[Admin]).in_namespace("a");
    let nothing = "forbid(principal, action, resource);";

    tenant.put_policy(on_key("k"), "lock", nothing).unwrap();
    tenant.encrypt("k").assert_code("forbidden");
    tenant.delete_policy(on_key("k"), "lock").unwrap();

    tenant.put_policy(RequestTarget::Namespace, "lock", nothing).unwrap();
    tenant.delete_policy(RequestTarget::Namespace, "lock").assert_code("forbidden");
    root.encrypt("k").assert_code("forbidden");
    admin
        .send(&requests::ShowPolicy { place: RequestTarget::Namespace, id: name("lock") })
        .unwrap();
    admin.send(&requests::FreezeNamespace {}).unwrap();
    admin.delete_policy(RequestTarget::Namespace, "lock").unwrap();
    admin.send(&requests::ThawNamespace {}).unwrap();
    tenant.encrypt("k").unwrap();

    // A tenant's policies cannot lock out a cluster admin, but a cluster-wide `forbid` policy does
    // restrict the tenant.
    let text = forbid(&tenant.principal, "manage_access");
    admin.in_namespace("default").put_policy(RequestTarget::Cluster, "lock", &text).unwrap();
    tenant.create_token(&[]).assert_code("forbidden");
}

#[test]
fn concurrent_requests_fill_each_quota_exactly() {
    type Delete<'a> = Box<dyn Fn() -> Result<(), Error> + Send + 'a>;
    let node = TestNode::start();
    let quotas = json!({
        "keys": 3, "versions_per_key": 4, "tokens": 3, "machines": 3, "policies": 3, "bindings": 3,
    });
    let new = parse(json!({"name": "a", "quotas": quotas}));
    node.root().send(&requests::CreateNamespace { new }).unwrap();
    let root = &node.root().in_namespace("a");
    root.create_key(new_key("first")).unwrap();
    let subjects: Vec<_> =
        (0..8).map(|_| node.root().create_token(&[]).unwrap().principal).collect();
    let rule = forbid(&subjects[0], "encrypt");
    // Creates an object that counts against `quota`. Returns a closure that deletes it, if deletion
    // frees the quota immediately.
    let create = |quota: &str, number: usize| -> Result<Option<Delete<'_>>, Error> {
        let name = format!("n{number}");
        Ok(Some(match quota {
            "keys" => return root.create_key(new_key(&name)).map(|_| None),
            "versions_per_key" => return root.rotate("first").map(|_| None),
            "tokens" => {
                let token = root.create_token(&[])?;
                Box::new(move || root.revoke_token(&token))
            }
            "machines" => {
                root.create_machine(&name)?;
                Box::new(move || root.revoke_machine(&name))
            }
            "policies" => {
                root.put_policy(RequestTarget::Namespace, &name, &rule)?;
                Box::new(move || root.delete_policy(RequestTarget::Namespace, &name))
            }
            _ => {
                let binding = root.bind(RequestTarget::Namespace, &subjects[number], User)?;
                Box::new(move || root.unbind(RequestTarget::Namespace, &binding))
            }
        }))
    };
    for (quota, free) in [
        ("keys", 2),
        ("versions_per_key", 3),
        ("tokens", 3),
        ("machines", 3),
        ("policies", 3),
        ("bindings", 3),
    ] {
        // Concurrent requests may all see free quota when they are authorized, so the limit must be
        // enforced at commit.
        let results = std::thread::scope(|scope| {
            let requests = [0, 1, 2, 3, 4, 5].map(|it| scope.spawn(move || create(quota, it)));
            requests.map(|request| request.join().unwrap())
        });
        let (created, rejected): (Vec<_>, Vec<_>) = results.into_iter().partition(Result::is_ok);
        assert_eq!(created.len(), free, "{quota}");
        for result in rejected {
            result.assert_error("quota_exceeded", quota.trim_end_matches("_per_key"));
            result.assert_error("quota_exceeded", &quotas[quota].to_string());
            let max = quotas[quota].as_u64().unwrap();
            result.assert_detail(&ErrorDetail::Quota { name: quota.into(), max });
        }
        if let Ok(Some(delete)) = &created[0] {
            delete().unwrap();
            create(quota, 6).assert_code("ok");
            create(quota, 7).assert_code("quota_exceeded");
        }
    }
    let response = root.send(&requests::ShowNamespace {}).unwrap().value;
    let full = json!({"keys": 3, "tokens": 3, "machines": 3, "policies": 3, "bindings": 3});
    assert_eq!((json!(response.counts), json!(response.quotas)), (full, quotas));
    // Replacing a policy succeeds even though the policy quota is full.
    root.put_policy(RequestTarget::Namespace, "n6", &forbid(&subjects[0], "decrypt")).unwrap();

    update(root, json!({"quotas": {"keys": null, "tokens": null}})).unwrap();
    create("keys", 7).assert_code("ok");
    create("machines", 7).assert_code("quota_exceeded");
    let admin = root.create_token(&[Admin]).unwrap();
    update(&admin, json!({"quotas": {"machines": 9}})).assert_code("forbidden");
    update(&admin, json!({"labels": {"team": "a"}})).unwrap();
}

#[test]
fn rate_quotas_limit_operations_and_changes_but_not_revocations() {
    let node = TestNode::start();
    let [slow, free] = ["slow", "free"].map(|name| node.root().namespace_with_key(name));
    let tokens = [(); 10].map(|()| slow.create_token(&[]).unwrap());
    update(&slow, json!({"quotas": {"uses_per_second": 2, "changes_per_second": 2}})).unwrap();
    for (elapsed, caller, served) in
        [(0, &slow, 2), (0, &free, 6), (499, &slow, 0), (1, &slow, 1), (60_000, &slow, 2)]
    {
        node.advance(Span(elapsed));
        for request in 0..6 {
            let expected = if request < served { "ok" } else { "rate_limited" };
            caller.encrypt("k").assert_code(expected);
            caller.create_token(&[]).assert_code(expected);
        }
    }
    let quota = |name: &str| ErrorDetail::Quota { name: name.into(), max: 2 };
    slow.encrypt("k").assert_detail(&quota("uses_per_second"));
    slow.create_token(&[]).assert_detail(&quota("changes_per_second"));
    for token in &tokens {
        slow.revoke_token(token).unwrap();
    }
}

#[test]
fn a_frozen_namespace_allows_revocations_but_no_operations_or_other_changes() {
    let node = TestNode::start();
    let [root, other] = ["a", "b"].map(|name| node.root().namespace_with_key(name));
    let tenant = root.create_token(&TENANT).unwrap();
    let roleless = root.create_token(&[]).unwrap();
    let ciphertext = tenant.encrypt("k").unwrap().bytes;

    assert_eq!(
        tenant.send(&requests::FreezeNamespace {}).unwrap().value.state,
        NamespaceState::Frozen
    );
    for caller in [&tenant, &root] {
        let items = vec![DecryptItem { ciphertext: ciphertext.clone(), ..DecryptItem::default() }];
        caller.send(&requests::DecryptAny { items, recipients: Vec::new() }).assert_code("frozen");
        caller.rotate("k").assert_code("frozen");
    }
    tenant.create_child(&[]).assert_code("frozen");
    roleless.encrypt("k").assert_code("forbidden");
    other.encrypt("k").unwrap();
    tenant.revoke_token(&roleless).unwrap();

    // A namespace's own admin must not be able to unfreeze it, because that admin's token may have
    // been stolen.
    tenant.send(&requests::ThawNamespace {}).assert_code("forbidden");
    assert_eq!(root.send(&requests::ThawNamespace {}).unwrap().value.state, NamespaceState::Active);
    let items = vec![DecryptItem { ciphertext, ..DecryptItem::default() }];
    let decrypted = single(tenant.send(&requests::DecryptAny { items, recipients: Vec::new() }));
    assert_eq!(plaintext_of(&decrypted.unwrap()), PLAINTEXT);
}

#[test]
fn only_an_empty_namespace_can_be_deleted_and_its_name_stays_reserved() {
    let node = TestNode::start();
    let mut patch = ClusterSettingsPatch::default();
    patch.settings.min_destruction_after = Some(Span(0));
    patch.consent = Some(node.consent(SafeguardOverride::MinDestructionAfter(Span(0))));
    node.update_settings(patch);
    let root = node.root().namespace_with_key("a");
    let delete = || root.send(&requests::DeleteNamespace {});

    delete().assert_code("wrong_state");
    root.send(&requests::ScheduleKeyDestruction { name: key_name("k"), after: None, force: false })
        .unwrap();
    node.advance(Span(1));
    assert_eq!(root.show_key("k").unwrap().key.state.kind(), State::Destroyed);
    let token = root.create_token(&TENANT).unwrap();
    delete().assert_code("wrong_state");
    root.revoke_token(&token).unwrap();
    root.create_machine("last").unwrap();
    delete().assert_code("wrong_state");
    root.revoke_machine("last").unwrap();

    // A remaining role binding does not prevent deleting the namespace, and has no effect
    // afterwards.
    let auditor = root.create_namespace("b").create_token(&[]).unwrap().in_namespace("a");
    root.bind(RequestTarget::Namespace, &auditor.principal, Auditor).unwrap();
    auditor.send(&requests::ShowNamespace {}).unwrap();
    delete().unwrap();
    for (caller, expected) in [(&root, "not_found"), (&auditor, "forbidden")] {
        caller.send(&requests::ShowNamespace {}).assert_code(expected);
        let list = requests::ListKeys { filter: KeyFilter::default(), page: first_page(9) };
        caller.send(&list).assert_code(expected);
        caller.show_key("k").assert_code(expected);
    }
    let new = parse(json!({"name": "a"}));
    node.root().send(&requests::CreateNamespace { new }).assert_code("already_exists");
    assert!(
        node.root().send(&requests::DeleteNamespace {}).is_err(),
        "`default` must be permanent"
    );
}
