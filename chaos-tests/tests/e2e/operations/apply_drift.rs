//! `strongroom apply` against clusters that people also change by hand.

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use chaos_tests::issuer::Signer;
use chaos_tests::random::Random;
use serde_json::json;
use wire::Minting;

use crate::e2e::support::shell::ShellFixture;
use crate::e2e::support::size;

const SHOP: &str = r#"
namespace = [{ name = "shop" }]
issuer = [{ name = "corp", kind = "jwt", url = "https://id.example", audiences = ["kms"], keys_file = "jwks.json" }]
machine = [{ namespace = "shop", name = "etl" }]
key = [{ namespace = "shop", name = "orders" }]
binding = [{ namespace = "shop", subject = "machine:etl", role = "user" }]
policy = [{ namespace = "shop", id = "reads", text = 'permit(principal == User::"corp/bob", action == Action::"show_key", resource);' }]
ca = [{ namespace = "shop", name = "web", subject = "CN=Web" }]
profile = [{ namespace = "shop", ca = "web", name = "servers", dns_names = ["*.shop.example"], usages = ["server"], max_ttl = "1d" }]
"#;

/// Defines `$token` as the id of a new token without roles, and `put` for policies. `$n` differs in each change.
const PRELUDE: &str = r#"export STRONGROOM_NAMESPACE=shop
    new_token() { strongroom token create "t$n" "$@" -o name | cut -d. -f2; }
    put() { text=$1; shift; echo "$text" | strongroom policy put "$@" -; }"#;

/// Changes that give access in the scope of the files.
const GIVING: [&str; 16] = [
    r#"strongroom key create "k$n" > /dev/null; put 'permit(principal, action, resource);' "p$n" --key "k$n""#,
    r#"put 'permit(principal, action == Action::"show_key", resource);' "p$n" --key ca-web"#,
    r#"strongroom ca create "c$n" --subject CN=A > /dev/null; strongroom ca profile put "c$n" s --requester user:corp/u --dns-name a.example --max-ttl 1d"#,
    r#"put 'permit(principal, action == Action::"decrypt", resource);' "p$n""#,
    r#"put 'permit(principal, action == Action::"decrypt", resource);' "p$n" --key orders"#,
    r#"put "permit(principal, action, resource) when { principal == Token::\"$(new_token --role auditor)\" };" "p$n""#,
    r#"put "permit(principal == User::\"corp/u$n\", action, resource); forbid(principal == User::\"corp/eve\", action, resource);" "p$n""#,
    r#"put "permit(principal == User::\"corp/u$n\", action, resource);" reads"#,
    r#"strongroom binding create "user:corp/u$n" --role user"#,
    r#"strongroom binding create "group:corp/g$n" --role officer"#,
    r#"strongroom binding create "token:$(new_token --role auditor)" --role user"#,
    r#"strongroom access-key create "a$n" --role user"#,
    r#"strongroom binding create "$(strongroom machine create "m$n" --namespace default -o json | grep -o 'machine:[0-9a-f]*')" --role user"#,
    r#"strongroom ca profile put web "s$n" --requester "user:corp/u$n" --dns-name a.example --max-ttl 1d"#,
    r#"strongroom ca profile put web "s$n" --requester "$(strongroom whoami -o json | grep -o -m1 'token:[0-9a-f]*')" --dns-name a.example --max-ttl 1d"#,
    r#"strongroom ca profile put web servers --requester "token:$(new_token --role auditor)" --dns-name '*.shop.example' --usage server --max-ttl 1d"#,
];

/// Changes that are not drift, each with a text that the check must show.
const SHOWN: [(&str, &str); 4] = [
    (
        r#"put 'forbid(principal == User::"corp/eve", action, resource);' "f$n""#,
        "never removes a `forbid`",
    ),
    ("new_token --role user", "it is a token's role"),
    (
        r#"strongroom grant create orders --grantee "user:corp/u$n" --operation decrypt"#,
        "files cannot declare grants",
    ),
    (
        r#"strongroom binding create "user:corp/u$n" --role auditor --cluster"#,
        "of the cluster also applies",
    ),
];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_check_finds_all_access_that_is_added_by_hand() {
    let mut random = Random::new(Random::seed());
    let fixture = ShellFixture::new().await;
    fixture.write("config/shop.toml", SHOP);
    let keys = json!({"keys": [Signer::es256("https://id.example").jwk()]});
    fixture.write("config/jwks.json", keys.to_string());
    fixture.admin("strongroom apply -f config --yes", 0).await;
    let check = "strongroom apply -f config --check --prune";
    let printed = fixture.admin(check, 0).await;
    assert!(printed.contains("in which nothing was compared: default"), "{printed}");

    let changes = GIVING.iter().map(|script| (*script, None));
    let changes = changes.chain(SHOWN.iter().map(|(script, shown)| (*script, Some(*shown))));
    let mut changes: Vec<_> =
        changes.cycle().take(size("CHAOS_CHANGES", GIVING.len() + SHOWN.len())).collect();
    random.shuffle(&mut changes);
    let mut has_drift = false;
    for (number, (script, shown)) in changes.into_iter().enumerate() {
        fixture.admin(&format!("n={number}; {PRELUDE}\n{script} > /dev/null"), 0).await;
        has_drift |= shown.is_none();
        let printed = fixture.admin(check, if has_drift { 2 } else { 0 }).await;
        assert!(shown.is_none_or(|text| printed.contains(text)), "{printed}");
        assert_eq!(printed.contains("the cluster matches the files"), !has_drift, "{printed}");
        if random.percent(80) {
            // The files of the other scopes are left out, so that the cluster's roles stay a wider scope.
            let export = "rm -r config; strongroom export-config --out config
                strongroom apply -f config --check --prune; rm config/cluster.toml config/namespace-default.toml";
            fixture.admin(export, 0).await;
            has_drift = false;
        }
    }
    // An admin may not list keys, and so cannot tell whether their policies are accepted.
    let as_admin = format!(
        "n=a; {PRELUDE}; strongroom export-config --out all; strongroom key create other
        put 'permit(principal, action, resource);' p --key other
        printf 'policy = []\\n[[namespace]]\\nname = \"shop\"' > shop.toml
        STRONGROOM_TOKEN=$(strongroom token create a --role admin -o name) strongroom apply -f shop.toml --check --prune"
    );
    let printed = fixture.admin(&as_admin, 2).await;
    assert!(printed.contains("drift: keys that the files lack have policies in shop"), "{printed}");
    let cluster_wide =
        "echo 'permit(principal, action, resource);' | strongroom policy put wide - --cluster
        strongroom apply -f all --check --prune";
    let printed = fixture.admin(cluster_wide, 2).await;
    assert!(printed.contains("drift: policy wide of the cluster"), "{printed}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_forbid_still_holds_when_its_machine_or_key_is_created_again() {
    let fixture = ShellFixture::new().await;
    let team = "machine = [{name = 'etl'}]\nkey = [{name = 'orders'}]\nbinding = [{subject = 'machine:etl', role = 'user'}]";
    fixture.write("team.toml", team);
    let forbid = r#"forbid(principal == Service::"machine/etl", action in Action::"any_decrypt", resource == Key::"orders");"#;
    fixture.write("security.toml", format!("policy = [{{id = 'no-etl', text = '{forbid}'}}]"));
    let assert_denied = async || {
        let explain =
            "strongroom explain --key orders --principal machine:etl decrypt -o json || true";
        let printed = fixture.admin(explain, 0).await;
        assert!(
            printed.contains("\"decision\": \"deny\"") && printed.contains("no-etl"),
            "{printed}"
        );
    };
    fixture
        .admin(
            "strongroom apply -f team.toml -f security.toml --yes; strongroom machine revoke etl",
            0,
        )
        .await;

    let printed = fixture.admin("strongroom apply -f team.toml --yes", 2).await;
    assert!(printed.contains("cannot get a credential yet: the policy no-etl"), "{printed}");
    fixture.admin("strongroom apply -f team.toml --yes", 2).await;
    fixture.admin("strongroom apply -f team.toml --check", 2).await;
    let printed = fixture.admin("strongroom machine secret create etl", 2).await;
    assert!(printed.contains("no-etl"), "{printed}");
    let printed = fixture.admin("strongroom doctor -o json || true", 0).await;
    assert!(printed.contains("outdated_forbid"), "{printed}");
    fixture
        .admin("strongroom apply -f security.toml --yes; strongroom machine secret create etl", 0)
        .await;
    assert_denied().await;

    // One run that has both files needs no help.
    fixture
        .admin(
            "strongroom machine revoke etl; strongroom apply -f team.toml -f security.toml --yes",
            0,
        )
        .await;
    assert_denied().await;

    let replace = "strongroom key destroy orders --yes; strongroom key release-name orders";
    fixture.admin(replace, 0).await;
    fixture.admin("strongroom apply -f team.toml --yes", 1).await;
    let doctor = "strongroom doctor -o json || true";
    let printed = fixture.admin(&format!("strongroom key create orders; {doctor}"), 0).await;
    assert!(printed.contains("the key that has taken its name orders"), "{printed}");
    let printed =
        fixture.admin(&format!("strongroom apply -f security.toml --yes; {doctor}"), 0).await;
    assert!(!printed.contains("outdated_forbid"), "{printed}");
    assert_denied().await;

    let ban = "strongroom principal revoke machine:etl --not-before 30d --keep-created
        strongroom machine revoke etl; strongroom apply -f team.toml -f security.toml --yes";
    let printed = fixture.admin(ban, 0).await;
    assert!(printed.contains("machine default/etl is banned until"), "{printed}");
    let login = "strongroom machine secret create etl > /dev/null; strongroom machine show etl";
    let printed = fixture.admin(login, 0).await;
    assert!(printed.contains("banned until") && !printed.contains(" valid"), "{printed}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_plan_warns_about_a_rule_without_approvers_and_shows_what_needs_approval() {
    let options = ClusterOptions { minting: Minting::Within, ..ClusterOptions::default() };
    let fixture = ShellFixture::with_cluster(DevCluster::start(&options).await);
    let rule =
        "approval_rule = [{id = 'two', operations = ['schedule_key_destruction'], approvals = 1}]";
    fixture.write("rule.toml", rule);
    fixture.admin("strongroom token create ann --role admin,officer > /dev/null", 0).await;
    let warning = "no request can be approved";
    for command in [
        "apply -f rule.toml --plan",
        "apply -f rule.toml --yes",
        "apply -f rule.toml --check",
        "approval-rule list",
    ] {
        assert!(fixture.admin(&format!("strongroom {command}"), 0).await.contains(warning));
    }
    assert!(
        fixture.admin("strongroom doctor -o json || true", 0).await.contains("too_few_approvers")
    );

    for (text, needs_approval) in [
        (rule.replace("approvals = 1", "approvals = 2"), true),
        ("key = [{name = 'a', expires_at = 2099-01-01T00:00:00Z}]".to_owned(), true),
        ("key = [{name = 'b'}]".to_owned(), false),
    ] {
        fixture.write("change.toml", text);
        let planned = fixture.admin("strongroom apply -f change.toml --plan", 0).await;
        assert_eq!(
            planned.contains("needs approval under approval_rule default/two"),
            needs_approval
        );
        fixture
            .admin("strongroom apply -f change.toml --yes", if needs_approval { 4 } else { 0 })
            .await;
    }
}
