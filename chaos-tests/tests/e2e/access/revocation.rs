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

const LIMIT: Duration = Duration::from_mins(1);

#[derive(Clone, Copy, Debug, Eq, PartialEq)]
enum Way {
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

const WAYS: [Way; 11] = [
    Way::BindingDeleted,
    Way::GroupBindingDeleted,
    Way::ForbidPut,
    Way::PermitDeleted,
    Way::PrincipalRevoked,
    Way::IssuerKeyRemoved,
    Way::JwtRefused,
    Way::CertificateRefused,
    Way::AuthorityReplaced,
    Way::MachineRevoked,
    Way::NamespaceFrozen,
];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nothing_is_released_behind_a_revocation_of_access() {
    let cluster = DevCluster::start(&ClusterOptions::default()).await;
    let (rounds, mut revoked) = (size("CHAOS_ROUNDS", 2 * WAYS.len()), BTreeMap::new());
    let (mut after, mut pauses) = (0, 0);
    for number in 0..rounds {
        let Round { holder, namespace, revocation: (call, body), refusal } =
            Round::prepare(&cluster, number).await;
        let way = WAYS[number % WAYS.len()];
        let callers = Callers::start(&holder, &namespace);
        callers
            .until("every client succeeds", |calls| calls.iter().any(|it| it.word == "ok"))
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
        let answer = TestCaller::root(&cluster).at(node).send(&call, body).await;
        let acknowledged = Instant::now();
        revoked.insert(holder.principal.clone(), (answer.assert_code("ok").leaf(), way));
        if is_paused {
            let waiting = tokio::spawn(holder.at(leader).encrypt(&namespace, "k"));
            tokio::task::yield_now().await;
            cluster.resume(leader);
            assert_ne!(waiting.await.unwrap().code(), "ok", "{way:?}: the old leader served it");
            pauses += 1;
        }
        let is_late = |call: &&Call| call.invoked > acknowledged;
        callers
            .until("every client sends more requests", |calls| {
                calls.iter().filter(is_late).count() >= 2
            })
            .await;
        for call in callers.stop().await.iter().filter(is_late) {
            // Repeated authentication failures from one address are throttled, so accept
            // `rate_limited` too.
            let is_limited = refusal == "unauthenticated" && call.word == "rate_limited";
            assert!(call.word == refusal || is_limited, "round {number}, {way:?}: {}", call.word);
            after += 1;
        }
    }

    await_copies(&cluster).await;
    let (mut released, mut superseded) = (BTreeMap::<_, usize>::new(), 0);
    each_entry(&cluster.client(), |entry| {
        let Some((leaf, way)) = revoked.get(&entry.principal) else { return };
        superseded += usize::from(entry.outcome == "superseded");
        if entry.outcome == "released" {
            assert!(entry.leaf < *leaf, "{way:?} is leaf {leaf}: {entry:?}");
            *released.entry(entry.principal).or_default() += 1;
        }
    })
    .await;
    assert_eq!(released.len(), rounds, "the audit log must show a success for every caller");
    figure("revocations of access", rounds);
    figure("of them with the leader paused", pauses);
    figure("uses released before their revocation", released.values().sum::<usize>());
    figure("uses invoked after the acknowledgement, all refused", after);
    figure("uses that a revocation overtook", superseded);
    assert!(superseded > 0, "no operation raced a revocation, so the test proved nothing");
}

/// One revocation test case. Each has its own principal and namespace, so that no revocation has to
/// be undone.
struct Round {
    holder: TestCaller,
    namespace: String,
    revocation: (String, Value),
    refusal: &'static str,
}

impl Round {
    /// Grants access to a new caller and builds the request that revokes it. In every second pass
    /// through the kinds of revocation, the caller uses a login session instead of the original
    /// credential.
    async fn prepare(cluster: &DevCluster, number: usize) -> Self {
        let (way, pass) = (WAYS[number % WAYS.len()], number / WAYS.len());
        let (root, name) = (TestCaller::root(cluster), format!("r{number}"));
        let here = scope_path(&name);
        root.namespace(&name).await;
        let (signer, kept) =
            (Signer::es256("https://corp.test"), Signer::es256("https://corp.test"));
        let jwt = signer.jwt_with(&name, &json!({"groups": [name]}));
        let (authority, uri) = (Authority::new("corp"), format!("spiffe://corp.test/{name}"));
        let certificate = authority.certificate(&[Name::Uri(&uri)]);

        let (mut holder, login) = if matches!(way, Way::CertificateRefused | Way::AuthorityReplaced)
        {
            root.put_issuer("pki", &authority.issuer(SubjectSource::Uri)).await.ok();
            // Wait for all nodes, because a node requests client certificates only once it knows a
            // certificate issuer.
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
            issuer.keys = Some(vec![signer.jwk(), kept.jwk()]);
            root.put_issuer("corp", &issuer).await.ok();
            (
                root.with_bearer(&jwt, &format!("user:corp/{name}")),
                json!({"method": "jwt", "jwt": jwt}),
            )
        };
        if way == Way::MachineRevoked {
            root.machine(&name, "robot").await;
            let secret = root.secret(&name, "robot").await.ok();
            let login = json!({"method": "machine", "secret": secret["secret"]});
            holder = root.with_token_from(&TestCaller::anonymous(cluster).login(login).await.ok());
        } else if pass % 2 == 1 {
            holder = root.with_token_from(&holder.login(login).await.ok());
        }

        let scope = [&name, &format!("{name}/keys/k"), CLUSTER][pass % 3].to_owned();
        let policy = format!("{}/policies/rule", scope_path(&scope));
        let rule = |effect| statement(effect, &holder.principal, "encrypt", "");
        let given = if way == Way::PermitDeleted {
            root.put_policy(&scope, "rule", &rule("permit")).await.ok()
        } else if way == Way::GroupBindingDeleted {
            root.bind(&name, &format!("group:corp/{name}"), "user").await.ok()
        } else {
            root.bind(&name, &holder.principal, "user").await.ok()
        };
        let refuse = |digest: String| {
            let body = json!({"sha256": digest, "until": Time((now() + 2 * 86_400) * 1000)});
            ("POST /v1/credentials/refuse".to_owned(), body, "unauthenticated")
        };
        let (call, body, refusal) = match way {
            Way::BindingDeleted | Way::GroupBindingDeleted => {
                (format!("DELETE {here}/bindings/{}", text(&given["id"])), Value::Null, "forbidden")
            }
            Way::ForbidPut => {
                (format!("PUT {policy}"), json!({"text": rule("forbid")}), "forbidden")
            }
            Way::PermitDeleted => (format!("DELETE {policy}"), Value::Null, "forbidden"),
            Way::PrincipalRevoked => {
                let body = json!({"principal": holder.principal});
                ("POST /v1/principals/revoke".into(), body, "unauthenticated")
            }
            Way::IssuerKeyRemoved => {
                ("PUT /v1/issuers/corp".into(), json!(kept.issuer()), "unauthenticated")
            }
            Way::JwtRefused => refuse(sha256(&jwt)),
            Way::CertificateRefused => refuse(sha256(&certificate.chain[0])),
            Way::AuthorityReplaced => {
                let other = Authority::new("corp").issuer(SubjectSource::Uri);
                ("PUT /v1/issuers/pki".into(), json!(other), "unauthenticated")
            }
            Way::MachineRevoked => {
                (format!("DELETE {here}/machines/robot"), Value::Null, "unauthenticated")
            }
            Way::NamespaceFrozen => (format!("POST {here}/freeze"), Value::Null, "frozen"),
        };
        Self { holder, namespace: name, revocation: (call, body), refusal }
    }
}

struct Call {
    invoked: Instant,
    word: String,
}

/// Background clients that each encrypt through one node and record their completed calls.
struct Callers {
    calls: Arc<Mutex<Option<Vec<Vec<Call>>>>>,
    tasks: JoinSet<Call>,
}

impl Callers {
    fn start(holder: &TestCaller, namespace: &str) -> Self {
        let count = clients(9) as usize;
        let calls = Arc::new(Mutex::new(Some((0..count).map(|_| Vec::new()).collect::<Vec<_>>())));
        let mut tasks = JoinSet::new();
        for number in 0..count {
            let (calls, holder, namespace) =
                (Arc::clone(&calls), holder.at(number % 3), namespace.to_owned());
            tasks.spawn(async move {
                loop {
                    let invoked = Instant::now();
                    let call =
                        Call { invoked, word: holder.encrypt(&namespace, "k").await.code().into() };
                    match &mut *calls.lock().unwrap() {
                        Some(calls) => calls[number].push(call),
                        None => return call,
                    }
                }
            });
        }
        Self { calls, tasks }
    }

    async fn until(&self, what: &str, holds_of_each: impl Fn(&[Call]) -> bool) {
        until(what, LIMIT, || {
            self.calls.lock().unwrap().iter().flatten().all(|it| holds_of_each(it))
        })
        .await;
    }

    async fn stop(self) -> Vec<Call> {
        let calls = self.calls.lock().unwrap().take();
        let last = self.tasks.join_all().await;
        calls.into_iter().flatten().flatten().chain(last).collect()
    }
}
