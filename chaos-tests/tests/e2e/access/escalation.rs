//! Tests the privilege-escalation check: callers cannot grant themselves, or their own groups,
//! tokens and machines, a permission that they lack. Admins and operators are exempt if the
//! `minting` setting is `open`.

use chaos_tests::issuer::Signer;
use serde_json::{Value, json};
use wire::Minting;

use crate::e2e::support::audit::typed;
use crate::e2e::support::callers::{CLUSTER, Person, one_node, statement, uid, within};
use crate::e2e::support::figure;

/// Whether a grant is allowed always, only when the `minting` setting is `open`, or never.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
enum Let {
    Always,
    IfOpen,
    Never,
}

struct Row {
    says: String,
    who: Person,
    call: (String, Value),
    is_let: Let,
}

#[derive(Default)]
struct Table(Vec<Row>);

impl Table {
    fn row(&mut self, is_let: Let, says: &str, who: &Person, call: (String, Value)) {
        self.0.push(Row { says: says.into(), who: who.clone(), call, is_let });
    }
}

fn mint(path: &str, role: &str) -> (String, Value) {
    (format!("POST {path}/tokens"), json!({"name": "t", "roles": [role]}))
}

fn bind(scope: &str, subject: &str, role: &str) -> (String, Value) {
    (format!("POST {}/bindings", within(scope)), json!({"subject": subject, "role": role}))
}

fn put(scope: &str, text: &str) -> (String, Value) {
    (format!("PUT {}/policies/tried", within(scope)), json!({"text": text}))
}

fn secret(machine: &str) -> (String, Value) {
    (format!("POST /v1/namespaces/a/machines/{machine}/secrets"), json!({}))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nobody_gives_his_own_person_what_he_does_not_hold() {
    let (mut wrong, mut asked) = (Vec::new(), 0);
    for minting in [Minting::Within, Minting::Open] {
        let cluster = one_node(minting).await;
        for Row { says, who, call: (call, body), is_let } in table(&Person::first(&cluster)).await.0
        {
            let may = is_let == Let::Always || (is_let == Let::IfOpen && minting == Minting::Open);
            // A real grant would affect later test cases, so allowed calls are sent only as dry
            // runs. Denied calls are sent both ways.
            let calls = [Some(format!("{call}?dry_run=true")), (!may).then_some(call)];
            for call in calls.into_iter().flatten() {
                let answer = who.ask(&call, body.clone()).await;
                let is_refused = answer.word() == "forbidden" && !answer.detail().is_empty();
                if if may { answer.word() != "ok" } else { !is_refused } {
                    wrong.push(format!("{minting}, {says}, {call}: {}", answer.body));
                }
                asked += 1;
            }
        }
    }
    figure("gifts asked for", asked);
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

async fn table(root: &Person) -> Table {
    let (signer, mut table) = (Signer::es256("https://corp.test"), Table::default());
    root.trust("corp", &signer.issuer()).await.ok();
    root.trust("partner", &Signer::es256("https://partner.test").issuer()).await.ok();
    root.namespace("a").await;
    root.namespace("b").await;
    let ann = root.bearing(&signer.jwt_with("ann", &json!({"groups": ["ops"]})), "user:corp/ann");
    root.bind("a", &ann.principal, "admin").await.ok();
    root.bind("b", &ann.principal, "user").await.ok();
    tokens(&mut table, root, &ann).await;
    own_person(&mut table, root, &ann).await;
    machines(&mut table, root, &ann).await;
    policies(&mut table, root, &ann).await;
    without_a_role(&mut table, root).await;
    table
}

async fn tokens(table: &mut Table, root: &Person, ann: &Person) {
    let operator = root.token(CLUSTER, &["operator"]).await;
    table.row(Let::Always, "an operator mints his role", &operator, mint("/v1", "operator"));
    for role in ["user", "officer", "auditor", "admin"] {
        table.row(Let::IfOpen, &format!("an operator mints {role}"), &operator, mint("/v1", role));
    }
    table.row(Let::Never, "an operator binds", &operator, bind("a", "user:corp/bob", "user"));
    table.row(Let::Always, "an admin mints his role", ann, mint(&within("a"), "admin"));
    table.row(Let::IfOpen, "he is a user elsewhere only", ann, mint(&within("a"), "user"));
    table.row(Let::Never, "he is no admin there", ann, mint(&within("b"), "user"));
    let of_default = root.token("default", &["admin", "user"]).await;
    table.row(Let::Always, "he holds it in `default`", &of_default, mint("/v1", "user"));
    table.row(Let::Never, "it would be the cluster's admin", &of_default, mint("/v1", "admin"));

    let user = root.token("a", &["user"]).await;
    let child = |role| {
        let body = json!({"name": "c", "parent": "self", "roles": [role]});
        ("POST /v1/namespaces/a/tokens".to_owned(), body)
    };
    table.row(Let::Never, "a user mints", &user, mint(&within("a"), "user"));
    table.row(Let::Always, "a child has its parent's role", &user, child("user"));
    table.row(Let::Never, "a child has another role", &user, child("officer"));
}

async fn own_person(table: &mut Table, root: &Person, ann: &Person) {
    let deputy = ann.token("a", &["admin"]).await;
    let sibling = ann.token("a", &[]).await;
    let between = deputy.token("a", &["admin"]).await;
    let grandchild = between.token("a", &[]).await;
    // The grandchild token still counts as Ann's after the token that created it is deleted.
    ann.call(&format!("DELETE /v1/namespaces/a/tokens/{}", between.id())).await.ok();
    let made = ann.machine("a", "made").await;
    let entered = root.machine("a", "entered").await;
    ann.secret("a", "entered").await.ok();
    let stranger = root.token("a", &[]).await;
    for (whom, subject, is_let) in [
        ("another person", "user:corp/bob", Let::Always),
        ("a group of another issuer", "group:partner/ops", Let::Always),
        ("the token of another", &stranger.principal, Let::Always),
        ("herself", &ann.principal, Let::IfOpen),
        ("her group", "group:corp/ops", Let::IfOpen),
        ("her deputy", &deputy.principal, Let::IfOpen),
        ("its sibling", &sibling.principal, Let::IfOpen),
        ("a token of her token's token", &grandchild.principal, Let::IfOpen),
        ("her machine", &made, Let::IfOpen),
        ("a machine whose secret she made", &entered, Let::IfOpen),
    ] {
        for (who, giver) in [("ann", ann), ("her deputy", &deputy)] {
            table.row(is_let, &format!("{who} binds {whom}"), giver, bind("a", subject, "user"));
            for scope in ["a", "a/keys/k"] {
                let permit = put(scope, &statement("permit", subject, "decrypt", ""));
                table.row(is_let, &format!("{who} permits {whom}"), giver, permit);
            }
        }
    }
    let sales = || bind("a", "group:corp/sales", "user");
    table.row(Let::Always, "she is not in that group", ann, sales());
    table.row(Let::IfOpen, "a token does not know the groups of its maker", &deputy, sales());
    table.row(Let::Always, "she holds it", ann, bind("a", &sibling.principal, "admin"));
    let wide = root.token(CLUSTER, &["admin"]).await;
    root.bind("a", &wide.principal, "user").await.ok();
    table.row(Let::IfOpen, "he widens his role", &wide, bind(CLUSTER, &wide.principal, "user"));
    table.row(Let::Always, "he gives it to another", &wide, bind(CLUSTER, "user:corp/bob", "user"));
}

async fn machines(table: &mut Table, root: &Person, ann: &Person) {
    let other = root.token(CLUSTER, &["admin"]).await;
    for (name, scope, role, is_let) in [
        ("equal", "a", "admin", Let::Always),
        ("user-of-b", "b", "user", Let::Always),
        ("user", "a", "user", Let::IfOpen),
        // Even with `minting` set to `open`, a namespace admin cannot gain roles in other
        // namespaces.
        ("officer-of-b", "b", "officer", Let::Never),
        ("wide", CLUSTER, "admin", Let::Never),
    ] {
        other.bind(scope, &root.machine("a", name).await, role).await.ok();
        table.row(is_let, "a secret of a machine with a role", ann, secret(name));
    }
    for (name, scope, is_let) in [
        ("by-policy", "a", Let::IfOpen),
        ("by-key", "a/keys/k", Let::IfOpen),
        ("by-cluster", CLUSTER, Let::Never),
    ] {
        let permit = statement("permit", &root.machine("a", name).await, "export_keys", "");
        other.put(scope, name, &permit).await.ok();
        table.row(is_let, "a secret of a machine with a policy", ann, secret(name));
    }
}

async fn policies(table: &mut Table, root: &Person, ann: &Person) {
    let (bob, herself) = (uid("user:corp/bob"), ann.uid());
    let encrypt = r#"action == Action::"encrypt""#;
    for (is_let, text) in [
        (Let::IfOpen, format!("permit(principal, {encrypt}, resource);")),
        (Let::IfOpen, format!("permit(principal is User, {encrypt}, resource);")),
        // Permitting all tokens or machines counts as a self-grant, because the author could create
        // one later.
        (Let::IfOpen, format!("permit(principal is Token, {encrypt}, resource);")),
        (Let::IfOpen, format!("permit(principal is Service, {encrypt}, resource);")),
        (Let::IfOpen, format!("permit(principal, {encrypt}, resource) when {{ context.mfa }};")),
        (Let::IfOpen, format!("permit(principal == {herself}, action, resource);")),
        (Let::IfOpen, statement("permit", "group:corp/ops", "export_keys", "")),
        (
            Let::IfOpen,
            format!(
                "permit(principal == {bob}, {encrypt}, resource); permit(principal, {encrypt}, resource);"
            ),
        ),
        (Let::Always, format!("permit(principal == {bob}, action, resource);")),
        (Let::Always, format!("forbid(principal, {encrypt}, resource);")),
        (Let::Always, statement("permit", &ann.principal, "list_policies", "")),
    ] {
        table.row(is_let, &text, ann, put("a", &text));
    }
    let export = |subject: &str| put(CLUSTER, &statement("permit", subject, "export_keys", ""));
    let made = root.token("a", &[]).await;
    table.row(Let::IfOpen, "all five roles do not export", root, export(&root.principal));
    table.row(Let::IfOpen, "nor by a token of their making", root, export(&made.principal));
    table.row(Let::Always, "another person may be let", root, export("user:corp/bob"));
}

/// Adds cases for a caller who may manage access through a policy but has no role. Only admins and
/// operators can be exempt from the privilege-escalation check.
async fn without_a_role(table: &mut Table, root: &Person) {
    let clerk = root.token("a", &[]).await;
    root.put("a", "clerk", &statement("permit", &clerk.principal, "manage_access", "")).await.ok();
    let permit = statement("permit", &clerk.principal, "encrypt", "");
    table.row(Let::Always, "a clerk binds another", &clerk, bind("a", "user:corp/bob", "user"));
    table.row(Let::Never, "a clerk mints", &clerk, mint(&within("a"), "user"));
    table.row(Let::Never, "a clerk binds himself", &clerk, bind("a", &clerk.principal, "admin"));
    table.row(Let::Never, "a clerk permits himself", &clerk, put("a", &permit));
    table.row(Let::Never, "a clerk makes a secret", &clerk, secret("user"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn minting_changes_with_the_operators_signatures_only() {
    let cluster = one_node(Minting::Within).await;
    let root = Person::first(&cluster);
    let operator = root.token(CLUSTER, &["operator"]).await;
    let key = cluster.operator_key.display();
    for (from, to, minted) in [("within", "open", "forbidden"), ("open", "within", "ok")] {
        for body in [json!({"minting": to}), json!({"minting": null})] {
            assert_ne!(root.ask("PATCH /v1/cluster/settings", body).await.body["minting"], to);
        }
        root.ask("PATCH /v1/cluster/settings", json!({"minting": to})).await.is("forbidden");
        assert_eq!(root.call("GET /v1/cluster/settings").await.ok()["minting"], from);
        operator.mint("default", &["user"]).await.is(minted);
        typed(&cluster, &format!("cluster settings --minting {to} --operator-key {key}"), 0);
    }
    operator.mint("default", &["user"]).await.is("forbidden");
}
