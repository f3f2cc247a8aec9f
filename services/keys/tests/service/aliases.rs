//! Which policies on the names of new keys apply to an alias.

use gateway::{AliasCondition, requests};
use model_types::TokenRole::Admin;
use pipeline::{Error, RequestTarget};
use service_fixture::{key_name, new_key};

use crate::support::start_node;

#[test]
fn only_a_rule_against_its_name_stops_a_new_alias() {
    let node = start_node();
    let root = node.root();
    root.create_key(new_key("target")).unwrap();
    let caller = root.create_token(&[]).unwrap();
    let admin = root.create_token(&[Admin]).unwrap();
    let put_policy = |id, text: &str| admin.put_policy(RequestTarget::Namespace, id, text).unwrap();
    let put_alias = |alias: &str| {
        let condition = AliasCondition::Any;
        caller.send(&requests::PutAlias {
            name: key_name("target"),
            alias: alias.into(),
            condition,
        })
    };
    let principal = format!(r#"principal == Token::"{}""#, caller.id());
    put_policy(
        "update",
        &format!(r#"permit({principal}, action == Action::"update_key", resource);"#),
    );
    put_alias("root-1").unwrap();

    let create = r#"action == Action::"create_key", resource) when { context.key.name like"#;
    put_policy("reserved", &format!(r#"forbid(principal, {create} "root-*" }};"#));
    put_alias("other-1").unwrap();
    put_alias("root-1").unwrap();
    let denied = put_alias("root-2").unwrap_err();
    assert!(matches!(denied, Error::ForbiddenBySetting(text) if text.contains("`create_key`")));

    put_policy("customers", &format!(r#"permit({principal}, {create} "cust-*" }};"#));
    put_alias("cust-1").unwrap();
    assert!(put_alias("other-2").unwrap_err().is_denial());
}
