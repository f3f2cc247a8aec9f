//! The evidence report: its figures, what it warns about, and that any edit fails `report verify`.

use std::fs;
use std::process::Command;

use chaos_tests::dev_cluster::DevCluster;
use serde_json::{Value, json};
use wire::Minting;

use crate::e2e::approvals::{Team, held, signed_token};
use crate::e2e::operations::restore::side_effects::new_recipient;
use crate::e2e::support::audit::{eventually, run_cli};
use crate::e2e::support::callers::{TestCaller, field_values, one_node, statement, text};

const VERIFY: &str = "report verify out --operators operators.pem";

fn read(cluster: &DevCluster, file: &str) -> String {
    fs::read_to_string(cluster.folder().join(file)).unwrap()
}

fn write(cluster: &DevCluster, file: &str, text: &str) {
    fs::write(cluster.folder().join(file), text).unwrap();
}

/// Makes and verifies a report, and has the independent script recount it.
fn checked_report(cluster: &DevCluster, options: &str) -> Value {
    run_cli(cluster, &format!("report --out out --force{options}"), 0);
    write(cluster, "operators.pem", &run_cli(cluster, "cluster operators", 0));
    run_cli(cluster, VERIFY, 0);
    write(cluster, "inventory.json", &run_cli(cluster, "inventory -o json", 0));
    run_cli(cluster, "audit export --jsonl audit.jsonl --force", 0);
    let recount = Command::new("python3")
        .args([
            concat!(env!("CARGO_MANIFEST_DIR"), "/tlog/recount.py"),
            "out/report.json",
            "audit.jsonl",
            "inventory.json",
        ])
        .current_dir(cluster.folder())
        .output()
        .unwrap();
    assert!(recount.status.success(), "{}", String::from_utf8_lossy(&recount.stderr));
    serde_json::from_str::<Value>(&read(cluster, "out/report.json")).unwrap()["report"].take()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_report_agrees_with_the_log_and_the_inventory() {
    let team = Team::start(3).await;
    let cluster = &team.cluster;
    let ann = &team.ann;
    cluster.make_leader(0).await;
    run_cli(cluster, "cluster settings --min-destruction-after 1s", 0);
    ann.namespace("billing").await;
    for name in ["gone", "later", "versions"] {
        ann.key("default", json!({"name": name, "rotation": {"period": "90d"}})).await;
    }
    ann.call("POST /v1/keys/versions/rotate").await.ok();
    ann.send("POST /v1/keys/versions/versions/1/schedule-destruction", json!({"after": "30d"}))
        .await
        .ok();
    let program = ann.token("billing", &["user"]).await;
    let policy = statement("permit", &program.principal, "export_keys", "") + " // <script>\r\n";
    team.bob.put_policy("billing/keys/k", "fetch", &policy).await.ok();
    let exempt = json!([{"principal": program.principal, "keys": ["billing/k"]}]);
    let rule = json!({"operations": ["schedule_key_destruction", "export_keys"], "approvals": 1, "exempt": exempt});
    ann.send("PUT /v1/cluster/approval-rules/dual", rule).await.ok();
    team.approved("POST /v1/keys/gone/schedule-destruction", json!({"after": "1s"})).await.ok();
    team.approved("POST /v1/keys/later/schedule-destruction", json!({"after": "30d"})).await.ok();
    eventually("the key is destroyed", async || {
        ann.call("GET /v1/keys/gone").await.ok()["state"] == "destroyed"
    })
    .await;
    run_cli(cluster, &format!("backup -r {} --out backup", new_recipient(cluster)), 0);

    // The command line talks to the last node, which is a follower.
    let report = checked_report(cluster, "");
    assert_eq!(
        report["counts"]["rotation"],
        json!({"on_schedule": 1, "no_period": 1, "not_applicable": 2})
    );
    let approvals = json!({"put_approval_rule": 1, "request_approval": 2, "approve": 2, "schedule_key_destruction": 2});
    assert_eq!(report["counts"]["records"]["approvals"], approvals);
    assert_eq!(report["counts"]["records"]["operator_actions"]["recover_access"], 3);
    assert_eq!(
        report["counts"]["records"]["scheduling"],
        json!({"schedule_key_destruction": 2, "schedule_version_destruction": 1})
    );
    assert_eq!(report["counts"]["records"]["backups"], json!({"make_backup": 1}));
    assert_eq!(field_values(&report["destroyed"], "name"), ["gone"]);
    assert_eq!(field_values(&report["scheduled_for_destruction"], "name"), ["versions", "later"]);
    assert_eq!(field_values(&report["cluster"]["hsms"], "node"), ["n1", "n2", "n3"]);
    let access = &report["access"];
    assert_eq!(
        (&access["enforces_dual_control"], &report["log"]["covers_period"]),
        (&json!(true), &json!(true))
    );
    assert_eq!(access["holders_of_all_roles"].as_array().unwrap().len(), 4);
    let bootstrap = cluster.client().whoami().await.unwrap().principal;
    let unattributed = access["unattributed_approvers"].as_array().unwrap();
    assert!(
        unattributed.contains(&json!(bootstrap)) && !unattributed.contains(&json!(ann.principal))
    );
    assert!(field_values(&access["bindings"], "holder").contains(&&*program.principal));
    assert_eq!(
        access["rules"][0]["exempt"],
        json!([{"principal": program.principal, "keys": ["key:billing/k"]}])
    );
    let permit = json!([{"effect": "permit", "principals": program.principal, "permissions": ["export_key", "back_up_key"], "has_conditions": false}]);
    assert_eq!(
        (&access["policies"][0]["scope"], &access["policies"][0]["statements"]),
        (&json!("key:billing/k"), &permit)
    );
    assert_eq!(report["names"][&ann.principal], "ann");
    let html = read(cluster, "out/report.html");
    assert!(
        html.contains("&lt;script&gt;")
            && !html.contains("<script")
            && html.contains("Exemptions from approval rules: 1.")
    );
    assert_eq!(html.matches("executed by ann").count(), 2);
    let key = run_cli(
        cluster,
        &format!("cluster operators public --operator-key {}", cluster.operator_key.display()),
        0,
    );
    write(cluster, "operators.pem", &key.replace('\n', "\r\n"));
    assert!(run_cli(cluster, VERIFY, 0).contains(key.trim()));

    let earlier = checked_report(cluster, " --to 2020-01-01");
    assert_eq!(
        (&earlier["records"]["approvals"], &earlier["counts"]["keys"]),
        (&json!([]), &json!(4))
    );
    assert!(run_cli(cluster, "report --out out", 1).contains("--force"));
    assert!(run_cli(cluster, "report --out new --from 1d --to 2d", 2).contains("later than"));
    assert!(run_cli(cluster, "report --out new --from 2999-01-01", 2).contains("in the future"));
    assert!(!cluster.folder().join("new").exists());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_report_shows_pruned_records_and_open_minting() {
    let cluster = one_node(Minting::Open).await;
    run_cli(&cluster, "approval-rule put export --operation export_keys --approvals 1", 0);
    run_cli(&cluster, "audit prune --before 2 --yes", 0);
    let report = checked_report(&cluster, "");
    assert_eq!(
        (&report["log"]["minimum"], &report["log"]["covers_period"]),
        (&json!(2), &json!(false))
    );
    assert_eq!(report["records"]["gaps"][0]["details"]["before"], "2");
    assert_eq!(report["access"]["enforces_dual_control"], false);
    let html = read(&cluster, "out/report.html");
    assert!(
        html.contains("records 0 to 1")
            && html.contains("Dual control is not enforced: minting is open")
    );
    assert_eq!(checked_report(&cluster, " --from 0s")["log"]["covers_period"], true);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_report_lists_grants_and_dates_dual_control() {
    const WARNING: &str = "may not have applied for the whole period";
    let cluster = one_node(Minting::Open).await;
    run_cli(&cluster, "key create cards", 0);
    run_cli(&cluster, "machine create support", 0);
    run_cli(&cluster, "grant create cards --grantee machine:support --operation decrypt", 0);
    run_cli(&cluster, "approval-rule put export --operation export_keys --approvals 1", 0);
    let report = checked_report(&cluster, "");
    let grant = &report["access"]["grants"][0];
    assert_eq!((&grant["key"], &grant["operations"]), (&json!("cards"), &json!(["decrypt"])));
    assert_eq!(report["names"][grant["grantee"].as_str().unwrap()], "support");
    assert!(read(&cluster, "out/report.html").contains(grant["id"].as_str().unwrap()));
    let since = |report: &Value| report["access"]["dual_control_unchanged_since"].clone();
    assert_eq!(since(&report), report["records"]["approvals"][0]["at"]);

    let key = cluster.operator_key.display();
    run_cli(&cluster, &format!("cluster settings --minting within --operator-key {key}"), 0);
    let year = checked_report(&cluster, " --from 365d");
    let change = year["records"]["operator_actions"].as_array().unwrap().last().unwrap();
    assert_eq!(since(&year), change["at"]);
    assert!(read(&cluster, "out/report.html").contains(WARNING));

    assert_eq!(since(&checked_report(&cluster, " --from 0s")), change["at"]);
    assert!(!read(&cluster, "out/report.html").contains(WARNING));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_report_describes_access_changes_and_incidents_by_name() {
    let Team { cluster, ann, .. } = &Team::start(1).await;
    ann.namespace("billing").await;
    ann.key("default", json!({"name": "cards"})).await;
    let machine = ann.machine("default", "support").await;
    let binding = json!({"subject": machine, "role": "user"});
    let binding = ann.send("POST /v1/bindings", binding).await.ok();
    let grant = json!({"grantee": machine, "operations": ["decrypt"]});
    let grant = ann.send("POST /v1/keys/cards/grants", grant).await.ok();
    let token = ann.send("POST /v1/tokens", json!({"name": "<ci>", "roles": ["user"]})).await.ok();
    let login = json!({"method": "token", "secret": token["token"]});
    TestCaller::anonymous(cluster).login(login).await.ok();
    for (path, created) in [("bindings", binding), ("keys/cards/grants", grant), ("tokens", token)]
    {
        ann.call(&format!("DELETE /v1/{path}/{}", text(&created["id"]))).await.ok();
    }
    run_cli(cluster, "machine revoke support", 0);
    run_cli(cluster, "key compromise cards --version 1 --reason leaked --yes", 0);
    run_cli(cluster, "namespace freeze billing --yes", 0);
    signed_token(cluster, "");

    let report = checked_report(cluster, "");
    assert_eq!(
        field_values(&report["records"]["incidents"], "action"),
        ["compromise_version", "freeze_namespace", "recover_access"]
    );
    assert_eq!(report["counts"]["access_changes"]["create_token"], 1);
    let html = read(cluster, "out/report.html");
    for sentence in [
        "<b>ann</b> gave support the role user in the namespace default.",
        "<b>ann</b> took the role user in the namespace default from support.",
        "revoked the grant that allowed support to decrypt with the key default/cards.",
        "<b>ann</b> revoked the token &lt;ci&gt;.",
        "marked version 1 of the key default/cards as compromised.</td>",
        "froze the namespace billing.",
        "<b>The operators</b> created the emergency token",
    ] {
        assert!(html.contains(sentence), "{sentence}\n{html}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_report_tells_what_became_of_each_request() {
    let Team { cluster, ann, bob, .. } = &Team::start(1).await;
    ann.namespace("default").await;
    ann.namespace("brief").await;
    for (namespace, expiry) in [("default", "1h"), ("brief", "1s")] {
        let rule = json!({"operations": ["rotate_key"], "approvals": 1, "expires_after": expiry});
        ann.send(&format!("PUT /v1/namespaces/{namespace}/approval-rules/r"), rule).await.ok();
    }
    let path = |request: &Value| format!("/v1/approvals/{}", text(&request["id"]));
    let expired = held(ann.call("POST /v1/namespaces/brief/keys/k/rotate").await);
    let open = held(bob.call("POST /v1/keys/k/rotate").await);
    let rejected = held(ann.call("POST /v1/keys/k/rotate").await);
    eventually("the request expires", async || {
        ann.call(&format!("GET {}", path(&expired))).await.ok()["state"] == "expired"
    })
    .await;
    let before_rejection = checked_report(cluster, "")["created_at"].take();
    let decision = json!({"hash": rejected["hash"], "comment": "not today"});
    bob.send(&format!("POST {}/reject", path(&rejected)), decision).await.ok();

    for options in [String::new(), format!(" --to {}", text(&before_rejection))] {
        checked_report(cluster, &options);
        let html = read(cluster, "out/report.html");
        for (request, outcome) in [
            (&expired, "<td>expired"),
            (&open, "<td>still open"),
            (&rejected, "<td>rejected by bob"),
        ] {
            let row = html.lines().find(|row| row.contains(text(&request["id"]))).unwrap();
            assert!(row.contains("<td>rotate the key ") && row.contains(outcome), "{row}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_edited_report_fails_verification() {
    let cluster = one_node(Minting::Open).await;
    TestCaller::root(&cluster).namespace("default").await;
    run_cli(&cluster, "cluster settings --rewrap-rate 77", 0);
    checked_report(&cluster, "");
    let older_proof = read(&cluster, "out/report.json").split_once('\n').unwrap().1.to_owned();
    checked_report(&cluster, "");
    let json = read(&cluster, "out/report.json");
    let html = read(&cluster, "out/report.html");
    let (report, proof) = json.split_once('\n').unwrap();
    let edit_proof = |edit: &dyn Fn(&mut Value)| {
        let mut file: Value = serde_json::from_str(&json).unwrap();
        edit(&mut file["proof"]);
        format!("{report}\"proof\":{}}}", file["proof"])
    };
    // This forger also rewrites the audit record, so that it holds the edited report's hash.
    let forged = {
        let edited = report.replace(r#""counts":{"keys":1,"#, r#""counts":{"keys":2,"#);
        let hash = hex::encode(crypto::sha256(
            &edited.as_bytes()[r#"{"report":"#.len()..edited.len() - 1],
        ));
        let forge = |proof: &mut Value| {
            let entry: wire::AuditEntry = serde_json::from_value(proof["record"].take()).unwrap();
            let mut leaf = merkle_log::Leaf::parse(&entry.bytes.0).unwrap();
            leaf.details.iter_mut().find(|it| it.0 == "json_sha256").unwrap().1.clone_from(&hash);
            proof["record"] =
                json!(wire::AuditEntry::of(entry.leaf, &leaf.clone().into_bytes(), leaf, false));
        };
        edit_proof(&forge).replace(report, &edited)
    };
    for (file, edited, error) in [
        (
            "json",
            json.replace(r#""counts":{"keys":1,"#, r#""counts":{"keys":2,"#),
            "report.json was changed",
        ),
        (
            "json",
            json.replace(r#""rewrap_rate":"77""#, r#""rewrap_rate":"78""#),
            "report.json was changed",
        ),
        (
            "html",
            html.replace("<dt>Keys</dt><dd>1<", "<dt>Keys</dt><dd>2<"),
            "report.html was changed",
        ),
        ("json", format!("{report}{older_proof}"), "report.json was changed"),
        ("json", format!("{report}\"note\":1,{proof}"), "unknown field"),
        ("json", json[..json.len() / 2].into(), "not as `report` wrote it"),
        ("json", edit_proof(&|it| it["record"]["principal"] = json!("cluster")), "contradict"),
        (
            "json",
            edit_proof(&|it| it["hashes"].as_array_mut().unwrap().reverse()),
            "not in the log",
        ),
        ("json", edit_proof(&|it| it["signers"]["members"] = json!([])), "a majority is required"),
        ("json", forged, "not in the log"),
    ] {
        write(&cluster, &format!("out/report.{file}"), &edited);
        let printed = run_cli(&cluster, VERIFY, 1);
        assert!(printed.contains(error), "{error}: {printed}");
        // Line endings, a byte-order mark and indentation are not edits.
        write(
            &cluster,
            "out/report.json",
            &format!("\u{feff}{}", json.replace(r#""counts":{"#, "\"counts\": {\r\n  ")),
        );
        write(&cluster, "out/report.html", &html.replace('\n', "\r\n"));
        run_cli(&cluster, VERIFY, 0);
    }
    let other = one_node(Minting::Open).await;
    write(&cluster, "operators.pem", &run_cli(&other, "cluster operators", 0));
    assert!(run_cli(&cluster, VERIFY, 1).contains("0 of 1 members"));
}
