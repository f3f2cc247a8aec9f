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
async fn the_matrix_has_a_line_for_every_operation() {
    let document = document(&one_node(Minting::Open).await).await;
    let served: BTreeSet<_> = Operation::all(&document).iter().map(Operation::line).collect();
    let listed: BTreeSet<_> = lines::all().iter().map(|line| line.operation).collect();
    let unmatched: Vec<_> = served.symmetric_difference(&listed).collect();
    assert!(
        unmatched.is_empty(),
        "operations in only one of the API and matrix.txt: {unmatched:?}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_operation_answers_every_caller_as_the_matrix_says() {
    let mut cluster = one_node(Minting::Open).await;
    cluster.disable_login_throttling(0).await;
    let document = document(&cluster).await;
    let mut lines = lines::all();
    let operations = Operation::all(&document);

    let fixture = MatrixFixture::create(&cluster).await;
    let mut tally = Tally::default();
    let mut documented = BTreeSet::new();
    // Test the operations on per-key access policies last, because they change how `/v1/decrypt`
    // responds. Once any key has its own policy, that route must identify the ciphertext's key
    // before it can deny a caller.
    lines.sort_by_key(Line::is_at_key);
    let first_at_key = lines.iter().position(Line::is_at_key);
    for (number, line) in lines.iter().enumerate() {
        if Some(number) == first_at_key {
            fixture.give_keys_policies().await;
        }
        if let Requirement::Rights(rights) = &line.needs {
            fixture.permit_only(rights).await;
        }
        for operation in operations.iter().filter(|it| it.line() == line.operation) {
            if documented.insert(operation.id) {
                tally.faults.extend(operation.documented_roles_mismatch(line));
            }
            let named = [&fixture.own, &fixture.frozen];
            let tenants =
                if operation.path.contains("{ns}") { &named[..] } else { &[&fixture.default] };
            for tenant in tenants {
                Row { fixture: &fixture, tenant, line, operation }.check(&mut tally).await;
            }
        }
    }
    figure("operations", operations.len());
    figure("answers compared with the matrix", tally.responses);
    figure("refusals that are the same whether or not the thing exists", tally.indistinguishable);
    figure("answers that differ from the matrix", tally.faults.len());
    assert!(tally.faults.is_empty(), "{}", tally.faults.join("\n"));
}

#[derive(Default)]
struct Tally {
    responses: usize,
    indistinguishable: usize,
    faults: Vec<String>,
}

struct Operation<'a> {
    id: &'a str,
    method: String,
    path: &'a str,
    definition: &'a Value,
}

impl<'a> Operation<'a> {
    fn all(document: &'a Value) -> Vec<Self> {
        let mut all = Vec::new();
        for (path, item) in document["paths"].as_object().expect("paths") {
            for (method, definition) in item.as_object().expect("methods") {
                let id = text(&definition["operationId"]);
                all.push(Self { id, method: method.to_uppercase(), path, definition });
            }
        }
        all
    }

    fn line(&self) -> &'a str {
        self.id.strip_suffix("_in_namespace").unwrap_or(self.id)
    }

    fn parameter(&self, name: &str) -> Option<&Value> {
        self.definition["parameters"].as_array()?.iter().find(|it| it["name"] == name)
    }

    fn documented_roles_mismatch(&self, line: &Line) -> Option<String> {
        let ways = self.definition["security"].as_array().into_iter().flatten();
        let named: BTreeSet<_> =
            ways.filter_map(|way| way["bearer"].as_array()).flatten().map(text).collect();
        let is_open = self.definition.get("security").is_none();
        let is_true = match line.needs {
            Requirement::Nothing => is_open,
            Requirement::Credential => !is_open && named.is_empty(),
            // Any caller may find its own grants. The matrix asks for everyone's. No role grants
            // issuing, and a requester may revoke their own certificates.
            Requirement::Rights(_)
                if ["find_grants", "issue_certificate", "revoke_issued"]
                    .contains(&line.operation) =>
            {
                !is_open && named.is_empty()
            }
            Requirement::Rights(_) => !is_open && named == line.roles().into_iter().collect(),
        };
        let security = &self.definition["security"];
        (!is_true).then(|| format!("{}: the document says {security}", self.id))
    }
}

/// The authorization test for one API operation in one namespace.
struct Row<'a> {
    fixture: &'a MatrixFixture,
    tenant: &'a Tenant,
    line: &'a Line,
    operation: &'a Operation<'a>,
}

/// A request, and the response that an authorized caller should get.
struct Case<'a> {
    call: String,
    /// The path parameter that refers to a nonexistent resource, if any.
    absent: Option<&'a str>,
    expected_code: &'a str,
}

#[derive(Clone, Copy)]
enum CallerKind {
    Unauthenticated,
    WithoutRights,
    WithGrant(usize, GrantScope),
}

impl Row<'_> {
    async fn check(&self, tally: &mut Tally) {
        let cases = self.cases();
        let body = self.body();
        let requests = self.callers().into_iter().map(async |(caller_name, caller, kind)| {
            let mut responses = Vec::new();
            for case in &cases {
                responses.push(self.send(caller, &case.call, &body).await);
            }
            (caller_name, kind, responses)
        });
        let mut unknown = BTreeSet::new();
        for (caller_name, kind, responses) in join_all(requests).await {
            let mut rejections = BTreeSet::new();
            for (case, response) in cases.iter().zip(responses) {
                let expected = self.expected(case, kind);
                let code = match response {
                    Some(ref it) if it.detail().contains("needs the signatures") => "unsigned",
                    _ => response.as_ref().map_or("ok", TestResponse::code),
                };
                tally.responses += 1;
                let is_explained = |it| code == "unsigned" || self.explains_denial(it);
                if code != expected || !response.as_ref().is_none_or(is_explained) {
                    let id = self.operation.id;
                    let detail = response.as_ref().map(TestResponse::detail);
                    let call = &case.call;
                    tally.faults.push(format!(
                        "{id}, {call}, {caller_name}: {code} {detail:?}, not {expected}"
                    ));
                } else if let (Some(response), "forbidden" | "unauthenticated") = (&response, code)
                {
                    tally.indistinguishable += usize::from(case.absent.is_some());
                    rejections.insert(response.normalized());
                    if code == "unauthenticated" && caller_name != "no credential" {
                        unknown.insert(response.normalized());
                    }
                }
            }
            if rejections.len() > 1 {
                tally.faults.push(format!(
                    "{}, {caller_name}: they differ: {rejections:#?}",
                    self.operation.id
                ));
            }
        }
        if unknown.len() > 1 {
            tally
                .faults
                .push(format!("{}: the 401 reveals its cause: {unknown:#?}", self.operation.id));
        }
    }

    fn expected<'a>(&self, case: &Case<'a>, kind: CallerKind) -> &'a str {
        let namespace_exists = case.absent != Some("ns");
        let is_allowed = match (&self.line.needs, kind) {
            (Requirement::Credential | Requirement::Rights(_), CallerKind::Unauthenticated) => {
                return "unauthenticated";
            }
            (Requirement::Nothing | Requirement::Credential, _) => true,
            (Requirement::Rights(_), CallerKind::WithoutRights) => false,
            // A caller's namespace role does not apply in a nonexistent namespace.
            (Requirement::Rights(_), CallerKind::WithGrant(column, GrantScope::Own))
                if !namespace_exists =>
            {
                self.line.permits(column, GrantScope::Other)
            }
            (Requirement::Rights(_), CallerKind::WithGrant(column, scope)) => {
                self.line.permits(column, scope)
            }
        };
        if !is_allowed {
            "forbidden"
        } else if namespace_exists && self.tenant.name == "frozen" && self.line.stops_when_frozen {
            "frozen"
        } else {
            case.expected_code
        }
    }

    /// Whether a 403 response names the missing permission and the roles that have it.
    fn explains_denial(&self, response: &TestResponse) -> bool {
        let (Requirement::Rights(rights), "forbidden") = (&self.line.needs, response.code()) else {
            return true;
        };
        if self.line.operation == "issue_certificate" {
            return response.detail().contains("requester");
        }
        let terms: Vec<_> =
            response.detail().split(|it: char| !it.is_alphabetic() && it != '_').collect();
        let roles: Vec<_> = ROLES.into_iter().filter(|role| terms.contains(role)).collect();
        terms.contains(&rights[0]) && roles == self.line.roles()
    }

    fn callers(&self) -> Vec<(String, &TestCaller, CallerKind)> {
        let MatrixFixture {
            unauthenticated,
            without_rights,
            other_namespace_callers,
            cluster_callers,
            ..
        } = self.fixture;
        let mut callers = vec![("no rights".to_owned(), without_rights, CallerKind::WithoutRights)];
        callers.extend(
            unauthenticated
                .iter()
                .map(|(caller_name, it)| ((*caller_name).into(), it, CallerKind::Unauthenticated)),
        );
        let scopes = [
            (GrantScope::Own, &self.tenant.callers),
            (GrantScope::Other, other_namespace_callers),
            (GrantScope::Cluster, cluster_callers),
        ];
        for (scope, holders) in scopes {
            for (column, holder) in holders.iter().enumerate() {
                let caller_name =
                    format!("{} of {scope:?}", ROLES.get(column).unwrap_or(&"policy"));
                callers.push((caller_name, holder, CallerKind::WithGrant(column, scope)));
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
                expected_code: self.line.exists,
            });
        }
        for name in &names {
            let is_namespace_variant = *name == "ns" && self.operation.id != self.line.operation;
            if is_namespace_variant && self.tenant.name == "frozen" {
                continue;
            }
            let is_last = (!is_namespace_variant
                || !matches!(self.line.needs, Requirement::Rights(_)))
                && names.last() == Some(name);
            let response = if is_last { self.line.absent } else { "not_found" };
            cases.push(Case {
                call: self.call(&names, Some(name)),
                absent: Some(name),
                expected_code: response,
            });
        }
        cases
    }

    fn call(&self, names: &[&str], absent: Option<&str>) -> String {
        let mut path = self.operation.path.to_owned();
        for name in names {
            let resource = match *name {
                "name" if self.line.resource == "grant" => "payments",
                "name" | "id" => self.line.resource,
                other => other,
            };
            let schema = &self.operation.parameter(name).expect("it is described")["schema"];
            let value = match self.tenant.resources.get(resource) {
                _ if absent == Some(name) => match *name {
                    _ if schema["type"] == "integer" => "77777777".to_owned(),
                    "id" if resource == "grant" => "0".repeat(64),
                    "tile" => "0/999".to_owned(),
                    _ => "0".repeat(32),
                },
                Some(Value::String(text)) => text.clone(),
                Some(number) => number.to_string(),
                None => panic!("{}: the fixture has no resource `{resource}`", self.operation.id),
            };
            path = path.replace(&format!("{{{name}}}"), &value);
        }
        let query =
            if self.operation.parameter("dry_run").is_some() { "?dry_run=true" } else { "" };
        format!("{} {path}{query}", self.operation.method)
    }

    fn body(&self) -> Value {
        if self.line.body.is_empty() {
            let content = self.operation.definition["requestBody"]["content"].as_object();
            return content
                .and_then(|it| it.values().next())
                .map_or(Value::Null, |it| it["example"].clone());
        }
        // Longer names go first, because `$ca` is also the start of `$capsule`.
        let mut resources: Vec<_> = self.tenant.resources.iter().collect();
        resources.sort_by_key(|(name, _)| std::cmp::Reverse(name.len()));
        let body =
            resources.into_iter().fold(self.line.body.to_owned(), |body, (name, resource)| {
                body.replace(&format!("${name}"), &resource.to_string())
            });
        serde_json::from_str(&body).unwrap_or_else(|error| panic!("{body}: {error}"))
    }

    /// Sends the request. Returns `None` if it successfully opened an endless stream
    /// (`tail_audit`).
    async fn send(&self, caller: &TestCaller, call: &str, body: &Value) -> Option<TestResponse> {
        if self.line.operation == "tail_audit"
            && caller.client.download(request(call, body)).await.is_ok()
        {
            return None;
        }
        Some(caller.send(call, body.clone()).await)
    }
}
