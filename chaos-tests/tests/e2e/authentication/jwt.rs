//! Tests JWT authentication: which tokens are accepted, and how claims affect authorization.

use aws_lc_rs::hmac;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use chaos_tests::issuer::{AUDIENCE, Provider, Signer, encoded, now};
use serde_json::{Value, json};
use wire::{JwtAlgorithm, PutIssuer};

use crate::e2e::authentication::fixture::{AuthFixture, TestCredential, jwt_login};
use crate::e2e::support::figure;

type Cases = Vec<(String, String)>;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_jwt_is_good_for_what_its_issuer_signed_and_for_nothing_else() {
    let fixture = AuthFixture::start().await;
    invalid_jwts_get_the_same_error_from_every_node(&fixture).await;
    groups_and_a_second_factor_count_for_their_own_issuer_only(&fixture).await;
}

async fn invalid_jwts_get_the_same_error_from_every_node(fixture: &AuthFixture) {
    let url = fixture.url("corp");
    let keys = [Signer::rs256(&url), Signer::es256(&url), Signer::eddsa(&url)];
    let [rsa, ecdsa, _] = &keys;
    let jwks = Some(keys.iter().map(Signer::jwk).collect());
    let issuer = PutIssuer { keys: jwks, ..rsa.issuer() };
    fixture.put_issuer("corp", &issuer).await;
    fixture.bind_user("user:corp/alice").await;
    let partner = Signer::es256(&fixture.url("partner"));
    fixture.put_issuer("partner", &partner.issuer()).await;

    // Control: these valid JWTs are accepted. Each invalid case below differs from them in one
    // flaw.
    for key in &keys {
        assert!(fixture.can_encrypt(&key.jwt("alice")).await, "{}", key.header());
    }
    for within_the_rules in [
        json!({"aud": ["another", AUDIENCE]}),
        json!({"iat": now() + 10, "nbf": now() + 10}),
        json!({"iat": now() - 600, "exp": now() - 1}),
    ] {
        let caller =
            fixture.assert_authenticated(&ecdsa.jwt_with("alice", &within_the_rules)).await;
        assert_eq!(caller.principal, "user:corp/alice");
    }

    let elsewhere = Provider::start().await;
    let attacker = Signer::es256(&url);
    elsewhere.publish(&[&attacker]);
    let cases = [
        wrong_claims(ecdsa, &fixture.url("unknown"), &partner),
        wrong_algorithms(rsa, ecdsa),
        wrong_signatures(ecdsa, &attacker),
        forbidden_headers(ecdsa, &attacker, &elsewhere),
    ]
    .concat();
    for (description, jwt) in &cases {
        fixture.assert_rejected(description, jwt).await;
        fixture.assert_login_rejected(description, TestCredential::Nothing, &jwt_login(jwt)).await;
    }
    let fetched = elsewhere.requests().len() + fixture.unused_provider.requests().len();
    figure("JWTs with one flaw, each refused by three nodes in three calls", cases.len());
    figure("requests to the URLs that they name", fetched);
    assert_eq!(fetched, 0);

    let narrowed = PutIssuer { algorithms: vec![JwtAlgorithm::Es256], ..issuer };
    let narrowed = PutIssuer { keys: Some(vec![ecdsa.jwk()]), ..narrowed };
    let previously_accepted = rsa.jwt("alice");
    fixture.assert_authenticated(&previously_accepted).await;
    fixture.put_issuer("corp", &narrowed).await;
    fixture.assert_rejected("an algorithm that is no longer allowed", &previously_accepted).await;
    assert!(fixture.can_encrypt(&ecdsa.jwt("alice")).await);
}

fn wrong_claims(key: &Signer, unknown: &str, partner: &Signer) -> Cases {
    let now = now();
    let many_groups: Vec<_> = (0..1_025).map(|number| format!("g{number}")).collect();
    let changes = [
        ("an unknown issuer", json!({"iss": unknown})),
        ("the issuer with a slash added", json!({"iss": format!("{}/", key.url)})),
        ("another known issuer", json!({"iss": partner.url})),
        ("no issuer", json!({"iss": null})),
        ("another audience", json!({"aud": "another"})),
        ("an empty list of audiences", json!({"aud": []})),
        ("no audience", json!({"aud": null})),
        ("expired", json!({"iat": now - 600, "exp": now - 60})),
        ("no expiry", json!({"exp": null})),
        ("not yet valid", json!({"nbf": now + 600})),
        ("issued in the future", json!({"iat": now + 600})),
        ("no time of issue", json!({"iat": null})),
        ("older than max_age", json!({"iat": now - 3_700, "exp": now + 7_200})),
        ("no subject", json!({"sub": null})),
        ("an empty subject", json!({"sub": ""})),
        ("a subject of two lines", json!({"sub": "alice\nbob"})),
        ("1,025 groups", json!({"groups": many_groups})),
        ("more than 16 KiB", json!({"padding": "x".repeat(12_400)})),
    ];
    changes
        .map(|(description, changes)| (description.to_owned(), key.jwt_with("alice", &changes)))
        .into()
}

fn wrong_algorithms(rsa: &Signer, ecdsa: &Signer) -> Cases {
    let claims = rsa.claims("alice", &json!({}));
    let unsigned = |algorithm: &str| {
        let header = json!({"alg": algorithm, "typ": "JWT", "kid": rsa.kid});
        format!("{}.{}", encoded(header.to_string()), encoded(claims.to_string()))
    };
    let mut cases = Cases::new();
    for none in ["none", "None"] {
        cases.push((format!("alg {none}"), unsigned(none) + "."));
    }
    for (form, public) in [
        ("DER", rsa.public().to_vec()),
        ("PEM", pem(rsa).into_bytes()),
        ("a JWK", rsa.jwk().to_string().into_bytes()),
    ] {
        let signed = unsigned("HS256");
        let tag = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &public), signed.as_bytes());
        let description = format!("HS256 under the public key as {form}");
        cases.push((description, format!("{signed}.{}", encoded(tag))));
    }
    for (key, algorithm) in [(rsa, "none"), (rsa, "PS256"), (ecdsa, "RS256")] {
        let description = format!("a good signature, but alg {algorithm}");
        cases.push((description, key.sign(&header(key, "alg", json!(algorithm)), &claims)));
    }
    cases
}

fn wrong_signatures(key: &Signer, attacker: &Signer) -> Cases {
    let claims = key.claims("alice", &json!({}));
    let bob_jwt = key.jwt("bob");
    let [head, _, signature] = bob_jwt.split('.').collect::<Vec<_>>()[..] else { unreachable!() };
    let signed = format!("{head}.{}", encoded(claims.to_string()));
    [
        ("the signature of other claims", format!("{signed}.{signature}")),
        ("a signature of zeros", format!("{signed}.{}", encoded([0; 64]))),
        ("no signature", format!("{signed}.")),
        ("another key under a known kid", attacker.sign(&key.header(), &claims)),
        ("an unknown kid", attacker.jwt("alice")),
    ]
    .map(|(description, jwt)| (description.to_owned(), jwt))
    .into()
}

/// Returns JWTs with a `jku`, `x5u`, `jwk` or `crit` header. They must be rejected even when signed
/// with the issuer's key.
fn forbidden_headers(key: &Signer, attacker: &Signer, elsewhere: &Provider) -> Cases {
    let claims = key.claims("alice", &json!({}));
    let mut cases = Cases::new();
    for (whose, signer) in [("an attacker's", attacker), ("the issuer's", key)] {
        for (name, value) in [
            ("jku", json!(elsewhere.jwks_url())),
            ("x5u", json!(elsewhere.jwks_url())),
            ("jwk", signer.jwk()),
            ("crit", json!(["exp"])),
        ] {
            let jwt = signer.sign(&header(signer, name, value), &claims);
            cases.push((format!("the header {name}, and {whose} key"), jwt));
        }
    }
    cases
}

fn header(key: &Signer, name: &str, value: Value) -> Value {
    let mut header = key.header();
    header[name] = value;
    header
}

/// Encodes the public key like `openssl rsa -pubout`. An algorithm confusion attack uses this text
/// as the HMAC secret.
fn pem(rsa: &Signer) -> String {
    let prefix = hex::decode("30820122300d06092a864886f70d01010105000382010f00").unwrap();
    let text = STANDARD.encode([&prefix, rsa.public()].concat());
    let lines: Vec<_> = text.as_bytes().chunks(64).map(String::from_utf8_lossy).collect();
    format!("-----BEGIN PUBLIC KEY-----\n{}\n-----END PUBLIC KEY-----\n", lines.join("\n"))
}

async fn groups_and_a_second_factor_count_for_their_own_issuer_only(fixture: &AuthFixture) {
    let home_signer = Signer::es256(&fixture.url("home"));
    let guest_signer = Signer::eddsa(&fixture.url("guest"));
    fixture.put_issuer("home", &home_signer.issuer()).await;
    fixture.put_issuer("guest", &guest_signer.issuer()).await;
    fixture.bind_user("user:home/alice").await;
    fixture.bind_user("group:home/ops").await;
    let with_a_second_factor = r#"permit (principal in Group::"home/payments",
        action == Action::"encrypt", resource) when { context.mfa };"#;
    fixture.put_policy("payments", with_a_second_factor).await;

    let both = json!({"groups": ["payments", "ops"], "amr": ["pwd", "mfa"]});
    let caller = fixture.assert_authenticated(&home_signer.jwt_with("bob", &both)).await;
    assert_eq!((caller.principal.as_str(), caller.mfa), ("user:home/bob", true));
    assert_eq!(caller.groups, ["group:home/ops", "group:home/payments"]);
    assert_eq!(
        caller.bindings.iter().map(|it| &it.subject).collect::<Vec<_>>(),
        ["group:home/ops"]
    );

    // Send JWTs with the same subject but different claims, to check that a cached authorization
    // decision for one is not reused for another.
    for (key, subject, claims, encrypts) in [
        (&home_signer, "alice", json!({}), true),
        (&guest_signer, "alice", json!({}), false),
        (&home_signer, "bob", json!({"groups": ["ops"]}), true),
        (&home_signer, "bob", json!({}), false),
        (&guest_signer, "bob", both, false),
        (&guest_signer, "bob", json!({"groups": ["home/ops", "group:home/ops"]}), false),
        (&home_signer, "bob", json!({"groups": ["payments"], "amr": ["pwd", "mfa"]}), true),
        (&home_signer, "bob", json!({"groups": ["payments"], "amr": ["pwd"]}), false),
        (&home_signer, "bob", json!({"groups": ["payments"], "mfa": true}), false),
        (&home_signer, "bob", json!({"groups": ["sales"], "amr": ["mfa"]}), false),
    ] {
        let jwt = key.jwt_with(subject, &claims);
        let description = format!("{} {claims}", key.url);
        assert_eq!(fixture.can_encrypt(&jwt).await, encrypts, "{subject} of {description}");
        let session = fixture.login(TestCredential::Nothing, &jwt_login(&jwt)).await;
        assert_eq!(
            fixture.can_encrypt(&session).await,
            encrypts,
            "a session of {subject} of {description}"
        );
    }
}
