//! Calls every API operation as every kind of caller, on existing and missing resources, and
//! compares the responses with `matrix.txt`.

mod lines;
mod world;

use std::collections::BTreeSet;

use chaos_tests::tours::document;
use futures_util::future::join_all;
use serde_json::Value;
use wire::Minting;

use self::lines::{GrantScope, Line, Requirement};
use self::world::{MatrixFixture, Tenant};
use crate::e2e::support::callers::{ROLES, TestCaller, TestResponse, one_node, request, text};
use crate::e2e::support::figure;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_operation_answers_every_caller_as_the_matrix_says() {
    let mut cluster = one_node(Minting::Open).await;
    cluster.lift_failure_limit(0).await;
    let (document, mut lines) = (document(&cluster).await, lines::all());
    let operations = Operation::all(&document);
    let served: BTreeSet<_> = operations.iter().map(Operation::line).collect();
    let listed: BTreeSet<_> = lines.iter().map(|line| line.operation).collect();
    let apart: Vec<_> = served.symmetric_difference(&listed).collect();
    assert!(apart.is_empty(), "operations in only one of the API and matrix.txt: {apart:?}");

    let (world, mut tally) = (MatrixFixture::make(&cluster).await, Tally::default());
    let mut documented = BTreeSet::new();
    // Test key policy operations last. Once any key has a policy, `/v1/decrypt` can no longer deny
    // a caller before it knows the key.
    lines.sort_by_key(Line::is_at_key);
    let first_at_key = lines.iter().position(Line::is_at_key);
    for (number, line) in lines.iter().enumerate() {
        if Some(number) == first_at_key {
            world.give_keys_policies().await;
        }
        if let Requirement::Rights(rights) = &line.needs {
            world.permit_only(rights).await;
        }
        for operation in operations.iter().filter(|it| it.line() == line.operation) {
            if documented.insert(operation.id) {
                tally.faults.extend(operation.misnames_roles(line));
            }
            let named = [&world.own, &world.frozen];
            let tenants =
                if operation.path.contains("{ns}") { &named[..] } else { &[&world.default] };
            for tenant in tenants {
                Row { world: &world, tenant, line, operation }.check(&mut tally).await;
            }
        }
    }
    figure("operations", operations.len());
    figure("answers compared with the matrix", tally.answers);
    figure("refusals that are the same whether or not the thing exists", tally.alike);
    figure("answers that differ from the matrix", tally.faults.len());
    assert!(tally.faults.is_empty(), "{}", tally.faults.join("\n"));
}

#[derive(Default)]
struct Tally {
    answers: usize,
    alike: usize,
    faults: Vec<String>,
}

struct Operation<'a> {
    id: &'a str,
    method: String,
    path: &'a str,
    described: &'a Value,
}

impl<'a> Operation<'a> {
    fn all(document: &'a Value) -> Vec<Self> {
        let mut all = Vec::new();
        for (path, item) in document["paths"].as_object().expect("paths") {
            for (method, described) in item.as_object().expect("methods") {
                let id = text(&described["operationId"]);
                all.push(Self { id, method: method.to_uppercase(), path, described });
            }
        }
        all
    }

    fn line(&self) -> &'a str {
        self.id.strip_suffix("_in_namespace").unwrap_or(self.id)
    }

    fn parameter(&self, name: &str) -> Option<&Value> {
        self.described["parameters"].as_array()?.iter().find(|it| it["name"] == name)
    }

    fn misnames_roles(&self, line: &Line) -> Option<String> {
        let ways = self.described["security"].as_array().into_iter().flatten();
        let named: BTreeSet<_> =
            ways.filter_map(|way| way["bearer"].as_array()).flatten().map(text).collect();
        let is_open = self.described.get("security").is_none();
        let is_true = match line.needs {
            Requirement::Nothing => is_open,
            Requirement::Credential => !is_open && named.is_empty(),
            Requirement::Rights(_) => !is_open && named == line.roles().into_iter().collect(),
        };
        let security = &self.described["security"];
        (!is_true).then(|| format!("{}: the document says {security}", self.id))
    }
}

/// The authorization test for one API operation in one namespace.
struct Row<'a> {
    world: &'a MatrixFixture,
    tenant: &'a Tenant,
    line: &'a Line,
    operation: &'a Operation<'a>,
}

/// A request, and the response that an authorized caller should get.
struct Case<'a> {
    call: String,
    /// The path parameter that refers to a nonexistent resource, if any.
    absent: Option<&'a str>,
    answer: &'a str,
}

#[derive(Clone, Copy)]
enum CallerKind {
    Unauthenticated,
    WithoutRights,
    Holds(usize, GrantScope),
}

impl Row<'_> {
    async fn check(&self, tally: &mut Tally) {
        let (cases, body) = (self.cases(), self.body());
        let asked = self.callers().into_iter().map(async |(who, person, standing)| {
            let mut answers = Vec::new();
            for case in &cases {
                answers.push(self.send(person, &case.call, &body).await);
            }
            (who, standing, answers)
        });
        let mut unknown = BTreeSet::new();
        for (who, standing, answers) in join_all(asked).await {
            let mut refusals = BTreeSet::new();
            for (case, answer) in cases.iter().zip(answers) {
                let expected = self.expected(case, standing);
                let word = answer.as_ref().map_or("ok", TestResponse::code);
                tally.answers += 1;
                if word != expected || !answer.as_ref().is_none_or(|it| self.explains_denial(it)) {
                    let (id, detail) =
                        (self.operation.id, answer.as_ref().map(TestResponse::detail));
                    let call = &case.call;
                    tally
                        .faults
                        .push(format!("{id}, {call}, {who}: {word} {detail:?}, not {expected}"));
                } else if let (Some(answer), "forbidden" | "unauthenticated") = (&answer, word) {
                    tally.alike += usize::from(case.absent.is_some());
                    refusals.insert(answer.normalized());
                    if word == "unauthenticated" && who != "no credential" {
                        unknown.insert(answer.normalized());
                    }
                }
            }
            if refusals.len() > 1 {
                tally
                    .faults
                    .push(format!("{}, {who}: they differ: {refusals:#?}", self.operation.id));
            }
        }
        if unknown.len() > 1 {
            tally
                .faults
                .push(format!("{}: the 401 reveals its cause: {unknown:#?}", self.operation.id));
        }
    }

    fn expected<'a>(&self, case: &Case<'a>, standing: CallerKind) -> &'a str {
        let is_there = case.absent != Some("ns");
        let may = match (&self.line.needs, standing) {
            (Requirement::Credential | Requirement::Rights(_), CallerKind::Unauthenticated) => {
                return "unauthenticated";
            }
            (Requirement::Nothing | Requirement::Credential, _) => true,
            (Requirement::Rights(_), CallerKind::WithoutRights) => false,
            // A caller's namespace role does not apply in a nonexistent namespace.
            (Requirement::Rights(_), CallerKind::Holds(column, GrantScope::Own)) if !is_there => {
                self.line.permits(column, GrantScope::Other)
            }
            (Requirement::Rights(_), CallerKind::Holds(column, place)) => {
                self.line.permits(column, place)
            }
        };
        if !may {
            "forbidden"
        } else if is_there && self.tenant.name == "frozen" && self.line.stops_when_frozen {
            "frozen"
        } else {
            case.answer
        }
    }

    /// Whether a 403 response names the missing permission and the roles that have it.
    fn explains_denial(&self, answer: &TestResponse) -> bool {
        let (Requirement::Rights(rights), "forbidden") = (&self.line.needs, answer.code()) else {
            return true;
        };
        let words: Vec<_> =
            answer.detail().split(|it: char| !it.is_alphabetic() && it != '_').collect();
        let roles: Vec<_> = ROLES.into_iter().filter(|role| words.contains(role)).collect();
        words.contains(&rights[0]) && roles == self.line.roles()
    }

    fn callers(&self) -> Vec<(String, &TestCaller, CallerKind)> {
        let MatrixFixture {
            unauthenticated: strangers,
            without_rights,
            other_namespace_callers: of_other,
            cluster_callers: of_cluster,
            ..
        } = self.world;
        let mut callers = vec![("no rights".to_owned(), without_rights, CallerKind::WithoutRights)];
        callers.extend(
            strangers.iter().map(|(who, it)| ((*who).into(), it, CallerKind::Unauthenticated)),
        );
        let places = [
            (GrantScope::Own, &self.tenant.holders),
            (GrantScope::Other, of_other),
            (GrantScope::Cluster, of_cluster),
        ];
        for (place, holders) in places {
            for (column, holder) in holders.iter().enumerate() {
                let who = format!("{} of {place:?}", ROLES.get(column).unwrap_or(&"policy"));
                callers.push((who, holder, CallerKind::Holds(column, place)));
            }
        }
        callers
    }

    /// Returns one request in which all resources in the path exist, plus one for each path
    /// parameter with that resource missing.
    fn cases(&self) -> Vec<Case<'_>> {
        let parts = self.operation.path.split('/');
        let names: Vec<_> =
            parts.filter_map(|it| it.strip_prefix('{')?.strip_suffix('}')).collect();
        let mut cases = Vec::new();
        if self.line.exists != "-" {
            cases.push(Case {
                call: self.call(&names, None),
                absent: None,
                answer: self.line.exists,
            });
        }
        for name in &names {
            let is_twins = *name == "ns" && self.operation.id != self.line.operation;
            if is_twins && self.tenant.name == "frozen" {
                continue;
            }
            let is_last = (!is_twins || self.line.needs == Requirement::Nothing)
                && names.last() == Some(name);
            let answer = if is_last { self.line.absent } else { "not_found" };
            cases.push(Case { call: self.call(&names, Some(name)), absent: Some(name), answer });
        }
        cases
    }

    fn call(&self, names: &[&str], absent: Option<&str>) -> String {
        let mut path = self.operation.path.to_owned();
        for name in names {
            let thing = if ["name", "id"].contains(name) { self.line.thing } else { name };
            let schema = &self.operation.parameter(name).expect("it is described")["schema"];
            let value = match self.tenant.things.get(thing) {
                _ if absent == Some(name) => match *name {
                    _ if schema["type"] == "integer" => "77777777".to_owned(),
                    "tile" => "0/999".to_owned(),
                    _ => "0".repeat(32),
                },
                Some(Value::String(text)) => text.clone(),
                Some(number) => number.to_string(),
                None => panic!("{}: the fixture has no resource `{thing}`", self.operation.id),
            };
            path = path.replace(&format!("{{{name}}}"), &value);
        }
        let query =
            if self.operation.parameter("dry_run").is_some() { "?dry_run=true" } else { "" };
        format!("{} {path}{query}", self.operation.method)
    }

    fn body(&self) -> Value {
        if self.line.body.is_empty() {
            let content = self.operation.described["requestBody"]["content"].as_object();
            return content
                .and_then(|it| it.values().next())
                .map_or(Value::Null, |it| it["example"].clone());
        }
        let things = self.tenant.things.iter();
        let body = things.fold(self.line.body.to_owned(), |body, (name, thing)| {
            body.replace(&format!("${name}"), &thing.to_string())
        });
        serde_json::from_str(&body).unwrap_or_else(|error| panic!("{body}: {error}"))
    }

    /// Sends the request. Returns `None` if it successfully opened an endless stream
    /// (`tail_audit`).
    async fn send(&self, person: &TestCaller, call: &str, body: &Value) -> Option<TestResponse> {
        if self.line.operation == "tail_audit"
            && person.client.download(request(call, body)).await.is_ok()
        {
            return None;
        }
        Some(person.send(call, body.clone()).await)
    }
}
