//! Policies: what their conditions see, how they combine, and how they are validated and stored.

use gateway::{DecryptItem, ExportItem, LoginRequest, NewKey, ReencryptItem, requests};
use model::{Edit, KeyPatch, LifecyclePatch};
use model_types::TokenRole::{Officer, User};
use model_types::{Algorithm, Export, Label, Purpose, Span};
use pipeline::{Error, RequestTarget};
use serde_json::json;
use service_fixture::{
    Caller, Outcome, PLAINTEXT, TestNode, encrypt_item, key_name, name, new_key, plaintext_of,
    single,
};

use crate::issuer::TestIssuer;
use crate::support::{AccessRequests, forbid, on_key, permit, permit_when, text_of};

/// Creates the key `k`, and returns the root caller and a token without roles.
fn setup(node: &TestNode) -> (Caller<'_>, Caller<'_>) {
    let root = node.root().namespace_with_key("default");
    let caller = root.create_token(&[]).unwrap();
    (root, caller)
}

/// Replaces the namespace's only policy with one that permits `action` to `caller` when `condition`
/// holds.
fn permit_only_when(root: &Caller<'_>, caller: &Caller<'_>, action: &str, condition: &str) {
    let text = permit_when(&caller.principal, action, condition);
    root.put_policy(RequestTarget::Namespace, "only", &text).unwrap();
}

fn reencrypt_item(from: DecryptItem) -> ReencryptItem {
    ReencryptItem {
        from,
        to_key: None,
        to_scheme: None,
        to_aad: None,
        to_context: Vec::new(),
        to_version: None,
    }
}

#[test]
fn a_condition_on_a_label_follows_each_change_of_the_key() {
    let node = TestNode::start();
    let (root, caller) = setup(&node);
    let condition = r#"resource.hasTag("team") && resource.getTag("team") == "a""#;
    permit_only_when(&root, &caller, "encrypt", condition);
    assert_eq!(caller.encrypt("absent").unwrap_err(), Error::Forbidden);
    for team in [Some("a"), Some("b"), Some("a"), None] {
        let label = (Label::name("team").unwrap(), team.map(|it| Label::value(it).unwrap()));
        let patch = KeyPatch { labels: [label].into(), ..KeyPatch::default() };
        root.send(&requests::UpdateKey {
            name: key_name("k"),
            patch,
            life: LifecyclePatch::default(),
            accept_exposure: None,
        })
        .unwrap();
        assert_eq!(caller.encrypt("k").err(), (team != Some("a")).then_some(Error::Forbidden));
    }
}

#[test]
fn a_condition_on_associated_data_is_evaluated_for_each_item_of_a_batch() {
    let node = TestNode::start();
    let (root, caller) = setup(&node);
    let (own, other): (&[u8], &[u8]) = (br#"{"tenant":"a"}"#, br#"{"tenant":"b"}"#);
    let encrypt = |batch: &[&[u8]]| {
        let items = batch.iter().map(|aad| encrypt_item(aad)).collect();
        caller.send(&requests::Encrypt { name: key_name("k"), items })
    };
    let sealed = [own, other].map(|aad| {
        let request = requests::Encrypt { name: key_name("k"), items: vec![encrypt_item(aad)] };
        let ciphertext = single(root.send(&request)).unwrap().bytes;
        DecryptItem { ciphertext, aad: aad.to_vec(), ..DecryptItem::default() }
    });
    for condition in [
        r#"context has aad && context.aad like "*\"a\"*""#,
        r#"context.aad_pairs.contains("tenant=a")"#,
        &format!(r#"context.aad_sha256 == "{}""#, hex::encode(crypto::sha256(own))),
    ] {
        let actions = ["encrypt", "decrypt", "reencrypt_from", "reencrypt_to"];
        let permits = actions.map(|action| permit_when(&caller.principal, action, condition));
        root.put_policy(RequestTarget::Namespace, "only", &permits.concat()).unwrap();
        single(encrypt(&[own])).unwrap();
        single(encrypt(&[other])).assert_code("forbidden");
        let batch = [own, other, &[0xff], &[], own];
        let codes: Vec<_> = encrypt(&batch).unwrap().iter().map(Outcome::code).collect();
        assert_eq!(codes, ["ok", "forbidden", "forbidden", "forbidden", "ok"], "{condition}");
        encrypt(&batch[1..4]).assert_code("forbidden");

        let named = requests::Decrypt {
            name: key_name("k"),
            items: sealed.to_vec(),
            recipients: Vec::new(),
        };
        let any = requests::DecryptAny { items: sealed.to_vec(), recipients: Vec::new() };
        for (results, denial) in
            [(caller.send(&named), "forbidden"), (caller.send(&any), "cryptographic_failure")]
        {
            let results = results.unwrap();
            assert_eq!(plaintext_of(results[0].as_ref().unwrap()), PLAINTEXT);
            results[1].assert_code(denial);
        }
        // The caller may re-encrypt this ciphertext, but not with another tenant's associated data.
        for (to_aad, expected) in [(own, "ok"), (other, "forbidden")] {
            let item = ReencryptItem {
                to_aad: Some(to_aad.to_vec()),
                ..reencrypt_item(sealed[0].clone())
            };
            single(caller.send(&requests::Reencrypt { name: key_name("k"), items: vec![item] }))
                .assert_code(expected);
        }
    }
}

#[test]
fn conditions_see_the_source_and_the_authentication_method() {
    let node = TestNode::start();
    let issuer = TestIssuer::register(&node);
    let root = node.root().namespace_with_key("default");
    let ann = issuer.user("ann", json!({}));
    let login = LoginRequest {
        method: values::LoginMethod::Jwt,
        text: issuer.jwt("ann", json!({})).into(),
        of: None,
        ttl: None,
        is_renewable: false,
    };
    let (_, token) = ann.send(&requests::Login { shown: login, recipient: None }).unwrap().value;
    let session = ann.with_bearer(&text_of(&token), &ann.principal);
    let with_mfa = issuer.user("ann", json!({"amr": ["mfa"]}));
    let remote = ann.with_source("192.0.2.9");
    for (condition, expected) in [
        (
            r#"context.source.isInRange(ip("192.0.2.8/30"))"#,
            ["forbidden", "forbidden", "forbidden", "ok"],
        ),
        ("context.mfa", ["forbidden", "forbidden", "ok", "forbidden"]),
        ("context.forwarded", ["forbidden"; 4]),
        (r#"context.method == "jwt""#, ["ok"; 4]),
        (r#"context.method == "token""#, ["forbidden"; 4]),
        (r#"context.now > datetime("2026-01-01")"#, ["ok"; 4]),
        (r#"context.now > datetime("2126-01-01")"#, ["forbidden"; 4]),
    ] {
        permit_only_when(&root, &ann, "encrypt", condition);
        let codes = [&ann, &session, &with_mfa, &remote].map(|caller| caller.encrypt("k").code());
        assert_eq!(codes, expected, "{condition}");
    }
}

#[test]
fn a_cached_decision_does_not_outlast_a_time_condition() {
    let node = TestNode::start();
    let (root, caller) = setup(&node);
    let end = node.now().plus(Span(3_000));
    let condition = format!(r#"context.now < datetime("{}")"#, values::Time(end.0));
    permit_only_when(&root, &caller, "encrypt", &condition);
    // Advance the node's clock without committing anything. A time-dependent authorization decision
    // must change even though no write has invalidated the decision cache.
    for (step, expected) in [(0, "ok"), (2_999, "ok"), (1, "forbidden")] {
        node.set_clock(node.now().plus(Span(step)));
        caller.encrypt("k").assert_code(expected);
    }
}

#[test]
fn a_condition_on_the_version_sees_the_version_that_is_used() {
    let node = TestNode::start();
    let (root, caller) = setup(&node);
    permit_only_when(&root, &caller, "encrypt", "context.version >= 2");
    let old = root.encrypt("k").unwrap().bytes;
    caller.encrypt("k").assert_code("forbidden");
    root.rotate("k").unwrap();
    let new = caller.encrypt("k").unwrap().bytes;
    permit_only_when(&root, &caller, "decrypt", "context.version >= 2");
    caller.decrypt("k", &new).unwrap();
    caller.decrypt("k", &old).assert_code("forbidden");
    let items = vec![DecryptItem { ciphertext: old, ..DecryptItem::default() }];
    single(caller.send(&requests::DecryptAny { items, recipients: Vec::new() }))
        .assert_code("cryptographic_failure");
}

#[test]
fn a_forbid_can_restrict_the_kinds_of_new_keys() {
    let node = TestNode::start();
    let root = node.root().create_namespace("strict");
    let officer = root.create_token(&[Officer]).unwrap();
    let rule = r#"forbid(principal, action == Action::"create_key", resource) unless {
        context.algorithm like "aes-256-*" && context.purpose == "encrypt_decrypt"
            && context.export != "plaintext"
    };"#;
    root.put_policy(RequestTarget::Namespace, "kinds", rule).unwrap();
    for (algorithm, purpose, export, expected) in [
        (Algorithm::Aes128Gcm, Purpose::EncryptDecrypt, Export::None, "forbidden"),
        (Algorithm::Aes256Gcm, Purpose::Derive, Export::None, "forbidden"),
        (Algorithm::Aes256Gcm, Purpose::EncryptDecrypt, Export::Plaintext, "forbidden"),
        (Algorithm::Aes256Gcm, Purpose::EncryptDecrypt, Export::Sealed, "ok"),
    ] {
        let mut key = NewKey::plain(key_name("k"), algorithm, purpose);
        key.traits.export = export;
        officer.create_key(key).assert_code(expected);
    }

    // The rule also applies to a key that is restored from a backup of another namespace.
    let ann = TestIssuer::register(&node).user("ann", json!({}));
    let text = permit(&ann.principal, "export_keys");
    node.root().put_policy(RequestTarget::Namespace, "export", &text).unwrap();
    for (source, export, is_forbidden) in
        [("loose", Export::Plaintext, true), ("tight", Export::Sealed, false)]
    {
        let mut key = new_key(source);
        key.traits.export = export;
        node.root().create_key(key).unwrap();
        let backup =
            ann.send(&requests::BackUpKey { name: key_name(source), recipient: None }).unwrap();
        let restored =
            officer.send(&requests::RestoreKey { backup, name: None, must_be_new: false });
        assert_eq!(restored.code() == "forbidden", is_forbidden, "{source}: {}", restored.code());
    }
    officer.show_key("loose").assert_code("not_found");
}

#[test]
fn reencryption_needs_a_permission_on_each_of_its_keys() {
    let node = TestNode::start();
    let (root, caller) = setup(&node);
    root.create_key(new_key("to")).unwrap();
    let ciphertext = root.encrypt("k").unwrap().bytes;
    let item = DecryptItem { ciphertext: ciphertext.clone(), ..DecryptItem::default() };
    let reencrypt = |to: &str| {
        let items = vec![ReencryptItem { to_key: Some(to.into()), ..reencrypt_item(item.clone()) }];
        single(caller.send(&requests::Reencrypt { name: key_name("k"), items }))
    };
    for (from, to, expected) in [
        ("reencrypt_from", "reencrypt_to", "ok"),
        ("decrypt", "reencrypt_to", "forbidden"),
        ("reencrypt_to", "reencrypt_from", "forbidden"),
        ("reencrypt_from", "encrypt", "forbidden"),
    ] {
        root.put_policy(on_key("k"), "p", &permit(&caller.principal, from)).unwrap();
        root.put_policy(on_key("to"), "p", &permit(&caller.principal, to)).unwrap();
        reencrypt("to").assert_code(expected);
        let expected = if from == "decrypt" { "ok" } else { "forbidden" };
        caller.decrypt("k", &ciphertext).assert_code(expected);
    }

    // Errors must not reveal whether a key exists, or whether a ciphertext belongs to one.
    assert_eq!(reencrypt("to").unwrap_err(), reencrypt("absent").unwrap_err());
    for ciphertext in [ciphertext, b"not a ciphertext".to_vec()] {
        let items = vec![DecryptItem { ciphertext, ..DecryptItem::default() }];
        let result = single(caller.send(&requests::DecryptAny { items, recipients: Vec::new() }));
        assert_eq!(result.unwrap_err(), Error::Cryptographic);
    }
}

#[test]
fn every_form_of_export_needs_a_policy_because_no_role_includes_it() {
    let node = TestNode::start();
    let root = node.root().namespace_with_key("default");
    let ann = TestIssuer::register(&node).user("ann", json!({}));
    root.create_key(NewKey::plain(key_name("w"), Algorithm::Aes256Kwp, Purpose::Wrap)).unwrap();
    // Returns the result codes of a plaintext export, an export wrapped under the key `w`, and a
    // key backup.
    let exports = |caller: &Caller<'_>| {
        let export = |under| {
            let item = ExportItem {
                version: None,
                format: None,
                accept_compromised: false,
                is_transit_mac_key: false,
            };
            caller
                .send(&requests::ExportKey { name: key_name("k"), item, recipient: None, under })
                .code()
        };
        let backup = caller.send(&requests::BackUpKey { name: key_name("k"), recipient: None });
        [export(None), export(Some((key_name("w"), None))), backup.code()]
    };
    for (on_exported, on_wrapping, expected) in [
        ("use_keys", "wrap", ["forbidden"; 3]),
        ("export_keys", "wrap", ["ok"; 3]),
        ("export_keys", "export_keys", ["ok", "forbidden", "ok"]),
    ] {
        root.put_policy(on_key("k"), "p", &permit(&ann.principal, on_exported)).unwrap();
        root.put_policy(on_key("w"), "p", &permit(&ann.principal, on_wrapping)).unwrap();
        assert_eq!(exports(&ann), expected, "{on_exported}, {on_wrapping}");
        assert_eq!(exports(&root), ["forbidden"; 3]);
    }
}

#[test]
fn a_policy_only_key_ignores_roles_and_wider_permits_but_not_wider_forbids() {
    let node = TestNode::start();
    let (root, caller) = setup(&node);
    let set_policy_only = |caller: &Caller<'_>, value| {
        let lifecycle =
            LifecyclePatch { policy_only: Edit::Set(value), ..LifecyclePatch::default() };
        caller.send(&requests::UpdateKey {
            name: key_name("k"),
            patch: KeyPatch::default(),
            life: lifecycle,
            accept_exposure: None,
        })
    };
    permit_only_when(&root, &caller, "encrypt", "true");
    caller.encrypt("k").unwrap();
    assert!(set_policy_only(&root, true).unwrap().value.key.lifecycle.rules.is_policy_only);
    caller.encrypt("k").assert_code("forbidden");
    root.encrypt("k").assert_code("forbidden");
    root.rotate("k").assert_code("forbidden");
    set_policy_only(&root, false).assert_code("forbidden");
    root.show_key("k").unwrap();
    root.dry_run().send(&requests::DisableKey { name: key_name("k") }).assert_code("dry_run");

    let both = permit(&caller.principal, "encrypt") + &permit(&caller.principal, "update_key");
    root.put_policy(on_key("k"), "p", &both).unwrap();
    caller.encrypt("k").unwrap();
    root.put_policy(RequestTarget::Cluster, "stop", &forbid(&caller.principal, "use_keys"))
        .unwrap();
    caller.encrypt("k").assert_code("forbidden");
    set_policy_only(&caller, false).unwrap();
    root.encrypt("k").unwrap();
}

#[test]
fn an_invalid_policy_is_rejected_with_the_offset_of_the_mistake() {
    let node = TestNode::start();
    let root = node.root();
    let head = r#"forbid(principal, action == Action::"encrypt", resource)"#;
    for (text, mistake) in [
        (format!("{head} when {{ context.colour == 1 }};"), "context.colour"),
        (
            format!("// Größe\n{head} when {{ resource.algorithm == 3 }};"),
            "resource.algorithm == 3",
        ),
        (format!("{head}; {};", head.replace("encrypt", "encrpt")), r#"Action::"encrpt""#),
        (format!(r#"{head} when {{ resource.getTag("a") == "b" }};"#), r#"resource.getTag("a")"#),
        (format!("{head} whenever {{ true }};"), "whenever"),
        (
            format!("{};", head.replace("principal", "principal == ?principal")),
            "forbid(principal == ?principal",
        ),
    ] {
        let result = root.put_policy(RequestTarget::Namespace, "bad", &text);
        let Err(Error::InvalidPolicy(errors)) = result else { panic!("{text}: {result:?}") };
        let start = text.find(mistake).unwrap();
        let range = start..=start + mistake.len();
        assert!(errors.iter().any(|(at, _)| range.contains(&(*at as usize))), "{text}: {errors:?}");
        assert!(errors.iter().all(|(_, message)| !message.is_empty()), "{text}: {errors:?}");
    }
    root.send(&requests::ShowPolicy { place: RequestTarget::Namespace, id: name("bad") })
        .assert_code("not_found");
    root.put_policy(on_key("absent"), "p", &format!("{head};")).assert_code("not_found");
}

#[test]
fn a_policy_that_fails_to_evaluate_denies() {
    let node = TestNode::start();
    let (root, caller) = setup(&node);
    let user = root.create_token(&[User]).unwrap();
    // Cedar itself skips a policy whose evaluation fails, which would make the forbid ineffective.
    let overflow = "context.version + 9223372036854775807 > 0";
    permit_only_when(&root, &caller, "encrypt", overflow);
    caller.encrypt("k").assert_code("forbidden");
    user.encrypt("k").unwrap();
    let text = permit_when(&user.principal, "encrypt", overflow).replace("permit", "forbid");
    root.put_policy(RequestTarget::Namespace, "overflows", &text).unwrap();
    user.encrypt("k").assert_code("forbidden");
    assert_eq!(root.audit_entries().pop().unwrap().policies, ["overflows"]);
}

#[test]
fn policy_writes_honour_revisions_idempotency_keys_and_dry_runs() {
    let node = TestNode::start();
    let (root, caller) = setup(&node);
    let [old, new] = ["sign", "verify"].map(|action| forbid(&caller.principal, action));
    for target in [RequestTarget::Cluster, RequestTarget::Namespace, on_key("k")] {
        let put = |caller: Caller<'_>, text| caller.put_policy(target.clone(), "p", text);
        let once = |text| put(root.with_idempotency_key(&format!("{target:?}"), text), text);
        let first = once(&old).unwrap();
        assert_eq!(once(&old).as_ref(), Ok(&first));
        once(&new).assert_code("idempotency_key_reused");

        let second = put(root.if_match(first.revision), &new).unwrap();
        put(root.if_match(first.revision), &old).assert_code("revision_mismatch");
        root.if_match(first.revision)
            .delete_policy(target.clone(), "p")
            .assert_code("revision_mismatch");
        put(root.dry_run(), &old).assert_code("dry_run");
        let response = root.send(&requests::ShowPolicy { place: target.clone(), id: name("p") });
        assert_eq!(response.unwrap().value, second);

        // Delete the policy and recreate it with the same id. A conditional update that names a
        // revision of the deleted policy must then fail.
        root.if_match(second.revision).delete_policy(target.clone(), "p").unwrap();
        put(root.clone(), &old).unwrap();
        put(root.if_match(first.revision), &new).assert_code("revision_mismatch");
    }
}

#[test]
fn names_that_match_nothing_cause_a_warning_at_put_and_at_show() {
    let node = TestNode::start();
    let ((root, caller), _issuer) = (setup(&node), TestIssuer::register(&node));
    let head = |principal: &str| {
        format!("forbid(principal {principal}, action in Action::\"any_sign\", resource);")
    };
    let when = |condition: &str| head("is User").replace(';', &format!(" when {{ {condition} }};"));
    let unknown = "0".repeat(32);
    for (text, expected) in [
        (head(r#"in Group::"contractors""#), Some("<issuer>/contractors")),
        (head(r#"== User::"ann""#), Some("<issuer>/ann")),
        (head(r#"== User::"crop/ann""#), Some("no issuer has the name")),
        (head(r#"== Service::"corp/ann""#), Some("is a User, not a Service")),
        (head(r#"is Token in Group::"corp/ops""#), Some("not a Token")),
        (head(r#"== User::"corp/*""#), Some("without wildcards")),
        (head(r#"in Group::"corp/ops""#), None),
        (head(&format!(r#"== Token::"{unknown}""#)), Some("no token")),
        (head(&format!(r#"== Service::"machine/{unknown}""#)), Some("no machine")),
        (when(&format!(r#"resource == Key::"{unknown}""#)), Some("no key")),
        (when(r#"resource.name == "K""#), Some("no key")),
        (when(r#"principal.issuer == "https://corp.test""#), Some("no issuer")),
        (when(r#"principal.subject == "corp/ann""#), Some(r#"write "ann""#)),
        (when(r#"principal in [Group::"group:corp/ops"]"#), Some("leave out the kind")),
        (permit_when("user:corp/ann", "sign", r#"!(principal in Group::"corp/ops")"#), None),
        (when(r#"!(principal in Group::"corp/ops")"#), None),
        (when(r#"resource.name == "k" && principal.issuer == "corp" && context.mfa"#), None),
        (forbid(&caller.principal, "any_sign"), None),
        (permit("group:corp/ops", "sign"), None),
    ] {
        let warnings = root.put_policy(RequestTarget::Namespace, "p", &text).unwrap().warnings;
        assert_eq!(warnings.len(), expected.iter().len(), "{text}: {warnings:?}");
        assert!(expected.is_none_or(|it| warnings[0].message.contains(it)), "{text}: {warnings:?}");
        let response =
            root.send(&requests::ShowPolicy { place: RequestTarget::Namespace, id: name("p") });
        assert_eq!(response.unwrap().value.warnings, warnings);
    }
    for (namespace, count) in [("default", 0), ("shop", 1)] {
        let text = when(&format!(r#"resource in Namespace::"{namespace}""#));
        assert_eq!(
            root.put_policy(RequestTarget::Cluster, "p", &text).unwrap().warnings.len(),
            count
        );
    }
}

#[test]
fn warnings_follow_the_settings_of_the_issuer() {
    let node = TestNode::start();
    let issuer = TestIssuer::register(&node);
    let root = node.root();
    let text = forbid("group:corp/ops", "any_sign").replace(';', "unless { context.mfa };");
    for (settings, expected) in [
        (json!({"options": {"require_groups": true}}), None),
        (json!({"options": {"require_groups": true}, "mfa": {}}), Some("--mfa-amr")),
        (json!({"options": {"groups_filter": ["kms-*"]}}), Some("drops the group")),
        (json!({"groups": {}}), Some("reads no groups claim")),
        (json!({"groups": {"patterns": {"ops-*": "ops"}}}), None),
    ] {
        issuer.put(&settings).unwrap();
        let warnings = root.put_policy(RequestTarget::Namespace, "p", &text).unwrap().warnings;
        assert_eq!(warnings.len(), expected.iter().len(), "{settings}: {warnings:?}");
        assert!(expected.is_none_or(|it| warnings[0].message.contains(it)), "{warnings:?}");
    }
}
