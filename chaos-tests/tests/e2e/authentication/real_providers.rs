//! Tests `strongroom login` against two third-party identity providers: `oauth2-mock-server` and
//! the certified `oidc-provider`. Their scripts are in `chaos-tests/idp`.

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};
use std::time::Duration;

use chaos_tests::dev_cluster::ClusterOptions;
use chaos_tests::issuer::{AUDIENCE, blank};
use chaos_tests::joining_node::{output_text, run};
use chaos_tests::requirements::tool;
use client::Web;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncRead, BufReader, Lines};
use tokio::process::{Child, Command};
use tokio::time::timeout;
use wire::{Caller, IssuerKind, PutIssuer};

use crate::e2e::authentication::fixture::{AuthFixture, from_json};
use crate::e2e::support::figure;

const CLIENT: &str = "strongroom-cli";
const STEP_TIMEOUT: Duration = Duration::from_mins(1);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn login_works_with_third_party_identity_providers() {
    let modules = tool("STRONGROOM_IDP_MODULES");
    let fixture = AuthFixture::start_with(&ClusterOptions::default()).await;
    let scripts = copy_scripts(&fixture, &modules);
    let (mock, certified) = tokio::join!(
        ProviderProcess::start(&fixture, "mock", &ALGORITHMS),
        ProviderProcess::start(&fixture, "certified", &[]),
    );
    for subject in ["group:certified/ops", "user:mock/johndoe"] {
        fixture.bind_user(subject).await;
    }

    // The device flow polls only every five seconds, so run the other logins while it waits.
    tokio::join!(by_device(&fixture, &scripts), async {
        by_browser(&fixture, "certified", "alice").await;
        by_browser(&fixture, "mock", "johndoe").await;
        cancelled(&fixture).await;
        access_tokens(&fixture, &mock).await;
    });
    drop(certified);
    figure("logins at oidc-provider", "browser with PKCE, device");
    figure("logins at oauth2-mock-server", "browser with PKCE");
    figure("algorithms of its access tokens, all taken", ALGORITHMS.join(", "));
}

const ALGORITHMS: [&str; 9] =
    ["RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "EdDSA"];

/// Copies the provider scripts next to a `node_modules` link, because Node.js resolves modules
/// relative to the script.
fn copy_scripts(fixture: &AuthFixture, modules: &Path) -> PathBuf {
    let folder = scripts(fixture);
    fs::create_dir(&folder).unwrap();
    for file in ["package.json", "browser.js", "certified.js", "mock.js"] {
        let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("idp").join(file);
        fs::copy(source, folder.join(file)).unwrap();
    }
    symlink(modules, folder.join("node_modules")).unwrap();
    folder
}

fn scripts(fixture: &AuthFixture) -> PathBuf {
    fixture.cluster.folder().join("idp")
}

/// A running third-party identity provider that the cluster trusts as a JWT issuer. The issuer is
/// named after the script that started the provider.
struct ProviderProcess {
    url: String,
    _process: Child,
    /// Keeps the provider's stdout open, because it exits if a write fails.
    _output: Lines<BufReader<tokio::process::ChildStdout>>,
}

impl ProviderProcess {
    async fn start(fixture: &AuthFixture, name: &str, arguments: &[&str]) -> Self {
        let mut node = Command::new("node");
        node.arg(scripts(fixture).join(format!("{name}.js"))).args(arguments).kill_on_drop(true);
        let log = fs::File::create(fixture.cluster.folder().join(format!("{name}.log"))).unwrap();
        let mut process =
            node.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(log).spawn().unwrap();
        let mut output = BufReader::new(process.stdout.take().unwrap()).lines();
        let url = next_url(&mut output).await;
        let issuer = PutIssuer {
            url: Some(url.clone()),
            audiences: vec![CLIENT.to_owned(), AUDIENCE.to_owned()],
            groups: from_json(json!({"claim": "groups"})),
            login: from_json(json!({"client_id": CLIENT, "scopes": ["openid", "groups"]})),
            ..blank(IssuerKind::Jwt)
        };
        let put = fixture.put_issuer(name, &issuer).await;
        assert_eq!(put.keys.len(), arguments.len().max(1), "{put:?}");
        Self { url, _process: process, _output: output }
    }
}

async fn next_url(lines: &mut Lines<BufReader<impl AsyncRead + Unpin>>) -> String {
    let mut before = String::new();
    while let Some(line) = timeout(STEP_TIMEOUT, lines.next_line()).await.unwrap().unwrap() {
        if let Some(start) = line.find("http://127.0.0.1:") {
            return line[start..].to_owned();
        }
        before += &line;
    }
    panic!("it ended without a URL: {before}");
}

/// A simulated CLI user with their own session directory and browser, and no token.
struct CliUser<'a> {
    realm: &'a AuthFixture,
    name: &'a str,
}

impl CliUser<'_> {
    fn command(&self, line: &str) -> Command {
        let args: Vec<_> = line.split(' ').collect();
        let mut command = self.realm.cluster.cli_command(&args);
        fs::create_dir_all(self.folder()).unwrap();
        command.env_remove("STRONGROOM_TOKEN").env("XDG_RUNTIME_DIR", self.folder());
        command.current_dir(scripts(self.realm));
        command.env("BROWSER", "node browser.js").env("PERSON", self.name);
        command
    }

    fn folder(&self) -> PathBuf {
        self.realm.cluster.folder().join(self.name)
    }

    fn session_file(&self) -> PathBuf {
        self.folder().join("strongroom/session.json")
    }

    async fn run_cli(&self, line: &str) -> Output {
        let output = run(&mut self.command(line)).await;
        assert!(output.status.success(), "{line}: {}", output_text(&output));
        output
    }

    /// After a login, checks that the session is stored privately, works, and ends with `logout`.
    async fn works_and_logs_out(&self, issuer: &str, login: &Output) {
        let file = self.session_file();
        let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
        assert_eq!((mode(&file), mode(file.parent().unwrap())), (0o600, 0o700));
        let sessions: Value = serde_json::from_slice(&fs::read(&file).unwrap()).unwrap();
        let token = sessions[0]["token"].as_str().unwrap().to_owned();
        assert!(!output_text(login).contains(&token), "the token is shown");

        let caller = self.run_cli("whoami -o json").await.stdout;
        let caller: Caller = serde_json::from_slice(&caller).unwrap();
        assert_eq!(caller.principal, format!("user:{issuer}/{}", self.name));
        self.run_cli("encrypt --key k package.json").await;

        self.run_cli("logout").await;
        self.realm.assert_rejected("after logout", &token).await;
        assert!(!fs::read_to_string(&file).unwrap_or_default().contains(&token));
        assert!(!run(&mut self.command("whoami")).await.status.success());
    }
}

async fn by_browser(fixture: &AuthFixture, issuer: &str, name: &str) {
    let user = CliUser { realm: fixture, name };
    let login = user.run_cli(&format!("login --issuer {issuer}")).await;
    assert!(output_text(&login).contains("code_challenge_method=S256"), "{}", output_text(&login));
    user.works_and_logs_out(issuer, &login).await;
}

async fn cancelled(fixture: &AuthFixture) {
    let user = CliUser { realm: fixture, name: "nobody" };
    let login = run(&mut user.command("login --issuer certified")).await;
    assert!(
        !login.status.success() && output_text(&login).contains("access_denied"),
        "{}",
        output_text(&login)
    );
    assert!(!user.session_file().exists());
}

async fn by_device(fixture: &AuthFixture, scripts: &Path) {
    let user = CliUser { realm: fixture, name: "bob" };
    let mut command = user.command("login --issuer certified --device");
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut login = command.kill_on_drop(true).spawn().unwrap();
    let mut notices = BufReader::new(login.stderr.take().unwrap()).lines();
    let url = next_url(&mut notices).await;

    let mut phone = Command::new("node");
    let browsed = run(phone.arg(scripts.join("browser.js")).arg(url).env("PERSON", "bob")).await;
    assert!(browsed.status.success(), "{}", output_text(&browsed));
    let login = timeout(STEP_TIMEOUT, login.wait_with_output()).await.unwrap().unwrap();
    let mut rest = String::new();
    while let Some(line) = notices.next_line().await.unwrap() {
        rest += &line;
    }
    assert!(login.status.success(), "{rest}");
    user.works_and_logs_out("certified", &login).await;
}

/// Checks that the cluster accepts access tokens from the OAuth client credentials grant. The mock
/// provider signs with each of its keys in turn, which exercises every signature algorithm.
async fn access_tokens(fixture: &AuthFixture, mock: &ProviderProcess) {
    let web = Web::new(None).unwrap();
    let url = format!("{}/token", mock.url);
    let token = async |audience| {
        let form = [("grant_type", "client_credentials"), ("aud", audience)];
        let response: Value = web.post(&url, &form).await.unwrap().json().unwrap();
        response["access_token"].as_str().unwrap().to_owned()
    };
    let mut headers = std::collections::BTreeSet::new();
    for _ in ALGORITHMS {
        let jwt = token(AUDIENCE).await;
        assert_eq!(fixture.assert_authenticated(&jwt).await.principal, "user:mock/service");
        headers.insert(jwt.split('.').next().unwrap().to_owned());
    }
    assert_eq!(headers.len(), ALGORITHMS.len(), "a key has signed twice");
    fixture.assert_rejected("a token for another audience", &token("another").await).await;
}
