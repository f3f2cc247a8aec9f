//! Tests that auditors can see why a request was allowed or denied, and that the denied caller
//! cannot. The access service's own tests cover each kind of decision and draft.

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
    binding: String,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn decisions_are_explained_to_auditors_and_not_to_callers() {
    let cluster = one_node(Minting::Within).await;
    let root = TestCaller::root(&cluster);
    let signer = Signer::es256("https://corp.test");
    root.put_issuer("corp", &signer.issuer()).await.ok();
    root.namespace("a").await;
    let binding = text(&root.bind("a", STAFF, "user").await.ok()["id"]).to_owned();
    root.put_policy("a", "careful", &statement("permit", BOB, "encrypt", "when { context.mfa }"))
        .await
        .ok();
    let fixture = Fixture {
        auditor: root.token("a", &["auditor"]).await,
        ann: root.with_bearer(&signer.jwt_with("ann", &json!({"groups": ["staff"]})), ANN),
        root,
        binding,
    };
    fixture.a_draft_is_tried_on_recorded_calls().await;
    fixture.permits_are_explained().await;
    fixture.who_can_lists_permitted_subjects().await;
    fixture.a_denial_hides_its_policies_from_the_caller().await;
}

impl Fixture {
    async fn post(&self, path: &str, body: Value) -> Value {
        self.auditor.send(&format!("POST /v1/namespaces/a/{path}"), body).await.ok()
    }

    async fn a_draft_is_tried_on_recorded_calls(&self) {
        let leaf = self.ann.encrypt("a", "k").await.assert_code("ok").leaf();
        let put = json!([{"id": "draft", "text": statement("forbid", STAFF, "use_keys", "")}]);
        let result = self.post("policies/test", json!({"put": put, "delete": ["careful"]})).await;
        assert_eq!(
            (&result["changed"], &result["undecidable"]),
            (&json!(1), &json!(0)),
            "{result}"
        );
        assert!(result["decided"].as_u64() >= Some(1), "{result}");
        let example = &result["examples"][0];
        assert_eq!((&example["position"], text(&example["after"])), (&json!(leaf), "deny"));
    }

    async fn permits_are_explained(&self) {
        for (mut call, by, missing) in [
            (json!({"principal": ANN, "groups": [STAFF]}), vec![&*self.binding], json!([])),
            (json!({"principal": ANN, "groups": []}), vec![], json!([])),
            (json!({"principal": BOB, "context": {"mfa": true}}), vec!["careful"], json!([])),
            (json!({"principal": BOB}), vec![], json!(["mfa"])),
        ] {
            (call["action"], call["key"]) = ("encrypt".into(), "k".into());
            let response = self.post("explain", call.clone()).await;
            assert_eq!(response["decision"] == "allow", !by.is_empty(), "{call}: {response}");
            assert_eq!(field_values(&response["by"], "id"), by, "{call}");
            assert_eq!(response["missing_context"], missing, "{call}");
        }
    }

    async fn who_can_lists_permitted_subjects(&self) {
        let response =
            self.post("who-can", json!({"action": "encrypt", "key": "k", "seen": true})).await;
        let subjects = response["subjects"].as_array().unwrap().iter();
        let mut subjects: Vec<_> = subjects
            .map(|found| {
                (text(&found["subject"]), text(&found["via"]), found["conditional"] == true)
            })
            .collect();
        subjects.sort_unstable();
        let root = (&*self.root.principal, "binding", false);
        assert_eq!(
            subjects,
            [(STAFF, "binding", false), root, (ANN, STAFF, false), (BOB, "policy", true)]
        );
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
