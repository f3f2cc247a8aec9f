//! The options of issuers, their warnings, and the reasons that `issuer check` gives.

use access_service::messages;
use gateway::requests;
use model::{CredentialRules, IssuerBody, IssuerConfig, PutIssuer, Records, view};
use model_types::Span;
use serde_json::{Value, json};
use service_fixture::{Outcome, TestNode, name};

use crate::issuer::TestIssuer;
use crate::support::parse;

/// Runs `issuer check` on the JWT, and asserts that a real request with the JWT gets the same
/// result.
#[track_caller]
fn check(node: &TestNode, jwt: &str) -> messages::CredentialCheck {
    let request =
        requests::CheckIssuer { name: name("corp"), credential: parse(json!({"jwt": jwt})) };
    let result = node.root().send(&request).unwrap().value;
    assert_eq!(
        node.root().with_bearer(jwt, "").send(&requests::ShowSelf {}).is_ok(),
        result.accepted
    );
    result
}

#[track_caller]
fn assert_rejected(node: &TestNode, jwt: &str, expected: &str) {
    let reason = check(node, jwt).reason.expect(expected);
    assert!(reason.contains(expected), "{reason}");
}

#[test]
fn a_check_names_the_cause_of_a_rejection() {
    let node = TestNode::start();
    let issuer = TestIssuer::register(&node);
    let now = node.now().0 / 1_000;
    for (claims, expected) in [
        (
            json!({"iss": "https://corp.test/"}),
            r#""https://corp.test/", expected "https://corp.test""#,
        ),
        (json!({"aud": "api"}), r#"`aud` is "api", expected one of ["strongroom"]"#),
        (json!({"iat": now - 4_000}), "issued 4000 s ago, --max-age is 1h"),
        (json!({"exp": now - 90}), "expired (90 s ago)"),
        (json!({"iat": null}), "claim `iat` is missing"),
        (json!({"groups": [7]}), "`groups` is [7]"),
        (json!({"pad": "x".repeat(13_000)}), "may have 16384"),
    ] {
        assert_rejected(&node, &issuer.jwt("ann", claims), expected);
    }

    let ann = issuer.jwt("ann", json!({}));
    let bob = issuer.jwt("bob", json!({}));
    assert_eq!(check(&node, &ann).principal.unwrap(), "user:corp/ann");
    node.advance(Span(2_000));
    node.root()
        .send(&requests::RevokePrincipal { asked: parse(json!({"principal": "user:corp/ann"})) })
        .unwrap();
    assert_rejected(&node, &ann, "principal revoke");
    let params = parse(
        json!({"sha256": hex::encode(crypto::sha256(bob.as_bytes())), "until": "2099-01-01T00:00:00Z"}),
    );
    node.root().send(&requests::RefuseCredential { asked: params }).unwrap();
    assert_rejected(&node, &bob, "credential refuse");
}

#[test]
fn a_long_lived_jwt_ends_at_the_maximum_age() {
    let node = TestNode::start();
    let jwt = TestIssuer::register(&node).jwt("ann", json!({"exp": node.now().0 / 1_000 + 86_400}));
    assert!(check(&node, &jwt).accepted);
    node.advance(Span(3_631_000));
    assert_rejected(&node, &jwt, "max_age");
}

#[test]
fn groups_can_be_required_and_filtered() {
    let node = TestNode::start();
    let issuer = TestIssuer::register(&node);
    let groups: Vec<_> =
        (0..200).map(|number| format!("{number:036}")).chain(["kms-a".into()]).collect();
    let none = issuer.jwt("ann", json!({}));
    let many = issuer.jwt("ann", json!({"groups": groups}));
    assert!(check(&node, &none).warnings[0].contains("no claim `groups`"));
    assert_eq!(check(&node, &many).groups.len(), 201);
    let too_many: Vec<_> = (0..1_025).map(|number| number.to_string()).collect();
    assert_rejected(&node, &issuer.jwt("ann", json!({"groups": too_many})), "1025 groups");

    issuer.put(&json!({"options": {"require_groups": true, "groups_filter": ["kms-*"]}})).unwrap();
    assert_rejected(&node, &none, "lacks the groups claim");
    assert_eq!(check(&node, &many).groups, ["group:corp/kms-a"]);
    assert!(check(&node, &issuer.jwt("ann", json!({"groups": []}))).accepted);
    issuer
        .put(&json!({"groups": null, "options": {"require_groups": true}}))
        .assert_error("invalid_argument", "would do nothing");
}

#[test]
fn a_new_issuer_requires_verified_addresses_unless_it_opts_out() {
    let node = TestNode::start();
    let issuer = TestIssuer::register(&node);
    let put = |options: Value| {
        issuer.put(&json!({"subject": {"claim": "email"}, "options": options})).unwrap()
    };
    let unflagged = issuer.jwt("1", json!({"email": "a@corp.test"}));
    put(json!({}));
    assert_rejected(&node, &unflagged, "email_verified");
    assert!(
        check(&node, &issuer.jwt("1", json!({"email": "a@corp.test", "email_verified": true})))
            .accepted
    );
    for options in [json!({"require_verified_email": false}), json!({})] {
        assert!(put(options).warnings.is_empty());
        assert!(check(&node, &unflagged).accepted);
    }
}

#[test]
fn keys_for_other_purposes_are_skipped_with_a_warning() {
    let node = TestNode::start();
    let issuer = TestIssuer::register(&node);
    let mut encryption = issuer.jwk();
    let mut spiffe = issuer.jwk();
    let mut private = issuer.jwk();
    (encryption["use"], spiffe["use"], private["d"]) =
        ("enc".into(), "jwt-svid".into(), "AA".into());
    let put = issuer.put(&json!({"keys": [encryption, spiffe]})).unwrap();
    assert!(put.warnings[0].starts_with("skipped `keys[0]`"), "{put:?}");
    assert!(check(&node, &issuer.jwt("ann", json!({}))).accepted);
    issuer.put(&json!({"keys": [encryption]})).assert_error("invalid_argument", "does not verify");
    issuer
        .put(&json!({"keys": [spiffe, private]}))
        .assert_error("invalid_argument", "private member");
}

#[test]
fn settings_that_cannot_match_cause_a_warning() {
    let node = TestNode::start();
    let issuer = TestIssuer::register(&node);
    for (changes, count) in [
        (json!({"groups": {"claim": "$.realm_access.roles"}}), 1),
        (json!({"groups": {"claim": "realm_access/roles"}}), 1),
        (json!({"groups": {"claim": "https://example.com/roles"}}), 0),
        (json!({"mfa": {"amr": ["otp,mfa"]}}), 1),
        (
            json!({"kind": "kubernetes", "groups": {"patterns": {"shop:*": "a", "*:shop:*": "b"}}}),
            1,
        ),
    ] {
        assert_eq!(issuer.put(&changes).unwrap().warnings.len(), count, "{changes}");
    }
}

#[test]
fn an_issuer_of_format_4_keeps_working_and_gets_a_warning() {
    let node = TestNode::start();
    let issuer = TestIssuer::register(&node);
    let by_email = json!({"subject": {"claim": "email"}});
    issuer.put(&by_email).unwrap();
    // Store the issuer again as format 4 did, which had no options.
    let stored = |view: &dyn Records| {
        let issuer = view::issuer(view, &name("corp")).unwrap().unwrap();
        (issuer.configured, view::issuer_body(view, &issuer).unwrap())
    };
    let (_, IssuerBody { config, keys }) = node.pipeline().local.read(|view| stored(view));
    let CredentialRules::JwtsWithOptions(jwts, _) = config.vouches else { panic!("no options") };
    let config = IssuerConfig { vouches: CredentialRules::Jwts(jwts), ..config };
    let old =
        PutIssuer { name: name("corp"), config, keys: Some(keys), fetch: None, expected: None };
    let deadline = tokio::time::Instant::now() + std::time::Duration::from_mins(1);
    node.block_on(node.pipeline().system.commit(pipeline::UncheckedChange(old), deadline)).unwrap();
    let before = node.pipeline().local.read(|view| stored(view));

    assert!(issuer.put(&by_email).unwrap().warnings[0].contains("has not verified"));
    assert_eq!(node.pipeline().local.read(|view| stored(view)), before);
    assert!(check(&node, &issuer.jwt("1", json!({"email": "a@corp.test"}))).accepted);
}
