//! Expected authorization decisions. Upgrading Cedar must not change any of them.

use std::net::IpAddr;

use model_types::ScopeLevel::{Cluster, Key, Namespace};
use model_types::{Algorithm, Export, Purpose, Revision, Right, Roles, Time, TokenRole};

use super::case::{Case, KEY, TOKEN, caller, only, policy, when};
use crate::{AttributeSet, PrincipalKind, PrincipalMatcher, Rules};

const PERMIT: &str = "permit(principal, action, resource);";
const FORBID: &str = "forbid(principal, action, resource);";
const OVERFLOW: &str = "context.version + 9223372036854775807 > 0";

fn user() -> Case {
    let mut case = Case::new();
    case.direct_roles[1] = only(TokenRole::User);
    case
}

#[test]
fn roles_of_a_namespace_do_not_reach_the_cluster() {
    let mut case = Case::new();
    let groups = vec![("corp/ops".into(), TokenRole::Admin), ("corp/dev".into(), TokenRole::User)];
    case.rules[1] = Some(Rules::new(Revision(1), vec![], groups));
    case.direct_roles[1] = only(TokenRole::Auditor);
    assert_eq!(case.summary(), "deny");
    case.right = Right::ListPolicies;
    assert_eq!(case.verdict().roles, only(TokenRole::Admin) | only(TokenRole::Auditor));
    assert_eq!(case.summary(), "allow");
    case.put(Namespace, &[PERMIT]).level = Cluster;
    assert_eq!((case.summary().as_str(), case.verdict().roles), ("deny", Roles::default()));
}

#[test]
fn a_forbid_wins_and_each_policy_is_named_once() {
    let mut case = user();
    case.put(Key, &[&PERMIT.repeat(2)]).put(Namespace, &[&when("forbid", "false"), PERMIT]);
    assert_eq!(case.summary(), "allow +p1 +key/p0");
    case.put(Cluster, &[&[FORBID, PERMIT, FORBID].concat()]);
    assert_eq!(case.summary(), "deny +cluster/p0 +p1 +key/p0 -cluster/p0");
}

#[test]
fn evaluation_errors_fail_closed() {
    let mut case = user();
    assert_eq!(case.put(Namespace, &[&when("forbid", OVERFLOW)]).summary(), "deny !p0");
    assert_eq!(case.put(Namespace, &[&when("forbid", "1")]).summary(), "deny !p0");
    assert_eq!(case.put(Namespace, &[&when("permit", OVERFLOW)]).summary(), "allow");
    case.direct_roles[1] = Roles::default();
    assert_eq!((case.summary().as_str(), case.verdict().erred), ("deny", 1));
}

#[test]
fn a_forbid_of_a_group_of_actions_applies() {
    for text in [
        r#"forbid(principal, action in Action::"use_keys", resource);"#,
        &when("forbid", r#"action in [Action::"sign", Action::"use_keys"]"#),
    ] {
        let mut case = user();
        assert_eq!(case.put(Cluster, &[text]).summary(), "deny -cluster/p0");
        case.right = Right::ShowKey;
        assert_eq!(case.summary(), "allow");
    }
}

#[test]
fn only_its_own_policies_permit_the_use_of_a_key_that_is_policy_only() {
    let mut case = user();
    case.put(Cluster, &[PERMIT]).put(Namespace, &[PERMIT]).is_policy_only = true;
    assert_eq!(case.summary(), "deny");
    assert_eq!(case.put(Key, &[PERMIT]).summary(), "allow +key/p0");
    assert_eq!(case.put(Cluster, &[FORBID]).summary(), "deny +key/p0 -cluster/p0");
    case.put(Cluster, &[]).put(Key, &[]).right = Right::DisableKey;
    assert_eq!(case.summary(), "allow +p0");
}

#[test]
fn no_scope_locks_out_the_admins_of_a_wider_one() {
    let admin = only(TokenRole::Admin);
    let none = Roles::default();
    let mut case = Case::new();
    case.put(Cluster, &[FORBID]).put(Namespace, &[FORBID]).put(Key, &[FORBID, "?"]);
    for (direct_roles, is_recovery, right, expected) in [
        ([none, admin], false, Right::WhoCan, "deny -cluster/p0 -p0"),
        ([admin, none], false, Right::WhoCan, "deny -cluster/p0"),
        ([admin, none], true, Right::WhoCan, "allow"),
        ([none, none], true, Right::WhoCan, "deny"),
        ([admin, admin], true, Right::Encrypt, "deny -cluster/p0 -p0 -key/p0 !key/p1"),
    ] {
        (case.direct_roles, case.is_recovery, case.right) = (direct_roles, is_recovery, right);
        assert_eq!(case.summary(), expected);
    }
    case.rules[0] =
        Some(Rules::new(Revision(1), vec![], vec![("corp/ops".into(), TokenRole::Admin)]));
    (case.direct_roles, case.is_recovery, case.right) = ([none; 2], false, Right::DeletePolicy);
    assert_eq!(case.summary(), "allow");
}

#[test]
fn unparsable_policy_allows_only_revocation_and_repair() {
    let repairs = [Right::PutPolicy, Right::DeletePolicy, Right::ListPolicies, Right::ShowPolicy];
    for text in ["", "permit(", "permit(principal == ?principal, action, resource);"] {
        let mut case = Case::new();
        case.put(Namespace, &[PERMIT, text]);
        for right in Right::ALL {
            case.right = *right;
            let is_allowed = right.revokes() || repairs.contains(right);
            assert_eq!(
                case.summary(),
                if is_allowed { "allow +p0" } else { "deny +p0 !p1" },
                "{right}"
            );
        }
    }
}

#[test]
fn conditions_see_the_caller_the_resource_and_the_context() {
    let mut case = Case::new();
    case.caller = caller(PrincipalKind::Service, "mesh/spiffe://td/a", &["mesh/b", "mesh/a"]);
    for condition in [
        r#"principal.issuer == "mesh" && principal.subject == "spiffe://td/a""#,
        r#"principal in Group::"mesh/a" && !(principal in Group::"corp/a")"#,
        &format!(r#"resource == Key::"{KEY}" && resource.name == "pan" && !resource.exportable"#),
        r#"resource.algorithm == "aes-256-gcm" && resource.purpose == "encrypt_decrypt""#,
        r#"resource.protection == "software" && resource.getTag("env") == "prod""#,
        r#"resource.created_at == datetime("2023-11-14T22:13:20.123Z")"#,
        r#"resource in Namespace::"shop" && resource in Cluster::"cluster""#,
        r#"context.now == datetime("2027-01-15T08:00:00Z") && context.source == ip("10.1.2.3")"#,
        r#"context.method == "jwt" && context.mfa && !context.forwarded && !context.break_glass"#,
        r#"context.version == 1 && !context.sealed && !(context has roles) && context.aad == """#,
        r#"context.aad_sha256 like "e3b0c44298fc1c14*7852b855""#,
        r#"Action::"sign" in Action::"use_keys""#,
    ] {
        assert_eq!(case.holds(condition), Some(true), "{condition}");
    }
    case.is_absent = true;
    let absent = r#"resource.name == "pan" && resource.algorithm == "" && !resource.hasTag("env")"#;
    assert_eq!(case.holds(absent), Some(true));

    (case.level, case.right, case.caller) =
        (Namespace, Right::CreateKey, caller(PrincipalKind::Token, TOKEN, &[]));
    case.context.new_key = Some((Algorithm::Ed25519, Purpose::SignVerify, Export::Sealed));
    let new_key = r#"[context.algorithm, context.purpose] == ["ed25519", "sign_verify"]
        && context.export == "sealed" && resource.getTag("tier") == "gold" && principal.name == "ci""#;
    assert_eq!((case.holds(new_key), case.holds("context.version == 1")), (Some(true), None));

    (case.right, case.context.granted_roles) = (Right::CreateToken, only(TokenRole::Admin));
    case.context.now = Time(u64::MAX);
    let granting = r#"context.roles == ["admin"] && context.now > datetime("9999-01-01")"#;
    assert_eq!(case.holds(granting), Some(true));
}

#[test]
fn every_form_of_an_address_is_read() {
    let mut case = Case::new();
    for (source, seen) in [
        ("", "0.0.0.0"),
        ("::ffff:10.1.2.3", "10.1.2.3"),
        ("::10.1.2.3", "::a01:203"),
        ("ffff:ffff:ffff:ffff:ffff:ffff:ffff:ffff", "ffff:ffff:ffff:ffff:ffff:ffff:ffff:ffff"),
    ] {
        case.context.source = source.parse::<IpAddr>().ok();
        assert_eq!(case.holds(&format!(r#"context.source == ip("{seen}")"#)), Some(true));
    }
}

#[test]
fn aad_text_and_pairs_respect_their_limits() {
    let object = |members: usize| {
        let members: Vec<_> = (0..members).map(|name| format!(r#""{name}":"v""#)).collect();
        format!("{{{}}}", members.join(","))
    };
    let long = |bytes: usize| format!(r#"{{"k":"{}"}}"#, "v".repeat(bytes - 2));
    let some = "!context.aad_pairs.isEmpty()";
    let none = "context.aad_pairs.isEmpty()";
    let mut case = Case::new();
    for (aad, condition) in [
        (r#" {"a":"b", "\u0063":""} "#.into(), r#"context.aad_pairs == ["a=b", "c="]"#),
        (r#"{"a":"b","\u0061":"c"}"#.into(), none),
        (r#"{"a":"b","c":1}"#.into(), none),
        (r#"{"a":"b"}{}"#.into(), none),
        (r#"["a","b"]"#.into(), none),
        (object(8), some),
        (object(9), none),
        (long(384), some),
        (long(385), none),
        ("a".repeat(1_024), "context has aad"),
        ("a".repeat(1_025), "!(context has aad)"),
    ] {
        case.context.aad = String::leak(aad).as_bytes();
        assert_eq!(case.holds(condition), Some(true), "{}", case.context.aad.escape_ascii());
    }
    case.context.aad = b"\xff";
    assert_eq!(case.holds("context has aad"), Some(false));
}

#[test]
fn statement_reports_principals_and_attributes() {
    for (head, expected) in [
        ("", PrincipalMatcher::Any),
        ("is Token", PrincipalMatcher::All(PrincipalKind::Token)),
        (r#"in User::"a/b""#, PrincipalMatcher::One(PrincipalKind::User, "a/b".into())),
        (
            r#"is User in Group::"a/b""#,
            PrincipalMatcher::Group(Some(PrincipalKind::User), "a/b".into()),
        ),
        (r#"is Service in User::"a/b""#, PrincipalMatcher::Unsatisfiable),
        (r#"== Other::User::"a/b""#, PrincipalMatcher::Unsatisfiable),
    ] {
        let policy = policy(Cluster, 0, &format!("permit(principal {head}, action, resource);"));
        assert_eq!(*policy.statements()[0].principals(), expected);
    }
    let alice = Case::new().caller;
    for (condition, mentions, names, is_named) in [
        ("resource.exportable && context.break_glass", AttributeSet::default(), "", false),
        (
            r#"context["aad_sha256"] == context.now"#,
            AttributeSet::AAD | AttributeSet::NOW,
            "now aad",
            false,
        ),
        ("context has source.a.b", AttributeSet::SOURCE, "source", false),
        (r#"principal in [Group::"corp/ops"]"#, AttributeSet::PRINCIPAL, "", true),
        (r#"principal != User::"corp/alice""#, AttributeSet::PRINCIPAL, "", true),
        (r#"principal == Service::"corp/alice""#, AttributeSet::PRINCIPAL, "", false),
    ] {
        let policy = policy(Cluster, 0, &when("permit", condition));
        let statement = &policy.statements()[0];
        assert_eq!((statement.mentions(), statement.names_caller(&alice)), (mentions, is_named));
        assert_eq!(mentions.names().collect::<Vec<_>>().join(" "), names);
    }
    let bare = policy(Cluster, 0, &when("permit", "{all: context}.all.mfa"));
    assert_eq!(bare.statements()[0].mentions().names().count(), 14);
}
