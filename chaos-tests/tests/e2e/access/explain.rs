//! Tests that auditors can see why a request was allowed or denied, and that the denied caller
//! cannot.

use chaos_tests::issuer::Signer;
use serde_json::{Value, json};
use wire::Minting;

use crate::e2e::support::callers::{CLUSTER, TestCaller, field_values, one_node, statement, text};

const ANN: &str = "user:corp/ann";
const BOB: &str = "user:corp/bob";
const STAFF: &str = "group:corp/staff";

/// Test fixture: the staff group, which includes Ann, has the user role in namespace `a`. Bob may
/// encrypt there only with MFA.
struct Fixture {
    root: TestCaller,
    auditor: TestCaller,
    ann: TestCaller,
    bob: TestCaller,
    binding: String,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn decisions_are_explained_to_auditors_and_not_to_callers() {
    let cluster = one_node(Minting::Within).await;
    let (root, signer) = (TestCaller::root(&cluster), Signer::es256("https://corp.test"));
    root.put_issuer("corp", &signer.issuer()).await.ok();
    root.namespace("a").await;
    root.namespace("b").await;
    let binding = text(&root.bind("a", STAFF, "user").await.ok()["id"]).to_owned();
    root.put_policy("a", "careful", &statement("permit", BOB, "encrypt", "when { context.mfa }"))
        .await
        .ok();
    let fixture = Fixture {
        auditor: root.token("a", &["auditor"]).await,
        ann: root.with_bearer(&signer.jwt_with("ann", &json!({"groups": ["staff"]})), ANN),
        bob: root.with_bearer(&signer.jwt_with("bob", &json!({"amr": ["mfa"]})), BOB),
        root,
        binding,
    };
    fixture.drafts_are_tried_on_recorded_calls().await;
    fixture.permits_are_explained().await;
    fixture.who_can_lists_permitted_subjects().await;
    fixture.a_denial_hides_its_policies_from_the_caller().await;
}

impl Fixture {
    async fn post(&self, path: &str, body: Value) -> Value {
        self.auditor.send(&format!("POST /v1/namespaces/a/{path}"), body).await.ok()
    }

    async fn drafts_are_tried_on_recorded_calls(&self) {
        let mut leaves = Vec::new();
        for caller in [&self.ann, &self.ann, &self.bob] {
            leaves.push(caller.encrypt("a", "k").await.assert_code("ok").leaf());
        }
        leaves.push(
            self.bob
                .call("POST /v1/namespaces/a/keys/k/rotate")
                .await
                .assert_code("forbidden")
                .leaf(),
        );
        self.ann.encrypt("b", "k").await.assert_code("forbidden");
        let draft = |text: String| json!({"put": [{"id": "draft", "text": text}]});
        for (draft, changed, after) in [
            (json!({}), &leaves[..0], ""),
            (draft(statement("forbid", STAFF, "use_keys", "")), &leaves[..2], "deny"),
            (json!({"delete": ["careful"]}), &leaves[2..3], "deny"),
            (draft(statement("permit", BOB, "rotate_key", "")), &leaves[3..], "allow"),
            // Replaying past requests against this draft policy changes no decision: the draft is
            // for namespace `a`, and Ann's denied request was in `b`.
            (draft(statement("permit", ANN, "encrypt", "")), &leaves[..0], ""),
        ] {
            let result = self.post("policies/test", draft.clone()).await;
            let examples = result["examples"].as_array().unwrap().iter();
            let mut positions: Vec<_> =
                examples.map(|it| it["position"].as_u64().unwrap()).collect();
            positions.sort_unstable();
            assert_eq!(
                (&positions[..], &result["changed"]),
                (changed, &json!(changed.len())),
                "{draft}: {result}"
            );
            assert!(
                field_values(&result["examples"], "after").iter().all(|it| *it == after),
                "{result}"
            );
            assert!(
                result["decided"].as_u64() >= Some(4) && result["undecidable"] == 0,
                "{result}"
            );
        }
        // A draft access policy is tested by replaying requests from the audit log. The log omits
        // their AAD, so a draft with a condition on the AAD is reported as undecidable.
        let blind =
            statement("forbid", ANN, "encrypt", r#"when { context.aad_pairs.contains("a=b") }"#);
        let result = self.post("policies/test", draft(blind)).await;
        assert_eq!(
            (&result["undecidable"], &result["changed"]),
            (&json!(2), &json!(0)),
            "{result}"
        );

        let broken = draft("permit(".into());
        self.auditor
            .send("POST /v1/namespaces/a/policies/test", broken)
            .await
            .assert_code("invalid_policy");
        let stored = self.auditor.call("GET /v1/namespaces/a/policies").await.ok();
        assert_eq!(field_values(&stored["policies"], "id"), ["careful"]);
        self.ann.encrypt("a", "k").await.ok();
    }

    async fn permits_are_explained(&self) {
        for (mut call, decision, by) in [
            (json!({"principal": ANN, "groups": [STAFF]}), "allow", vec![&*self.binding]),
            // Without explicit groups, `explain` uses the groups that the user was last seen with.
            (json!({"principal": ANN}), "allow", vec![&*self.binding]),
            (json!({"principal": ANN, "groups": []}), "deny", vec![]),
            (json!({"principal": BOB, "context": {"mfa": true}}), "allow", vec!["careful"]),
            (json!({"principal": BOB, "context": {"mfa": false}}), "deny", vec![]),
            (json!({}), "deny", vec![]),
        ] {
            (call["action"], call["key"]) = ("encrypt".into(), "k".into());
            let response = self.post("explain", call.clone()).await;
            assert_eq!(
                (text(&response["decision"]), field_values(&response["by"], "id")),
                (decision, by),
                "{call}: {response}"
            );
            assert_eq!(response["missing_context"], json!([]), "{call}");
        }
        let open =
            self.post("explain", json!({"principal": BOB, "action": "encrypt", "key": "k"})).await;
        assert_eq!(open["missing_context"], json!(["mfa"]));
        let unknown = json!({"action": "encrpt", "key": "k"});
        self.auditor
            .send("POST /v1/namespaces/a/explain", unknown)
            .await
            .assert_code("invalid_argument");
    }

    async fn who_can_lists_permitted_subjects(&self) {
        let can = async |mut call: Value| {
            (call["action"], call["key"]) = ("encrypt".into(), "k".into());
            let response = self.post("who-can", call).await;
            let subjects = response["subjects"].as_array().unwrap().iter();
            let line = |it: &Value| {
                let condition = if it["conditional"] == true { ", if" } else { "" };
                format!("{} by {}{condition}", text(&it["subject"]), text(&it["via"]))
            };
            let mut lines: Vec<_> = subjects.map(line).collect();
            lines.sort();
            lines
        };
        let (staff, root) =
            (format!("{STAFF} by binding"), format!("{} by binding", self.root.principal));
        let (staff, root, bob) = (&*staff, &*root, &*format!("{BOB} by policy, if"));
        assert_eq!(can(json!({})).await, [staff, root, bob]);
        assert_eq!(can(json!({"context": {"mfa": false}})).await, [staff, root]);
        assert_eq!(
            can(json!({"seen": true})).await,
            [staff, root, &format!("{ANN} by {STAFF}"), bob]
        );
        self.root.put_policy("a", "not-bob", &statement("forbid", BOB, "use_keys", "")).await.ok();
        // A policy now forbids Bob, and the server cannot know whether he is in the staff group. It
        // must therefore list that group's access as conditional (`if`).
        assert_eq!(can(json!({})).await, [&format!("{staff}, if"), root]);
    }

    async fn a_denial_hides_its_policies_from_the_caller(&self) {
        let Self { root, ann, auditor, .. } = self;
        let unpermitted = auditor.encrypt("a", "k").await;
        assert_eq!(root.audit_record(unpermitted.assert_code("forbidden")).await.policies, [""; 0]);
        for (scope, id) in [(CLUSTER, "wide-stop"), ("a", "own-stop"), ("a/keys/k", "near-stop")] {
            root.put_policy(scope, id, &statement("forbid", ANN, "encrypt", "")).await.ok();
        }
        let denied = ann.encrypt("a", "k").await;
        assert_eq!(
            denied.assert_code("forbidden").normalized(),
            unpermitted.normalized(),
            "the response reveals a forbid policy"
        );
        let mut leaf = root.audit_record(&denied).await;
        leaf.policies.sort();
        assert_eq!(leaf.policies, ["cluster/wide-stop", "key/near-stop", "own-stop"]);
        assert_eq!((&*leaf.outcome, &*leaf.principal, &*leaf.source), ("denied", ANN, "127.0.0.1"));
        assert_eq!(denied.body["request_id"], leaf.request_id);

        let call = json!({"principal": ANN, "action": "encrypt", "key": "k"});
        ann.send("POST /v1/namespaces/a/explain", call.clone()).await.assert_code("forbidden");
        let response = self.post("explain", call).await;
        assert_eq!((text(&response["decision"]), &response["by"]), ("deny", &response["forbids"]));
        let forbids = response["forbids"].as_array().unwrap().iter();
        let mut forbids: Vec<_> =
            forbids.map(|it| (text(&it["scope"]), it["text"].is_string())).collect();
        forbids.sort_unstable();
        // An auditor of one namespace learns which policies denied the request, but may not read
        // the text of the cluster-wide one.
        assert_eq!(forbids, [("cluster", false), ("key:a/k", true), ("namespace:a", true)]);
    }
}
