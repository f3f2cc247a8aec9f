//! `explain`, `who-can` and policy tests must agree with the decisions that requests really get.

use access_service::messages;
use gateway::requests;
use model_types::TokenRole::{Auditor, User};
use pipeline::RequestTarget;
use serde_json::{Value, json};
use service_fixture::{
    Caller, Outcome, TestNode, encrypt_item, first_page, for_each_seed, key_name, single,
};

use crate::issuer::TestIssuer;
use crate::support::{AccessRequests, forbid, on_key, parse, permit, permit_when};

const ANN: &str = "user:corp/ann";
const BOB: &str = "user:corp/bob";
const STAFF: &str = "group:corp/staff";

/// Returns two users: Ann, who is in the group `staff`, and Bob, who authenticated with MFA.
fn users(node: &TestNode) -> [Caller<'_>; 2] {
    let issuer = TestIssuer::register(node);
    [issuer.user("ann", json!({"groups": ["staff"]})), issuer.user("bob", json!({"amr": ["mfa"]}))]
}

/// Requests an explanation of the access decision for encrypting with the key `k`.
fn explain(auditor: &Caller<'_>, mut body: Value) -> messages::Explanation {
    (body["action"], body["key"]) = ("encrypt".into(), "k".into());
    auditor.send(&requests::Explain { place: on_key("k"), asked: parse(body) }).unwrap().value
}

#[test]
fn explain_predicts_the_decision_for_random_policies() {
    let node = TestNode::start();
    let ([ann, bob], root) = (users(&node), node.root().namespace_with_key("default"));
    for_each_seed(6, &|random| {
        for target in [RequestTarget::Cluster, RequestTarget::Namespace, on_key("k")] {
            let subject = random.pick(&[ANN, BOB, STAFF]);
            let action = random.pick(&["encrypt", "use_keys", "sign"]);
            let text = match random.below(4) {
                0 => forbid(subject, action),
                1 => permit_when(subject, action, "context.mfa"),
                _ => permit(subject, action),
            };
            root.put_policy(target, "p", &text).unwrap();
        }
        for (user, groups, mfa) in [(&ann, json!([STAFF]), false), (&bob, json!([]), true)] {
            let call =
                json!({"principal": user.principal, "groups": groups, "context": {"mfa": mfa}});
            let is_allowed = explain(&root, call).decision == "allow";
            user.encrypt("k").assert_code(if is_allowed { "ok" } else { "forbidden" });
        }
    });
}

#[test]
fn the_list_of_permissions_is_for_the_primary_version() {
    let node = TestNode::start();
    let root = node.root().namespace_with_key("default");
    let user = root.create_token(&[User]).unwrap();
    let request = requests::ShowPermissions { key: Some(key_name("k")) };
    for (clause, is_allowed) in [("when", false), ("unless", true)] {
        let text = format!(
            r#"forbid(principal, action == Action::"encrypt", resource) {clause} {{ context.version == 1 }};"#
        );
        root.put_policy(on_key("k"), "no", &text).unwrap();
        let listed = user.send(&request).unwrap().value.key;
        assert_eq!(listed.iter().any(|action| action == "encrypt"), is_allowed, "{text}");
        user.encrypt("k").assert_code(if is_allowed { "ok" } else { "forbidden" });
    }
}

#[test]
fn explain_names_its_reasons_and_hides_policies_that_the_auditor_cannot_read() {
    let node = TestNode::start();
    let ([ann, _], root) = (users(&node), node.root().namespace_with_key("default"));
    let auditor = root.create_token(&[Auditor]).unwrap();
    let binding = root.bind(RequestTarget::Namespace, STAFF, User).unwrap().id;
    root.put_policy(RequestTarget::Namespace, "mfa", &permit_when(BOB, "encrypt", "context.mfa"))
        .unwrap();
    ann.encrypt("k").unwrap();
    for (call, decision, reason) in [
        (json!({"principal": ANN, "groups": [STAFF]}), "allow", Some(&*binding)),
        // Without `groups`, the explanation uses the groups from Ann's last request.
        (json!({"principal": ANN}), "allow", Some(&*binding)),
        (json!({"principal": ANN, "groups": []}), "deny", None),
        (json!({"principal": BOB, "context": {"mfa": true}}), "allow", Some("mfa")),
        (json!({"principal": BOB, "context": {"mfa": false}}), "deny", None),
        // Without `principal`, the explanation is about the auditor.
        (json!({}), "deny", None),
    ] {
        let explanation = explain(&auditor, call);
        assert_eq!(explanation.missing_context, [""; 0]);
        let reasons: Vec<_> = explanation.by.iter().map(|reason| &*reason.id).collect();
        assert_eq!((&*explanation.decision, reasons), (decision, Vec::from_iter(reason)));
    }
    assert_eq!(explain(&auditor, json!({"principal": BOB})).missing_context, ["mfa"]);
    let asked = parse(json!({"action": "encrpt", "key": "k"}));
    auditor.send(&requests::Explain { place: on_key("k"), asked }).assert_code("invalid_argument");

    for target in [RequestTarget::Cluster, RequestTarget::Namespace, on_key("k")] {
        root.put_policy(target, "stop", &forbid(ANN, "encrypt")).unwrap();
    }
    let messages::Explanation { decision, by, forbids, .. } =
        explain(&auditor, json!({"principal": ANN}));
    assert_eq!((&*decision, json!(by)), ("deny", json!(forbids)));
    let mut has_text: Vec<_> = forbids.iter().map(|it| (&*it.scope, it.text.is_some())).collect();
    has_text.sort_unstable();
    assert_eq!(
        has_text,
        [("cluster", false), ("key:default/k", true), ("namespace:default", true)]
    );
}

#[test]
fn who_can_lists_subjects_and_marks_those_that_depend_on_a_condition() {
    let node = TestNode::start();
    let [ann, _] = users(&node);
    let root = node.root().namespace_with_key("a");
    let auditor = root.create_token(&[Auditor]).unwrap();
    root.bind(RequestTarget::Namespace, STAFF, User).unwrap();
    root.put_policy(RequestTarget::Namespace, "mfa", &permit_when(BOB, "encrypt", "context.mfa"))
        .unwrap();
    ann.in_namespace("a").encrypt("k").unwrap();
    let check = |mut body: Value, expected: &[(&str, &str, bool)]| {
        (body["action"], body["key"]) = ("encrypt".into(), "k".into());
        let request = requests::WhoCan { place: on_key("k"), asked: parse(body) };
        let subjects = auditor.send(&request).unwrap().value.subjects;
        let mut subjects: Vec<_> = subjects
            .iter()
            .map(|found| (&*found.subject, &*found.via, found.conditional))
            .collect();
        subjects.sort_unstable();
        assert_eq!(subjects, expected);
    };
    let staff = (STAFF, "binding", false);
    let first_token = (&*root.principal, "binding", false);
    let bob = (BOB, "policy", true);
    check(json!({}), &[staff, first_token, bob]);
    check(json!({"context": {"mfa": false}}), &[staff, first_token]);
    check(json!({"seen": true}), &[staff, first_token, (ANN, STAFF, false), bob]);
    // After a policy forbids the user Bob, `who-can` must report the access of the group `staff` as
    // conditional. Bob might be in that group, and only the identity provider knows.
    root.put_policy(RequestTarget::Namespace, "not-bob", &forbid(BOB, "use_keys")).unwrap();
    check(json!({}), &[(STAFF, "binding", true), first_token]);
}

/// While a `who-can` query runs, it blocks writes in all namespaces.
#[test]
fn an_expensive_who_can_is_truncated() {
    let node = TestNode::start();
    TestIssuer::register(&node);
    let root = node.root().namespace_with_key("a");
    let conditional_forbid = |number| {
        format!(r#"forbid(principal,action,resource)when{{principal==User::"i/{number}"}};"#)
    };
    let text: String = (0..50).map(conditional_forbid).collect();
    for number in 0..6 {
        root.put_policy(RequestTarget::Namespace, &format!("p{number}"), &text).unwrap();
    }
    let is_cut = || {
        let asked = parse(json!({"action": "encrypt", "key": "k"}));
        root.send(&requests::WhoCan { place: on_key("k"), asked }).unwrap().value.is_cut
    };
    assert!(!is_cut());
    for number in 0..70 {
        root.bind(RequestTarget::Namespace, &format!("user:corp/u{number}"), User).unwrap();
    }
    assert!(is_cut());
}

#[test]
fn a_policy_test_reports_the_recorded_calls_that_a_draft_would_change() {
    let node = TestNode::start();
    let [ann, bob] = users(&node).map(|user| user.in_namespace("a"));
    let [root, _] = ["a", "b"].map(|name| node.root().namespace_with_key(name));
    let auditor = root.create_token(&[Auditor]).unwrap();
    root.bind(RequestTarget::Namespace, STAFF, User).unwrap();
    root.put_policy(RequestTarget::Namespace, "mfa", &permit_when(BOB, "encrypt", "context.mfa"))
        .unwrap();
    let encryptions = [&ann, &ann, &bob].map(|user| {
        let request = requests::Encrypt { name: key_name("k"), items: vec![encrypt_item(b"")] };
        let (result, leaf) = user.send_audited(&request);
        single(result).unwrap();
        leaf.unwrap()
    });
    let (result, rotation) = bob.send_audited(&requests::RotateKey::new(key_name("k")));
    result.assert_code("forbidden");
    ann.in_namespace("b").encrypt("k").assert_code("forbidden");

    let test = |draft: Value| {
        auditor.send(&requests::TestPolicy { place: RequestTarget::Namespace, asked: parse(draft) })
    };
    let put = |text: String| json!({"put": [{"id": "draft", "text": text}]});
    // This condition cannot be evaluated on recorded requests, because the audit log does not store
    // associated data.
    let on_aad = r#"context.aad_pairs.contains("a=b")"#;
    let unchanged: &[u64] = &[];
    for (draft, changed, after, undecidable) in [
        (json!({}), unchanged, "", 0),
        // The draft is for the namespace `a`, and Ann's denied request was in `b`.
        (put(permit(ANN, "encrypt")), unchanged, "", 0),
        // Bob's JWT has no groups claim, so he may be in the group too.
        (put(forbid(STAFF, "use_keys")), &encryptions[..], "deny", 0),
        (json!({"delete": ["mfa"]}), &encryptions[2..], "deny", 0),
        (put(permit(BOB, "rotate_key")), &[rotation.unwrap()], "allow", 0),
        (put(permit_when(ANN, "encrypt", on_aad).replace("permit", "forbid")), unchanged, "", 2),
        (
            json!({"put": [{"id": "mfa", "text": permit_when(BOB, "encrypt", on_aad)}]}),
            unchanged,
            "",
            1,
        ),
    ] {
        let report = test(draft.clone()).unwrap().value;
        let mut positions: Vec<_> = report.examples.iter().map(|call| call.position).collect();
        positions.sort_unstable();
        assert_eq!(
            (&*positions, report.changed as usize, report.undecidable),
            (changed, changed.len(), undecidable),
            "{draft}"
        );
        assert!(report.examples.iter().all(|call| call.after == after), "{draft}: {report:?}");
        assert!(report.decided + undecidable >= 4, "{draft}: {report:?}");
    }
    test(put("permit(".into())).assert_code("invalid_policy");

    // No draft has been stored or has taken effect.
    let list = requests::ListPolicies { place: RequestTarget::Namespace, page: first_page(9) };
    let (stored, _) = auditor.send(&list).unwrap().value;
    assert_eq!(stored.iter().map(|policy| &*policy.id).collect::<Vec<_>>(), ["mfa"]);
    ann.encrypt("k").unwrap();
    bob.rotate("k").assert_code("forbidden");
}
