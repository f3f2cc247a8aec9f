//! Tests `restore --suspend-credentials` and the commands that readmit applications.

use chaos_tests::dev_cluster::DevCluster;
use chaos_tests::issuer::Signer;
use chaos_tests::kmip::{Identity, requests};
use serde_json::{Value, json};
use wire::Minting;

use super::restore::side_effects::{new_recipient, restore};
use crate::e2e::approvals::{Team, approve, execute, held, signed_token};
use crate::e2e::support::audit::run_cli;
use crate::e2e::support::callers::{CLUSTER, TestCaller, one_node, text};

const RESUME: &str = "POST /v1/credentials/resume";

/// An application with a credential of each kind that can be suspended.
struct Application {
    name: &'static str,
    token: TestCaller,
    secret: Value,
    certificate: Value,
    grant: Value,
    grantee: TestCaller,
    user: TestCaller,
}

impl Application {
    /// The application's namespace and its issuer are both called `name`.
    async fn create(root: &TestCaller, name: &'static str) -> Self {
        root.namespace(name).await;
        let post = |path: &str| format!("POST /v1/namespaces/{name}/{path}");
        let token = root.token(name, &["user"]).await;
        root.machine(name, "job").await;
        let secret = root.secret(name, "job").await.ok();
        let body = json!({"name": "db", "roles": ["officer", "user"]});
        let certificate = root.send(&post("client-certificates"), body).await.ok();
        let grantee = root.token(name, &[]).await;
        let body = json!({"grantee": grantee.principal, "operations": ["encrypt"]});
        let grant = token.send(&post("keys/k/grants"), body).await.ok();
        let signer = Signer::es256(&format!("https://{name}.test"));
        root.put_issuer(name, &signer.issuer()).await.ok();
        let user = root.with_bearer(&signer.jwt("ann"), &format!("user:{name}/ann"));
        root.bind(name, &user.principal, "user").await.ok();
        Self { name, token, secret, certificate, grant, grantee, user }
    }

    /// Tries each credential, and returns the kinds that work.
    async fn working(&self, cluster: &DevCluster) -> String {
        let encrypts =
            async |caller: &TestCaller| caller.encrypt(self.name, "k").await.code() == "ok";
        let login = json!({"method": "machine", "secret": self.secret["secret"]});
        let results = [
            ("token", encrypts(&self.token).await),
            ("grant", encrypts(&self.grantee).await),
            ("secret", TestCaller::anonymous(cluster).login(login).await.code() == "ok"),
            ("certificate", self.creates_an_object(cluster).await),
            ("issuer", encrypts(&self.user).await),
        ];
        let working = results.iter().filter(|(_, works)| *works);
        working.map(|(kind, _)| *kind).collect::<Vec<_>>().join(" ")
    }

    async fn creates_an_object(&self, cluster: &DevCluster) -> bool {
        let [ca, certificate, key] =
            ["ca", "certificate", "private_key"].map(|field| text(&self.certificate[field]));
        let identity = Identity::from_pem(ca, certificate, key).unwrap();
        let address = cluster.nodes[0].kmip_address.as_ref().unwrap();
        let Ok(mut connection) = identity.connect(address).await else { return false };
        connection.call(requests::create([])).await.is_ok_and(|response| response.is_ok())
    }
}

fn back_up(cluster: &DevCluster) {
    run_cli(cluster, &format!("backup --recipient {} --out backup", new_recipient(cluster)), 0);
}

pub(crate) fn write_tombstones(cluster: &DevCluster, file: &str) {
    let key = cluster.operator_key.display();
    run_cli(cluster, &format!("backup tombstones --operator-key {key} --out {file}"), 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn credentials_work_again_once_resumed_unless_tombstones_revoke_them() {
    const ALL: &str = "token grant secret certificate issuer";
    let mut cluster = one_node(Minting::Within).await;
    let root = TestCaller::root(&cluster);
    write_tombstones(&cluster, "older");
    let shop = Application::create(&root, "shop").await;
    let leaked = Application::create(&root, "leaked").await;
    back_up(&cluster);
    for command in [
        format!("token revoke {}", leaked.token.id()),
        format!("machine secret revoke job {}", text(&leaked.secret["id"])),
        format!("client-certificate revoke {}", text(&leaked.certificate["id"])),
        format!("principal revoke {}", leaked.user.principal),
    ] {
        run_cli(&cluster, &format!("{command} --namespace leaked"), 0);
    }
    write_tombstones(&cluster, "newer");

    restore(&mut cluster, "--suspend-credentials --tombstones newer").await;
    assert_eq!(shop.working(&cluster).await, "");
    let listed = run_cli(&cluster, "credential suspended", 0);
    assert!(listed.contains("revocations made after the backup are missing"), "{listed}");
    assert!(
        listed.contains(&shop.token.principal) && !listed.contains(leaked.token.id()),
        "{listed}"
    );
    let resume =
        |arguments: &str, code| run_cli(&cluster, &format!("credential resume {arguments}"), code);
    resume(&format!("{} {}", shop.token.principal, shop.grantee.id()), 0);
    assert_eq!(shop.working(&cluster).await, "token");
    resume(text(&shop.grant["id"]), 0);
    resume("--namespace shop", 0);
    assert_eq!(shop.working(&cluster).await, "token grant secret certificate");
    resume(&leaked.token.principal, 1);
    resume("--all", 0);
    assert_eq!(shop.working(&cluster).await, ALL);
    assert_eq!(leaked.working(&cluster).await, "");

    // A list from before the backup does not know its credentials, and must not revoke them.
    let printed = restore(&mut cluster, "--suspend-credentials --tombstones older").await;
    assert!(printed.contains("revoked after the backup can be resumed"), "{printed}");
    run_cli(&cluster, "credential resume --all", 0);
    assert_eq!(leaked.working(&cluster).await, ALL);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn under_dual_control_one_approved_request_resumes_all() {
    let mut team = Team::start(1).await;
    team.ann.namespace("shop").await;
    let application = team.ann.token("shop", &["user"]).await;
    let rule = json!({"operations": ["create_token"], "approvals": 2});
    team.ann.send("PUT /v1/namespaces/shop/approval-rules/strict", rule).await.ok();
    team.enable_dual_control();
    let cluster = &mut team.cluster;
    back_up(cluster);
    restore(cluster, "--suspend-credentials").await;

    let root = TestCaller::root(cluster);
    let outside = held(root.send(RESUME, json!({"namespace": "default"})).await);
    assert_eq!(outside["needed"], 1);
    let pending = held(root.send(RESUME, json!({"all": true})).await);
    approve(&team.bob, &pending).await.assert_code("unauthenticated");
    approve(&signed_token(cluster, " --administrator ann"), &pending).await.ok();
    // The namespace's own rule applies too.
    execute(&root, &pending).await.assert_code("approval_required");
    application.encrypt("shop", "k").await.assert_code("unauthenticated");
    approve(&signed_token(cluster, " --administrator bob"), &pending).await.ok();
    let executed = execute(&root, &pending).await;
    let record = root.audit_record(&executed).await;
    assert_eq!(record.details["resumed"], executed.ok()["resumed"].to_string());
    application.encrypt("shop", "k").await.ok();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_admin_cannot_regain_a_role_through_their_own_suspended_token() {
    let mut cluster = one_node(Minting::Within).await;
    let root = TestCaller::root(&cluster);
    let admin = root.token(CLUSTER, &["admin"]).await;
    let role = root.bind("default", &admin.principal, "user").await.ok();
    let own = admin.token("default", &["user"]).await;
    let other = root.token("default", &["user"]).await;
    root.call(&format!("DELETE /v1/bindings/{}", text(&role["id"]))).await.assert_code("ok");
    back_up(&cluster);
    restore(&mut cluster, "--suspend-credentials").await;
    run_cli(&cluster, &format!("credential resume {}", admin.principal), 0);

    for selection in [json!({"ids": [own.principal]}), json!({"all": true})] {
        let response = admin.send(RESUME, selection).await;
        assert!(response.detail().contains("you do not hold the role `user`"), "{}", response.body);
    }
    admin.send(RESUME, json!({"ids": [other.principal]})).await.ok();
}
