//! Revokes access in every supported way while the caller encrypts through all nodes. No request
//! sent after the revocation is acknowledged may succeed, and the audit log may show no successful
//! operation by that caller after the revocation's record.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use chaos_tests::issuer::{Authority, Name, Signer, now, sha256};
use serde_json::{Value, json};
use tokio::task::JoinSet;
use wire::{SubjectSource, Time};

use crate::e2e::support::audit::{await_copies, each_entry};
use crate::e2e::support::callers::{CLUSTER, TestCaller, scope_path, statement, text};
use crate::e2e::support::{clients, figure, size, until};

const WAIT_TIMEOUT: Duration = Duration::from_mins(1);

#[derive(Clone, Copy, Debug, Eq, PartialEq)]
enum RevocationKind {
    BindingDeleted,
    GroupBindingDeleted,
    ForbidPut,
    PermitDeleted,
    PrincipalRevoked,
    IssuerKeyRemoved,
    JwtRefused,
    CertificateRefused,
    AuthorityReplaced,
    MachineRevoked,
    NamespaceFrozen,
}

const REVOCATION_KINDS: [RevocationKind; 11] = [
    RevocationKind::BindingDeleted,
    RevocationKind::GroupBindingDeleted,
    RevocationKind::ForbidPut,
    RevocationKind::PermitDeleted,
    RevocationKind::PrincipalRevoked,
    RevocationKind::IssuerKeyRemoved,
    RevocationKind::JwtRefused,
    RevocationKind::CertificateRefused,
    RevocationKind::AuthorityReplaced,
    RevocationKind::MachineRevoked,
    RevocationKind::NamespaceFrozen,
];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nothing_is_released_behind_a_revocation_of_access() {
    let cluster = DevCluster::start(&ClusterOptions::three_nodes()).await;
    let rounds = size("CHAOS_ROUNDS", 2 * REVOCATION_KINDS.len());
    let mut revoked = BTreeMap::new();
    let mut late_calls = 0;
    let mut pauses = 0;
    for number in 0..rounds {
        let Round { caller, namespace, revocation: (call, body), expected_code } =
            Round::prepare(&cluster, number).await;
        let kind = REVOCATION_KINDS[number % REVOCATION_KINDS.len()];
        let callers = EncryptClients::start(&caller, &namespace);
        callers
            .until("every client succeeds", |calls| calls.iter().any(|it| it.code == "ok"))
            .await;

        // In some rounds, pause the leader during the revocation. When resumed, it still believes
        // that it leads and has requests queued in its sockets.
        let leader = cluster.leader().await;
        let is_paused = number % 12 == 1;
        let mut node = (leader + number) % 3;
        if is_paused {
            cluster.pause(leader);
            node = cluster.leader_among(&[(leader + 1) % 3, (leader + 2) % 3]).await;
        }
        let response = TestCaller::root(&cluster).at(node).send(&call, body).await;
        let acknowledged = Instant::now();
        revoked.insert(caller.principal.clone(), (response.assert_code("ok").leaf(), kind));
        if is_paused {
            let waiting = tokio::spawn(caller.at(leader).encrypt(&namespace, "k"));
            tokio::task::yield_now().await;
            cluster.resume(leader);
            assert_ne!(waiting.await.unwrap().code(), "ok", "{kind:?}: the old leader served it");
            pauses += 1;
        }
        let is_late = |call: &&Call| call.sent_at > acknowledged;
        callers
            .until("every client sends more requests", |calls| {
                calls.iter().filter(is_late).count() >= 2
            })
            .await;
        for call in callers.stop().await.iter().filter(is_late) {
            // Repeated authentication failures from one address are throttled, so accept
            // `rate_limited` too.
            let is_limited = expected_code == "unauthenticated" && call.code == "rate_limited";
            assert!(
                call.code == expected_code || is_limited,
                "round {number}, {kind:?}: {}",
                call.code
            );
            late_calls += 1;
        }
    }

    await_copies(&cluster).await;
    let mut released = BTreeMap::<_, usize>::new();
    let mut superseded = 0;
    each_entry(&cluster.client(), |entry| {
        let Some((leaf, kind)) = revoked.get(&entry.principal) else { return };
        superseded += usize::from(entry.outcome == "superseded");
        if entry.outcome == "released" {
            assert!(entry.leaf < *leaf, "{kind:?} is leaf {leaf}: {entry:?}");
            *released.entry(entry.principal).or_default() += 1;
        }
    })
    .await;
    assert_eq!(released.len(), rounds, "the audit log must show a success for every caller");
    figure("revocations of access", rounds);
    figure("of them with the leader paused", pauses);
    figure("uses released before their revocation", released.values().sum::<usize>());
    figure("uses invoked after the acknowledgement, all refused", late_calls);
    figure("uses that a revocation overtook", superseded);
    assert!(superseded > 0, "no operation raced a revocation, so the test proved nothing");
}

/// One revocation test case. Each has its own principal and namespace, so that no revocation has to
/// be undone.
struct Round {
    caller: TestCaller,
    namespace: String,
    revocation: (String, Value),
    expected_code: &'static str,
}

impl Round {
    /// Grants access to a new caller and builds the request that will revoke it. The round `number`
    /// selects how access is revoked, and whether the caller uses its credential directly or a
    /// login session obtained with it.
    async fn prepare(cluster: &DevCluster, number: usize) -> Self {
        let kind = REVOCATION_KINDS[number % REVOCATION_KINDS.len()];
        let pass = number / REVOCATION_KINDS.len();
        let root = TestCaller::root(cluster);
        let name = format!("r{number}");
        let prefix = scope_path(&name);
        root.namespace(&name).await;
        let signer = Signer::es256("https://corp.test");
        let remaining_key = Signer::es256("https://corp.test");
        let jwt = signer.jwt_with(&name, &json!({"groups": [name]}));
        let authority = Authority::new("corp");
        let uri = format!("spiffe://corp.test/{name}");
        let certificate = authority.certificate(&[Name::Uri(&uri)]);

        let (mut caller, login) = if matches!(
            kind,
            RevocationKind::CertificateRefused | RevocationKind::AuthorityReplaced
        ) {
            root.put_issuer("pki", &authority.issuer(SubjectSource::Uri)).await.ok();
            // Wait until all nodes have applied the new trusted CA, because until then they do not
            // ask for a client certificate in the TLS handshake.
            cluster.await_caught_up().await;
            let key = certificate.key_pem.clone().into_bytes().into();
            let builder =
                TestCaller::builder(cluster).certificate_pem(certificate.chain_pem.clone(), key);
            (
                TestCaller::new(builder, &format!("service:pki/{uri}")),
                json!({"method": "certificate"}),
            )
        } else {
            let mut issuer = signer.issuer();
            issuer.keys = Some(vec![signer.jwk(), remaining_key.jwk()]);
            root.put_issuer("corp", &issuer).await.ok();
            (
                root.with_bearer(&jwt, &format!("user:corp/{name}")),
                json!({"method": "jwt", "jwt": jwt}),
            )
        };
        if kind == RevocationKind::MachineRevoked {
            root.machine(&name, "robot").await;
            let secret = root.secret(&name, "robot").await.ok();
            let login = json!({"method": "machine", "secret": secret["secret"]});
            caller = root.with_token_from(&TestCaller::anonymous(cluster).login(login).await.ok());
        } else if pass % 2 == 1 {
            caller = root.with_token_from(&caller.login(login).await.ok());
        }

        let scope = [&name, &format!("{name}/keys/k"), CLUSTER][pass % 3].to_owned();
        let policy = format!("{}/policies/rule", scope_path(&scope));
        let rule = |effect| statement(effect, &caller.principal, "encrypt", "");
        let grant = if kind == RevocationKind::PermitDeleted {
            root.put_policy(&scope, "rule", &rule("permit")).await.ok()
        } else if kind == RevocationKind::GroupBindingDeleted {
            root.bind(&name, &format!("group:corp/{name}"), "user").await.ok()
        } else {
            root.bind(&name, &caller.principal, "user").await.ok()
        };
        let refuse = |digest: String| {
            let body = json!({"sha256": digest, "until": Time((now() + 2 * 86_400) * 1000)});
            ("POST /v1/credentials/refuse".to_owned(), body, "unauthenticated")
        };
        let (call, body, expected_code) = match kind {
            RevocationKind::BindingDeleted | RevocationKind::GroupBindingDeleted => (
                format!("DELETE {prefix}/bindings/{}", text(&grant["id"])),
                Value::Null,
                "forbidden",
            ),
            RevocationKind::ForbidPut => {
                (format!("PUT {policy}"), json!({"text": rule("forbid")}), "forbidden")
            }
            RevocationKind::PermitDeleted => (format!("DELETE {policy}"), Value::Null, "forbidden"),
            RevocationKind::PrincipalRevoked => {
                let body = json!({"principal": caller.principal});
                ("POST /v1/principals/revoke".into(), body, "unauthenticated")
            }
            RevocationKind::IssuerKeyRemoved => {
                ("PUT /v1/issuers/corp".into(), json!(remaining_key.issuer()), "unauthenticated")
            }
            RevocationKind::JwtRefused => refuse(sha256(&jwt)),
            RevocationKind::CertificateRefused => refuse(sha256(&certificate.chain[0])),
            RevocationKind::AuthorityReplaced => {
                let other = Authority::new("corp").issuer(SubjectSource::Uri);
                ("PUT /v1/issuers/pki".into(), json!(other), "unauthenticated")
            }
            RevocationKind::MachineRevoked => {
                (format!("DELETE {prefix}/machines/robot"), Value::Null, "unauthenticated")
            }
            RevocationKind::NamespaceFrozen => {
                (format!("POST {prefix}/freeze"), Value::Null, "frozen")
            }
        };
        Self { caller, namespace: name, revocation: (call, body), expected_code }
    }
}

struct Call {
    sent_at: Instant,
    code: String,
}

/// Background clients that each encrypt through one node and record their completed calls.
struct EncryptClients {
    calls: Arc<Mutex<Option<Vec<Vec<Call>>>>>,
    tasks: JoinSet<Call>,
}

impl EncryptClients {
    fn start(caller: &TestCaller, namespace: &str) -> Self {
        let count = clients(9) as usize;
        let calls = Arc::new(Mutex::new(Some((0..count).map(|_| Vec::new()).collect::<Vec<_>>())));
        let mut tasks = JoinSet::new();
        for number in 0..count {
            let calls = Arc::clone(&calls);
            let caller = caller.at(number % 3);
            let namespace = namespace.to_owned();
            tasks.spawn(async move {
                loop {
                    let sent_at = Instant::now();
                    let call =
                        Call { sent_at, code: caller.encrypt(&namespace, "k").await.code().into() };
                    match &mut *calls.lock().unwrap() {
                        Some(calls) => calls[number].push(call),
                        None => return call,
                    }
                }
            });
        }
        Self { calls, tasks }
    }

    async fn until(&self, description: &str, condition: impl Fn(&[Call]) -> bool) {
        until(description, WAIT_TIMEOUT, || {
            self.calls.lock().unwrap().iter().flatten().all(|it| condition(it))
        })
        .await;
    }

    async fn stop(self) -> Vec<Call> {
        let calls = self.calls.lock().unwrap().take();
        let last = self.tasks.join_all().await;
        calls.into_iter().flatten().flatten().chain(last).collect()
    }
}
