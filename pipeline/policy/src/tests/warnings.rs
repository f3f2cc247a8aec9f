//! Tests of the policy lint warnings that need no cluster state.

use model_types::{Name, ScopeLevel};

use super::case::scope;
use crate::{Policy, check, lint};

fn valid(text: &str) -> Policy {
    let scope = scope(ScopeLevel::Namespace);
    check(&scope, text).unwrap_or_else(|diagnostics| panic!("{text}: {diagnostics:?}"));
    Policy::parse(scope, Name::new("p").unwrap(), text)
}

/// Asserts that each policy causes exactly one warning with the expected text, or none if that text
/// is empty.
fn assert_warnings(cases: impl IntoIterator<Item = (String, &'static str)>) {
    let results =
        cases.into_iter().map(|(text, expected)| (lint(&valid(&text)).warnings, expected, text));
    let wrong = results.filter(|(warnings, expected, _)| {
        warnings.len() != usize::from(!expected.is_empty())
            || warnings.iter().any(|warning| !warning.message.contains(expected))
    });
    let wrong: Vec<_> = wrong.collect();
    assert!(wrong.is_empty(), "{wrong:#?}");
}

fn forbid(action: &str, conditions: &str) -> String {
    format!(r#"forbid(principal, action in Action::"{action}", resource) {conditions};"#)
}

#[test]
fn a_forbid_that_leaves_an_equivalent_action_open_names_it() {
    let mfa = "unless { context.mfa }";
    let admin = r#"when { context.roles.contains("admin") }"#;
    assert_warnings([
        (forbid("schedule_key_destruction", mfa), "not `schedule_version_destruction`"),
        (forbid("disable_version", ""), "not `disable_key`"),
        (forbid("encrypt", ""), "not `reencrypt_to`, `make_data_key`"),
        (forbid("decrypt", ""), "not `reencrypt_from`, `unwrap`"),
        (forbid("sign", ""), r#"Action::"any_sign""#),
        (forbid("export_key", ""), "not `back_up_key`"),
        (forbid("import_key", ""), "not `restore_key`"),
        (forbid("deactivate_key", "") + &forbid("deactivate_version", ""), "`deactivate_at`"),
        (forbid("any_deactivate", ""), ""),
        (forbid("create_token", admin), "not `create_binding`"),
        (forbid("use_keys", r#"when { action == Action::"encrypt" }"#), "any_encrypt"),
        (forbid("enable_key", "") + &forbid("enable_version", mfa), "not `enable_version`"),
        (forbid("enable_key", mfa) + &forbid("enable_version", mfa), ""),
        (forbid("use_keys", r#"unless { action == Action::"encrypt" }"#), ""),
        (forbid("import_key", "").replace("resource", "resource is Key"), ""),
        (forbid("encrypt", "").replace("forbid", "permit"), ""),
        (forbid("create_token", ""), ""),
        (forbid("read_audit", ""), ""),
        (forbid("any_destroy", mfa), ""),
        (forbid("manage_keys", ""), ""),
    ]);
}

#[test]
fn a_rule_that_cannot_limit_new_keys_is_explained() {
    let permit = |action: &str, resource: &str, condition: &str| {
        format!(
            r#"permit(principal, action in Action::"{action}", {resource}) when {{ {condition} }};"#
        )
    };
    let by_resource = r#"resource.name like "cust-*""#;
    assert_warnings([
        (permit("create_key", "resource", by_resource), "use context.key.name"),
        (permit("restore_key", "resource", r#"resource.name == "a""#), "for `restore_key`"),
        (permit("manage_keys", "resource", by_resource), "for `create_key`"),
        (permit("manage_keys", "resource is Key", by_resource), ""),
        (permit("create_key", "resource is Namespace", by_resource), ""),
        (permit("rotate_key", "resource", by_resource), ""),
        (permit("create_key", "resource", r#"context.key.name like "cust-*""#), ""),
        (permit("create_key", "resource", r#"context.key.labels.contains("tier")"#), "name=value"),
        (permit("restore_key", "resource", r#"context.key.labels.contains("tier=gold")"#), ""),
    ]);
}

#[test]
fn a_condition_that_no_request_satisfies_is_explained() {
    let cases = [
        (r#"context.method == "oidc""#, "token, certificate, jwt, machine"),
        (r#""JWT" != context.method"#, r#"never matches "JWT""#),
        (r#"["jwt", "mtls"].contains(context.method)"#, r#"never matches "mtls""#),
        (r#"resource.algorithm like "RSA*""#, "rsa-2048"),
        (r#"resource.purpose == "sign""#, "sign_verify"),
        (r#"resource.protection == "HSM""#, "software, hsm"),
        (r#"resource.name == "prod-*""#, "`like`"),
        (r#"resource.name == "shop/pan""#, "may contain only"),
        (r#"resource.name like "prod-?""#, "only wildcard"),
        (r#"resource.hasTag("tier=gold")"#, "`getTag`"),
        (r#"principal.hasTag("team")"#, "no principal has tags"),
        ("resource has tier", "`hasTag`"),
        ("context.mfa || principal has email", r#"attribute "email""#),
        ("context has roles", "always false"),
        ("context.break_glass", "always false"),
        ("context.version == 0", "begin at 1"),
        (r#"context.aad_pairs.contains("tenant:a")"#, "name=value"),
        (r#"context.aad_sha256 == "AB""#, "lower-case"),
        (r#"context.source == ip("10.0.0.0/8")"#, "isInRange"),
        (r#"principal == Group::"corp/ops""#, "`principal in"),
        (r#"action == Action::"use_keys""#, "`action in"),
        (r#"principal == Token::"ci""#, "principal.name"),
        (r#"resource == Key::"pan""#, "resource.name"),
        (r#"resource in Namespace::"bank""#, "another namespace"),
        (
            r#"context.now.toTime() > duration("22h") && context.now.toTime() < duration("6h")"#,
            "midnight",
        ),
        (r#"context.now.toTime() > duration("22h") || context.now.toTime() < duration("6h")"#, ""),
        (r#"context.now.toTime() >= duration("0h") && context.now.toTime() < duration("6h")"#, ""),
        (r#"context.method == "jwt" && resource.algorithm like "rsa-*""#, ""),
        (r#"context has aad && principal has issuer && resource.name like "*-a""#, ""),
        (r#"context.source == ip("10.0.0.1/32")"#, ""),
    ];
    assert_warnings(
        cases.map(|(it, expected)| (forbid("any_encrypt", &format!("when {{ {it} }}")), expected)),
    );
    assert_warnings([
        (forbid("create_key", r#"when { context.export == "true" }"#), "plaintext"),
        (forbid("any_assign_role", r#"when { context.roles.containsAny(["root"]) }"#), "admin"),
    ]);
}
