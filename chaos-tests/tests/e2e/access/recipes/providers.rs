//! Runs the identity provider setup commands in docs/using/issuers.md, and checks them with mock
//! JWTs that have each provider's usual claims and lifetime.

use chaos_tests::issuer::{Authority, Name, Provider, Signer, now};
use serde_json::{Value, json};

use super::{ShellFixture, assert_contains_all, blocks};

const PAGE: &str = include_str!("../../../../../docs/using/issuers.md");
const GOOGLE_KEYS: &str = "--jwks-url https://www.googleapis.com/oauth2/v3/certs";

/// Returns typical JWT claims for each identity provider, with the principal and group that they
/// must map to.
fn tokens() -> [(Value, &'static str, &'static str); 6] {
    let now = now();
    let groups: Vec<_> =
        (1..200).map(|number| format!("{number:036}")).chain(["GROUP_ID".into()]).collect();
    [
        (
            json!({
                "iss": "https://login.microsoftonline.com/TENANT_ID/v2.0", "aud": "CLIENT_ID", "ver": "2.0",
                "iat": now - 300, "nbf": now - 300, "exp": now + 3_600, "oid": "object-1", "groups": groups,
            }),
            "user:entra/object-1",
            "group:entra/GROUP_ID",
        ),
        (
            json!({
                "iss": "https://TENANT.auth0.com/", "aud": "CLIENT_ID", "sub": "auth0|1", "exp": now + 36_000,
                "https://example.com/roles": ["Key Users"], "amr": ["mfa"],
            }),
            "user:auth0/auth0|1",
            "group:auth0/Key Users",
        ),
        (
            json!({
                "iss": "https://dex.example.com", "aud": "CLIENT_ID", "exp": now + 86_400,
                "email": "a@example.com", "email_verified": true, "groups": ["org:team"],
            }),
            "user:dex/a@example.com",
            "group:dex/org:team",
        ),
        (
            json!({
                "iss": "https://sso.example.com/realms/REALM", "aud": "CLIENT_ID", "typ": "ID", "exp": now + 300,
                "email_verified": false, "realm_access": {"roles": ["offline_access", "external"]},
            }),
            "user:keycloak/1",
            "group:keycloak/external",
        ),
        (
            json!({
                "iss": "https://accounts.google.com", "aud": "CLIENT_ID", "exp": now + 3_600,
                "email": "a@example.com", "email_verified": true, "hd": "example.com",
            }),
            "user:google/a@example.com",
            "group:google/example.com",
        ),
        (
            json!({
                "iss": "https://token.actions.githubusercontent.com", "aud": "strongroom", "nbf": now - 600,
                "exp": now + 300, "sub": "repo:org/app:ref:refs/heads/main", "repository": "org/app",
            }),
            "service:github/repo:org/app:ref:refs/heads/main",
            "group:github/org/app",
        ),
    ]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tokens_of_each_provider_log_in_with_the_documented_settings() {
    let fixture = ShellFixture::new().await;
    let provider = Provider::start().await;
    let signer = Signer::rs256(&provider.url);
    provider.publish(&[&signer]);
    // Make the documented commands fetch JWT verification keys from a local mock, so that no real
    // identity provider is contacted.
    let local = format!("issuer put --jwks-url {}", provider.jwks_url());
    let script = blocks(PAGE, "sh")[0].replace(GOOGLE_KEYS, "").replace("issuer put", &local);
    assert!(!fixture.admin(&script, 0).await.contains("warning"));
    for (claims, principal, group) in tokens() {
        fixture.write("id.jwt", signer.jwt_with("1", &claims));
        fixture.admin(&format!("strongroom binding create '{group}' --role user"), 0).await;
        assert_contains_all(
            &fixture.caller("strongroom login --jwt-file id.jwt; strongroom key list", 0).await,
            &[principal, group],
        );
        fixture.caller("STRONGROOM_TOKEN=$(cat id.jwt) strongroom key list", 0).await;
    }
    let published = fixture.cluster.client().login_issuers().await.unwrap();
    assert!(json!(published).to_string().contains(r#""client_secret":"CLIENT_SECRET""#));

    assert_contains_all(
        &fixture.admin("strongroom issuer check github --jwt id.jwt", 0).await,
        &["groups group:github/org/app"],
    );
    assert_contains_all(
        &fixture.admin("strongroom issuer check dex --jwt - < id.jwt", 2).await,
        &[r#"expected "https://dex.example.com""#],
    );
    let ca = Authority::new("Root");
    fixture.write("root.pem", &ca.root_pem);
    fixture.write("app.pem", ca.certificate(&[Name::Common("app")]).chain_pem);
    for (from, code, expected) in
        [("uri", 2, "--subject-from is `uri`"), ("cn", 0, "service:pki/app")]
    {
        fixture
            .admin(
                &format!("strongroom issuer put pki --roots-file root.pem --subject-from {from}"),
                0,
            )
            .await;
        assert_contains_all(
            &fixture.admin("strongroom issuer check pki --certificate app.pem", code).await,
            &[expected],
        );
    }
}
