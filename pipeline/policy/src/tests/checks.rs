//! Tests which policies pass validation before they are stored.

use model_types::ScopeLevel::{self, Cluster, Key, Namespace};

use super::case::{KEY, TOKEN, scope};
use crate::{PolicyDiagnostic, check};

fn validation_errors(level: ScopeLevel, text: &str) -> Vec<PolicyDiagnostic> {
    check(&scope(level), text).err().unwrap_or_default()
}

#[test]
fn typical_policies_are_accepted() {
    let uses = r#"action in Action::"use_keys""#;
    let mut rejected = Vec::new();
    for (level, text) in [
        (Cluster, "permit(principal, action, resource);".into()),
        (Key, format!(r#"permit(principal, action, resource == Key::"{KEY}");"#)),
        (Key, r#"@id("a") @description("((") forbid(principal, action, resource); // )"#.into()),
        (Key, "forbid(principal, action, resource)\r\nunless { context.mfa };\r\n".into()),
        (
            Namespace,
            format!(
                r#"permit(principal == Token::"{TOKEN}", {uses}, resource)
                   when {{ resource.hasTag("env") && resource.getTag("env") == "prod" }};"#
            ),
        ),
        (
            Namespace,
            format!(
                r#"permit(principal in Group::"corp/ops", {uses}, resource in Namespace::"shop")
                   when {{ resource.name like "pan-*" }};"#
            ),
        ),
        (
            Namespace,
            format!(
                r#"forbid(principal, {uses}, resource is Key)
                   unless {{ context.aad_pairs.contains("tenant=a") }};"#
            ),
        ),
        (
            Namespace,
            format!(
                r#"forbid(principal, {uses}, resource)
                   unless {{ context has aad && context.aad like "a*" }};"#
            ),
        ),
        (
            Cluster,
            r#"forbid(principal, action, resource)
               unless { context.source.isInRange(ip("10.0.0.0/8")) }
               when { action in Action::"manage_keys" && context.now.toTime() > duration("18h") };"#
                .into(),
        ),
        (
            Cluster,
            r#"forbid(principal, action == Action::"create_key", resource)
               when { context.export != "none" || context.algorithm == "aes-128-gcm" };"#
                .into(),
        ),
        (
            Namespace,
            r#"permit(principal is User, action in Action::"export_keys", resource)
               when { context.sealed && principal.issuer == "corp" && resource.exportable };"#
                .into(),
        ),
        (
            Cluster,
            r#"forbid(principal, action == Action::"create_token", resource)
               when { context.roles.contains("admin") };"#
                .into(),
        ),
        (
            Key,
            r#"forbid(principal, action == Action::"decrypt", resource)
               when { context.version + 9223372036854775807 > 0 };"#
                .into(),
        ),
    ] {
        rejected.extend(
            validation_errors(level, &text)
                .into_iter()
                .map(|diagnostic| (diagnostic, text.clone())),
        );
    }
    assert!(rejected.is_empty(), "{rejected:#?}");
}

#[test]
fn errors_report_position_and_cause() {
    let head = |head: &str| format!("permit({head});");
    let on = |resource: &str| head(&format!("principal, action, resource {resource}"));
    let by = |principal: &str| head(&format!("principal {principal}, action, resource"));
    let to = |action: &str| head(&format!("principal, action {action}, resource"));
    let when = |condition: &str| {
        format!(
            r#"permit(principal, action in Action::"use_keys", resource) when {{ {condition} }};"#
        )
    };
    let mut wrong = Vec::new();
    for (level, text, marker, cause) in [
        (Cluster, String::new(), "", "at least one"),
        (Cluster, "// nothing".into(), "//", "at least one"),
        (Cluster, format!("{}x", " ".repeat(3_500)), "x", "at most 3500 bytes, got 3501"),
        (Cluster, "permit(principal, action, resource) é;".into(), "é", "invalid token"),
        (Cluster, head("principal action"), "action", "expected"),
        (Cluster, by("== ?principal"), "permit", "template"),
        (Cluster, format!(r#"@advice("a") {}"#, by("")), "@advice", "got @advice"),
        (Cluster, to(r#"== Action::"encrpt""#), "Action", r#"did you mean `Action::"encrypt"`"#),
        (Cluster, by(r#"== Person::"a""#), "Person", "unrecognized entity type"),
        (Cluster, when(r#"resource.getTag("a") == "b""#), "resource.get", "hasTag"),
        (Cluster, when("resource.name == 3"), "resource.name", "not compatible"),
        (Cluster, when(r#"resource.algorithm == "a""#), "resource.al", "`resource is Key`"),
        (Cluster, when(r#"resource is Key && context.aad == "a""#), "context.aad", "has aad"),
        (Cluster, when(r#"Namespace::"shop".frozen"#), "Namespace", "literal"),
        (Cluster, when(r#"context.source == ip("x")"#), "ip(", "IP address"),
        (Cluster, by(r#"== Token::"ci""#), "Token", "principal.name"),
        (Cluster, by(r#"== User::"user:corp/ann""#), "User", "leave out the kind"),
        (Cluster, by(&format!(r#"== Service::"\u{{6d}}achine/{:032}""#, 1)), "permit", "escapes"),
        (Cluster, by(r#"== Service::"machine/job""#), "Service", "machine/<id>"),
        (Cluster, by(&format!(r#"== Token::"{}""#, TOKEN.to_uppercase())), "Token", "lower-case"),
        (Cluster, on(r#"== Key::"pan""#), "Key", "use resource.name"),
        (Cluster, on(r#"in Cluster::"prod""#), "Cluster", r#"Cluster::"cluster""#),
        (Cluster, on(r#"in Namespace::"Shop""#), "Namespace", "lowercase letters"),
        (Namespace, on(r#"in Namespace::"bank""#), "Namespace", "another namespace"),
        (Key, on(r#"is Key in Namespace::"bank""#), "Namespace", "another namespace"),
        (Cluster, by(r#"== Group::"corp/ops""#), "permit", "write `principal in`"),
        (Cluster, to(r#"== Action::"use_keys""#), "permit", "write `action in`"),
        (Namespace, to(r#"in Action::"run_cluster""#), "permit", "scope namespace:shop"),
        (Namespace, on(r#"== Cluster::"cluster""#), "permit", "never applies"),
        (Key, to(r#"== Action::"create_key""#), "permit", "scope key:shop/pan"),
        (
            Cluster,
            head(r#"principal, action == Action::"encrypt", resource == Namespace::"shop""#),
            "permit",
            "never applies",
        ),
    ] {
        let diagnostics = validation_errors(level, &text);
        let offset = text.find(marker).unwrap();
        if !matches!(&diagnostics[..], [item] if item.offset as usize == offset && item.message.contains(cause))
        {
            wrong.push((text, offset, diagnostics));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn first_sixteen_errors_are_reported_in_order() {
    for statement in ["permit(principal, action, resource in Key::\"a\");", "permit(principal);"] {
        let diagnostics = validation_errors(Cluster, &statement.repeat(40));
        assert_eq!(diagnostics.len(), 16);
        assert!(diagnostics.is_sorted() && (diagnostics[0].offset as usize) < statement.len());
    }
}
