//! Nothing under a rule takes effect without its approvals, and nothing takes effect twice.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use chaos_tests::random::Random;
use futures_util::future::join_all;
use serde_json::{Value, json};
use wire::AuditEntry;

use super::{Team, approve, execute, held, path};
use crate::e2e::support::audit::each_entry;
use crate::e2e::support::callers::{CLUSTER, request, statement, text};
use crate::e2e::support::{figure, size};

const GUARDED: [&str; 3] = ["rotate_key", "export_key", "create_token"];

async fn prepare(nodes: usize, approvals: u32) -> Team {
    let team = Team::start(nodes).await;
    team.ann.namespace("default").await;
    for (by, to) in [(&team.bob, &team.ann), (&team.ann, &team.bob), (&team.ann, &team.cyd)] {
        by.put_policy(CLUSTER, to.id(), &statement("permit", &to.principal, "export_keys", ""))
            .await
            .ok();
    }
    let rule = json!({"operations": GUARDED, "approvals": approvals});
    team.ann.send("PUT /v1/cluster/approval-rules/all", rule).await.ok();
    team
}

/// Checks the audit log alone, and returns the operation that executed each request.
async fn check_log(
    team: &Team,
    person_of: &BTreeMap<String, usize>,
    needed: usize,
) -> BTreeMap<String, String> {
    let mut requesters = BTreeMap::new();
    let mut approvers = BTreeMap::<_, BTreeSet<_>>::new();
    let mut executions = BTreeMap::new();
    let mut has_rule = false;
    each_entry(&team.cluster.client(), |entry: AuditEntry| {
        if !["done", "released"].contains(&&*entry.outcome) {
            return;
        }
        let id = || {
            entry
                .details
                .get("approval")
                .unwrap_or_else(|| panic!("no approval: {entry:?}"))
                .clone()
        };
        match &*entry.action {
            "put_approval_rule" => has_rule = true,
            "request_approval" => drop(
                requesters
                    .insert(id(), (entry.principal.clone(), entry.details["operation"].clone())),
            ),
            "approve" => {
                approvers.entry(id()).or_default().insert(person_of[&entry.principal]);
            }
            "reject" | "cancel_approval" => drop(requesters.remove(&id())),
            // A child token has no permission that its parent lacks, so it needs no approval.
            "create_token" if entry.details.contains_key("parent") => {}
            action if has_rule && GUARDED.contains(&action) => {
                assert_eq!(requesters[&id()], (entry.principal.clone(), entry.action.clone()));
                let others =
                    approvers[&id()].iter().filter(|it| **it != person_of[&entry.principal]);
                assert!(others.count() >= needed, "{entry:?}");
                // The attempts of one export share an operation id, as for any cryptographic operation.
                let earlier = executions.insert(id(), entry.operation.clone());
                assert!(
                    earlier.is_none_or(|it| it == entry.operation && action == "export_key"),
                    "twice: {entry:?}"
                );
            }
            _ => {}
        }
    })
    .await;
    executions
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn in_random_histories_every_effect_follows_its_approvals() {
    let team = prepare(3, 2).await;
    let mut random = Random::new(Random::seed());
    let mut callers = vec![(0, team.ann.clone()), (1, team.bob.clone()), (2, team.cyd.clone())];
    for (person, caller) in callers.clone() {
        let child = json!({"name": "child", "roles": ["officer"], "parent": "self", "ttl": "1h"});
        callers.push((
            person,
            caller.with_token_from(&caller.send("POST /v1/tokens", child).await.ok()),
        ));
    }
    let mut pending: Vec<Value> = Vec::new();
    for _ in 0..size("CHAOS_STEPS", 120) {
        let calls = (0..6).map(|_| {
            let caller = callers[random.index(callers.len())].1.at(random.index(3));
            let recent = pending.iter().rev().nth(random.index(4));
            let (call, body) = match (random.index(20), recent) {
                (0..=9, Some(it)) => {
                    (format!("POST {}/approve", path(it)), json!({"hash": it["hash"]}))
                }
                (10..=16, Some(it)) => (format!("POST {}/execute", path(it)), Value::Null),
                (17, Some(it)) if random.percent(30) => {
                    (format!("POST {}/reject", path(it)), json!({"hash": it["hash"]}))
                }
                _ => match random.index(3) {
                    0 => ("POST /v1/keys/k/rotate".into(), Value::Null),
                    1 => ("POST /v1/keys/k/export".into(), Value::Null),
                    _ => ("POST /v1/tokens".into(), json!({"name": "t"})),
                },
            };
            caller.send(&call, body)
        });
        for response in join_all(calls.collect::<Vec<_>>()).await {
            assert!(response.response.status.as_u16() < 500, "{}", response.detail());
            let new = response
                .body
                .get("approval")
                .filter(|it| pending.iter().all(|old| old["id"] != it["id"]));
            pending.extend(new.cloned());
        }
    }
    let person_of = callers.iter().map(|(person, it)| (it.principal.clone(), *person)).collect();
    let executed = check_log(&team, &person_of, 2).await.len();
    figure("requests, and executions among them", format!("{}, {executed}", pending.len()));
    assert!(executed > 0, "the history executed nothing");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_request_executes_once_while_the_leader_is_killed() {
    let mut team = prepare(3, 1).await;
    let mut random = Random::new(Random::seed());
    let kills = size("CHAOS_KILLS", 20);
    let mut rotations = 0;
    for round in 0..kills {
        let is_rotation = round % 2 == 0;
        let pending = held(
            team.ann
                .call(if is_rotation { "POST /v1/keys/k/rotate" } else { "POST /v1/keys/k/export" })
                .await,
        );
        approve(&team.bob, &pending).await.ok();
        rotations += usize::from(is_rotation);
        let leader = team.cluster.leader().await;
        let call = format!("POST {}/execute", path(&pending));
        let send = |node: usize| {
            let client = team.ann.at(node).client;
            let call = call.clone();
            tokio::spawn(async move {
                client.send(request(&call, &Value::Null)).await.is_ok_and(|it| it.status == 200)
            })
        };
        let attempts = [0, 1, 2].map(send);
        tokio::time::sleep(Duration::from_micros(random.within(0..12_000))).await;
        team.cluster.kill(leader);
        let mut successes =
            join_all(attempts).await.into_iter().filter(|it| *it.as_ref().unwrap()).count();
        team.cluster.restart(leader).await;
        let last = execute(&team.ann, &pending).await;
        assert!(["ok", "already_done"].contains(&last.code()), "{}", last.detail());
        successes += usize::from(last.code() == "ok");
        assert!(successes <= 1, "{} succeeded {successes} times", text(&pending["id"]));
    }
    assert_eq!(team.ann.call("GET /v1/keys/k").await.ok()["latest_version"], 1 + rotations);
    let person_of = [(team.ann.principal.clone(), 0), (team.bob.principal.clone(), 1)].into();
    assert_eq!(check_log(&team, &person_of, 1).await.len(), kills);
}
