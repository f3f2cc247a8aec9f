//! `explain`, `who-can` and policy tests must agree with the decisions that requests really get.

use access_service::messages;
use gateway::requests;
use model_types::TokenRole::{Auditor, User};
use pipeline::RequestTarget;
use serde_json::{Value, json};
use service_fixture::{Caller, Outcome, TestNode, encrypt_item, for_each_seed, key_name};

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
fn explain_names_its_reasons_and_hides_policies_that_the_auditor_cannot_read() {
    let node = TestNode::start();
    let ([ann, _], root) = (users(&node), node.root().namespace_with_key("default"));
    let auditor = root.create_token(&[Auditor]).unwrap();
    let binding = root.bind(RequestTarget::Namespace, STAFF, User).unwrap().id;
    root.put_policy(RequestTarget::Namespace, "mfa", &permit_when(BOB, "encrypt", "context.mfa"))
        .unwrap();
    ann.encrypt("k").unwrap();
    for (call, decision, reason) in [
        // Without `groups`, the explanation uses the groups from Ann's last request.
        (json!({"principal": ANN}), "allow", Some(&*binding)),
        (json!({"principal": ANN, "groups": []}), "deny", None),
        (json!({"principal": BOB, "context": {"mfa": true}}), "allow", Some("mfa")),
        (json!({"principal": BOB, "context": {"mfa": false}}), "deny", None),
    ] {
        let explanation = explain(&auditor, call);
        let reasons: Vec<_> = explanation.by.iter().map(|reason| &*reason.id).collect();
        assert_eq!((&*explanation.decision, reasons), (decision, Vec::from_iter(reason)));
    }
    assert_eq!(explain(&auditor, json!({"principal": BOB})).missing_context, ["mfa"]);

    for target in [RequestTarget::Cluster, RequestTarget::Namespace, on_key("k")] {
        root.put_policy(target, "stop", &forbid(ANN, "encrypt")).unwrap();
    }
    let forbids = explain(&auditor, json!({"principal": ANN})).forbids;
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
    users(&node);
    let root = node.root().namespace_with_key("a");
    root.bind(RequestTarget::Namespace, STAFF, User).unwrap();
    root.put_policy(RequestTarget::Namespace, "mfa", &permit_when(BOB, "encrypt", "context.mfa"))
        .unwrap();
    let check = |context: Value, expected: &[(&str, bool)]| {
        let params = parse(json!({"action": "encrypt", "key": "k", "context": context}));
        let subjects = root
            .send(&requests::WhoCan { place: on_key("k"), asked: params })
            .unwrap()
            .value
            .subjects;
        let mut subjects: Vec<_> =
            subjects.iter().map(|it| (&*it.subject, it.conditional)).collect();
        subjects.sort_unstable();
        assert_eq!(subjects, expected);
    };
    check(Value::Null, &[(STAFF, false), (&root.principal, false), (BOB, true)]);
    check(json!({"mfa": false}), &[(STAFF, false), (&root.principal, false)]);
    // After a policy forbids the user Bob, `who-can` must report the access of the group `staff` as
    // conditional. Bob might be in that group, and only the identity provider knows.
    root.put_policy(RequestTarget::Namespace, "not-bob", &forbid(BOB, "use_keys")).unwrap();
    check(Value::Null, &[(STAFF, true), (&root.principal, false)]);
}

#[test]
fn a_policy_test_reports_the_recorded_calls_that_a_draft_would_change() {
    let node = TestNode::start();
    let ([ann, bob], root) = (users(&node), node.root().namespace_with_key("default"));
    root.bind(RequestTarget::Namespace, STAFF, User).unwrap();
    let [allowed, denied] = [&ann, &bob].map(|user| {
        let request = requests::Encrypt { name: key_name("k"), items: vec![encrypt_item(b"")] };
        user.send_audited(&request).1.unwrap()
    });
    // This policy cannot be evaluated on recorded requests, because the audit log does not store
    // associated data.
    let on_aad = permit_when(BOB, "encrypt", r#"context.aad_pairs.contains("a=b")"#);
    for (draft, changed, undecidable) in [
        (permit(ANN, "encrypt"), None, 0),
        (forbid(STAFF, "use_keys"), Some((allowed, "deny")), 0),
        (permit(BOB, "encrypt"), Some((denied, "allow")), 0),
        (on_aad, None, 1),
    ] {
        let params = parse(json!({"put": [{"id": "draft", "text": draft}]}));
        let report = root
            .send(&requests::TestPolicy { place: RequestTarget::Namespace, asked: params })
            .unwrap()
            .value;
        let examples: Vec<_> = report.examples.iter().map(|it| (it.position, &*it.after)).collect();
        assert_eq!(
            (examples, report.undecidable),
            (Vec::from_iter(changed), undecidable),
            "{draft}"
        );
    }
    ann.encrypt("k").unwrap();
    bob.encrypt("k").assert_code("forbidden");
}
