//! Tests the provider with its real client, the Kubernetes API server.

use std::fs::{self, File};
use std::net::SocketAddr;
use std::path::Path;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use chaos_tests::dev_cluster::{ClusterOptions, DevCluster, reserve_address};
use chaos_tests::joining_node::run;
use chaos_tests::requirements::tool;
use rcgen::PublicKeyData;
use serde_json::{Value, json};
use tokio::process::{Child, Command};

use super::RunningProvider;
use crate::e2e::support::audit::eventually;
use crate::e2e::support::keys::create;

const PASSWORD: &str = "correct-horse";
const SECRETS: &str = "/api/v1/namespaces/default/secrets";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_secret_is_stored_encrypted_and_read_after_a_restart() {
    let cluster = DevCluster::start(&ClusterOptions::default()).await;
    create(&cluster.client(), json!({"name": "etcd"})).await;
    let provider = RunningProvider::start(&cluster, "--token-file", &cluster.token);
    let control_plane = ControlPlane::start(cluster.folder(), &provider.socket());

    let mut api_server = control_plane.start_api_server().await;
    let secret = json!({"metadata": {"name": "db"}, "stringData": {"password": PASSWORD}});
    control_plane.call(SECRETS, Some(&secret)).await.expect("the Secret is created");
    let mut get = control_plane.command("etcdctl");
    get.args(["--endpoints", &control_plane.etcd_url, "get", "/registry/secrets/default/db"]);
    let stored = String::from_utf8_lossy(&run(&mut get).await.stdout).into_owned();
    assert!(
        stored.contains("k8s:enc:kms:v2:strongroom:") && !stored.contains(PASSWORD),
        "{stored}"
    );

    // A new API server has no cached data key, so it must ask the provider to decrypt one.
    api_server.kill().await.unwrap();
    let _api_server = control_plane.start_api_server().await;
    let read = control_plane.call(&format!("{SECRETS}/db"), None).await.unwrap();
    let read: Value = serde_json::from_str(&read).unwrap();
    assert_eq!(read["data"]["password"], STANDARD.encode(PASSWORD));
}

/// A running etcd, and the files that an API server needs. The programs log to `folder`.
struct ControlPlane<'a> {
    folder: &'a Path,
    api_address: SocketAddr,
    etcd_url: String,
    etcd: Option<Child>,
}

impl<'a> ControlPlane<'a> {
    fn start(folder: &'a Path, provider_socket: &Path) -> Self {
        let identity = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
        let public_key = STANDARD.encode(identity.signing_key.subject_public_key_info());
        let configuration =
            fs::read_to_string("../packaging/kubernetes/encryption-configuration.yaml")
                .unwrap()
                .replace("/run/strongroom-k8s-kms/kms.sock", provider_socket.to_str().unwrap());
        for (name, contents) in [
            ("api.crt", identity.cert.pem()),
            ("api.key", identity.signing_key.serialize_pem()),
            (
                "api.pub",
                format!("-----BEGIN PUBLIC KEY-----\n{public_key}\n-----END PUBLIC KEY-----\n"),
            ),
            ("tokens.csv", "admin-token,admin,1,system:masters\n".into()),
            ("encryption.yaml", configuration),
        ] {
            fs::write(folder.join(name), contents).unwrap();
        }
        let etcd_url = format!("http://{}", reserve_address());
        let peer_url = format!("http://{}", reserve_address());
        let mut control_plane =
            Self { folder, api_address: reserve_address(), etcd_url, etcd: None };
        let options = format!(
            "--data-dir etcd --listen-client-urls {0} --advertise-client-urls {0} --listen-peer-urls {peer_url} \
             --initial-advertise-peer-urls {peer_url} --initial-cluster default={peer_url}",
            control_plane.etcd_url
        );
        control_plane.etcd = Some(control_plane.spawn("etcd", &options));
        control_plane
    }

    async fn start_api_server(&self) -> Child {
        let options = format!(
            "--etcd-servers {} --bind-address 127.0.0.1 --secure-port {} --advertise-address 127.0.0.1 \
             --endpoint-reconciler-type none --service-cluster-ip-range 10.202.0.0/24 --token-auth-file tokens.csv \
             --tls-cert-file api.crt --tls-private-key-file api.key --service-account-issuer test \
             --service-account-key-file api.pub --service-account-signing-key-file api.key \
             --encryption-provider-config encryption.yaml",
            self.etcd_url,
            self.api_address.port()
        );
        let api_server = self.spawn("kube-apiserver", &options);
        for path in ["/readyz", "/api/v1/namespaces/default"] {
            eventually(path, async || self.call(path, None).await.is_some()).await;
        }
        api_server
    }

    /// Sends a GET, or a POST if there is a body. Returns the body of a successful response.
    async fn call(&self, path: &str, body: Option<&Value>) -> Option<String> {
        let mut curl = Command::new("curl");
        curl.args(["--silent", "--fail", "--noproxy", "*", "--oauth2-bearer", "admin-token"]);
        curl.arg("--cacert").arg(self.folder.join("api.crt"));
        if let Some(body) = body {
            curl.args(["--header", "content-type: application/json", "--data", &body.to_string()]);
        }
        let output =
            run(curl.arg(format!("https://127.0.0.1:{}{path}", self.api_address.port()))).await;
        output.status.success().then(|| String::from_utf8(output.stdout).unwrap())
    }

    fn spawn(&self, program: &str, options: &str) -> Child {
        let log = File::create(self.folder.join(format!("{program}.log"))).unwrap();
        self.command(program).args(options.split_whitespace()).stderr(log).spawn().unwrap()
    }

    fn command(&self, program: &str) -> Command {
        let mut command = Command::new(tool("KUBERNETES_API_SERVER_FOLDER").join(program));
        command.current_dir(self.folder).env_clear().kill_on_drop(true);
        command
    }
}
