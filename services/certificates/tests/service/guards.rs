//! Every way to use a CA's key passes the same guards, and is counted and audited.

use certificate_service::AcmeResource;
use gateway::requests;
use model::{Edit, KeyPatch, LifecyclePatch};
use model_types::{Action, Span};
use pipeline::{AcmeProblem, Error, RequestTarget};
use serde_json::json;
use service_fixture::{Caller, Options, Outcome, TestNode, key_name, name};
use values::certificates::{CreateCa, PutProfile, RollOverCa};

use crate::acme_client::Account;
use crate::issuing::{create_ca, csr, put, rules, sign, sign_one};

const HOST: &str = "www.shop.example";

type Route<'a> = (&'static str, Box<dyn Fn() -> Result<(), Error> + 'a>);

/// Returns each route that signs with the key of the CA `a`. Creating the CA `child` is one use.
fn routes<'a>(node: &'a TestNode, root: &'a Caller<'a>) -> [Route<'a>; 4] {
    let account = Account::register(node, "*.shop.example");
    let create = move |ca: String| {
        let parent = Some("a".into());
        let new = CreateCa { name: ca, subject: "CN=B".into(), parent, ..CreateCa::default() };
        root.send(&requests::CreateCa { new, link: None }).map(drop)
    };
    create("child".into()).unwrap();
    let roll_over = move || {
        let options = RollOverCa { ttl: None };
        root.send(&requests::RollOverCa {
            ca: name("child"),
            options,
            keeps_subject: false,
            link: None,
        })
        .map(drop)
    };
    [
        ("native", Box::new(move || sign_one(root).map(drop))),
        ("ACME", Box::new(move || account.issue(HOST).map(drop))),
        ("intermediate", Box::new(move || create(format!("c{}", node.replica().applied_index())))),
        ("rollover", Box::new(roll_over)),
    ]
}

fn update(root: &Caller<'_>, life: LifecyclePatch) {
    let patch = KeyPatch::default();
    let request =
        requests::UpdateKey { name: key_name("ca-a"), patch, life, accept_exposure: None };
    root.send(&request).unwrap();
}

fn limit(uses: u64) -> LifecyclePatch {
    LifecyclePatch { uses_max: Edit::Set(uses), ..LifecyclePatch::default() }
}

fn forbid(root: &Caller<'_>, action: &str) {
    let text = format!(r#"forbid(principal, action == Action::"{action}", resource);"#);
    root.put_policy(RequestTarget::Namespace, "no", &text).unwrap();
}

#[test]
fn every_signature_is_counted_audited_and_limited() {
    let node = TestNode::start();
    let root = create_ca(&node);
    let routes = routes(&node, &root);
    let key = || root.show_key("ca-a").unwrap();
    let id = key().key.id.to_string();
    let period = Span::from_hours(1);
    let unused = Edit::Set(period);
    update(&root, LifecyclePatch { destruction_unused_for: unused, ..LifecyclePatch::default() });
    for (route, sign) in &routes {
        node.advance(Span(period.0 * 2));
        let uses = key().usage.protected.uses;
        update(&root, limit(uses + 1));
        let logged = root.audit_entries().len();
        sign().unwrap();
        let entries = root.audit_entries().split_off(logged);
        let record = entries.iter().find(|entry| entry.details.contains_key("serial")).unwrap();
        assert!(record.keys.iter().any(|key| key.id == id), "{route}: {record:?}");
        assert_eq!(sign(), Err(Error::LimitReached), "{route}");
        assert_eq!(key().usage.protected.uses, uses + 1, "{route}");
        let name = key_name("ca-a");
        let destroyed =
            root.send(&requests::ScheduleKeyDestruction { name, after: None, force: false });
        assert_eq!(destroyed.err(), Some(Error::InUse { last_used_at: node.now() }), "{route}");
    }
}

#[test]
fn a_ca_does_not_count_as_unused_while_its_uses_are_not_counted() {
    let node = TestNode::start_with(Options { format: model::FORMAT_6, ..Options::default() });
    let root = create_ca(&node);
    let destruction_unused_for = Edit::Set(Span::from_hours(1));
    update(&root, LifecyclePatch { destruction_unused_for, ..LifecyclePatch::default() });
    Account::register(&node, "*.shop.example").issue(HOST).unwrap();
    let name = key_name("ca-a");
    let destroyed =
        root.send(&requests::ScheduleKeyDestruction { name, after: None, force: false });
    assert_eq!(destroyed.err(), Some(Error::InUse { last_used_at: node.now() }));
}

#[test]
fn every_signature_is_charged_to_the_quota_and_can_be_forbidden() {
    let node = TestNode::start();
    let root = create_ca(&node);
    let routes = routes(&node, &root);
    let patch = serde_json::from_value(json!({"quotas": {"uses_per_second": 1}})).unwrap();
    root.send(&requests::UpdateNamespace { patch }).unwrap();
    for (route, sign) in &routes {
        node.advance(Span(1_000));
        assert_eq!([sign().code(), sign().code()], ["ok", "rate_limited"], "{route}");
    }
    let text = r#"forbid(principal, action in Action::"any_sign", resource);"#;
    root.put_policy(RequestTarget::Key(key_name("ca-a")), "no", text).unwrap();
    for (route, sign) in &routes {
        node.advance(Span(1_000));
        assert!(sign().unwrap_err().is_denial(), "{route}");
    }
}

#[test]
fn a_forbid_of_one_version_stops_every_signature_until_a_rollover() {
    let node = TestNode::start();
    let root = create_ca(&node);
    let routes = routes(&node, &root);
    let text = r#"forbid(principal, action in Action::"any_sign", resource) when { context.version == 1 };"#;
    root.put_policy(RequestTarget::Key(key_name("ca-a")), "no", text).unwrap();
    for (route, sign) in &routes {
        assert!(sign().is_err_and(|error| error.is_denial()), "{route}");
    }
    let options = RollOverCa { ttl: None };
    root.send(&requests::RollOverCa { ca: name("a"), options, keeps_subject: false, link: None })
        .unwrap();
    for (route, sign) in &routes {
        assert_eq!(sign(), Ok(()), "{route}");
    }
}

#[test]
fn a_forbid_stops_both_kinds_of_acme_revocation() {
    let node = TestNode::start();
    let root = create_ca(&node);
    let account = Account::register(&node, "*.shop.example");
    let [first, second] = [(); 2].map(|()| account.issue(HOST).unwrap());
    forbid(&root, "revoke_issued");
    assert!(account.revoke(&first.der).unwrap_err().is_denial());
    assert!(account.revoke_with_its_key(&second).unwrap_err().is_denial());

    // A node that forwards a revocation cannot skip its guards by labelling it as another action.
    let jws = account.request(AcmeResource::RevokeCertificate, &json!({"certificate": ""}));
    let request = requests::ReadAcme { jws };
    assert_eq!(root.send(&request).err(), Some(Error::Unauthenticated));

    forbid(&root, "sign_certificate");
    root.send(&requests::FreezeNamespace {}).unwrap();
    account.revoke(&first.der).unwrap();
    account.revoke_with_its_key(&second).unwrap();
}

#[test]
fn an_account_revokes_only_names_that_it_could_order() {
    let node = TestNode::start();
    let root = create_ca(&node);
    let account = Account::register(&node, "*.shop.example");
    let issue = |host| sign(&root, csr(Some(host), Vec::new()), None).unwrap().certificate;
    put(&root, PutProfile { wildcards: true, ..rules(&root) }).unwrap();
    let [wildcard, dropped, kept] = ["*.shop.example", "old.shop.example", HOST].map(issue);
    put(&root, rules(&root)).unwrap();
    assert!(account.revoke_pem(&wildcard).unwrap_err().is_denial());
    put(&root, PutProfile { dns_names: vec![HOST.into()], ..rules(&root) }).unwrap();
    assert!(account.revoke_pem(&dropped).unwrap_err().is_denial());
    account.revoke_pem(&kept).unwrap();
}

#[test]
fn a_denied_acme_name_is_recorded_as_denied() {
    let node = TestNode::start();
    let root = create_ca(&node);
    let account = Account::register(&node, "*.shop.example");
    for host in ["www.other.example", "www.lab.example"] {
        let error = account.issue(host).err().unwrap();
        assert_eq!(AcmeProblem::of(&error), Some(AcmeProblem::RejectedIdentifier));
    }
    let mut orders = root.audit_entries();
    orders.retain(|entry| entry.action == Action::CreateAcmeOrder.audit_name());
    let outcomes: Vec<_> = orders.iter().map(|entry| entry.outcome.as_str()).collect();
    assert_eq!(outcomes, ["denied", "denied"]);
    assert_eq!(orders[0].principal, account.principal());
}
