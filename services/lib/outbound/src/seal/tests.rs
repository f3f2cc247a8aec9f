//! Tests that need no service. `chaos-tests/seals` has the others.

use super::*;

#[test]
fn the_stored_format_does_not_change() {
    let stored = r#"{"kind":"vault","key":"transit/kms:v2","ciphertext":"vault:v2:AAAA"}"#;
    let sealed = SealedSecret::new(vault::KIND, "transit/kms:v2", "vault:v2:AAAA");
    assert_eq!(serde_json::to_string(&sealed).unwrap(), stored);
    assert_eq!(serde_json::from_str::<SealedSecret>(stored).unwrap(), sealed);
}

#[test]
fn a_key_cannot_name_another_route() {
    for (kind, key) in [
        ("vault", "team/transit/kms"),
        ("gcp", "projects/example.com:p/locations/l/keyRings/r/cryptoKeys/k"),
        ("gcp", "projects/p/locations/l/keyRings/r/cryptoKeys/k/cryptoKeyVersions/1"),
        ("azure", "https://v.vault.azure.net/keys/k"),
        ("azure", "https://v.vault.azure.net/keys/k/0a1b"),
    ] {
        SealConfig::check_key(kind, key).unwrap();
        for suffix in ["/..", "/../x", "//x", "?x", "#x", "%2f", " ", "\n", "é"] {
            let changed = format!("{key}{suffix}");
            assert!(SealConfig::check_key(kind, &changed).is_err(), "{changed}");
        }
    }
}

#[test]
fn an_azure_token_is_for_the_cloud_of_the_vault() {
    for (host, expected) in [
        ("v.vault.azure.net", ("vault.azure.net", "login.microsoftonline.com")),
        ("v.managedhsm.azure.net:443", ("managedhsm.azure.net", "login.microsoftonline.com")),
        ("v.vault.azure.cn", ("vault.azure.cn", "login.chinacloudapi.cn")),
        ("gateway.example", ("vault.azure.net", "login.microsoftonline.com")),
    ] {
        assert_eq!(azure::domain_of(&Endpoint::https(host)), expected);
    }
}

#[test]
fn the_location_depends_on_the_server_but_not_on_the_credentials() {
    let location = |host: &str, namespace: Option<&str>, token_file: &str| {
        let login = VaultLogin {
            token_file: token_file.into(),
            role: None,
            auth_mount: "kubernetes".into(),
            namespace: namespace.map(str::to_owned),
        };
        let config = SealConfig {
            service: SealService::Vault(login),
            key: "transit/kms".into(),
            endpoint: Some(Endpoint::https(host)),
            auth_endpoint: None,
            ca_file: None,
            proxy: None,
        };
        config.location()
    };
    let old = location("old.example", None, "token");
    assert_eq!(old, location("old.example", None, "other-token"));
    assert_ne!(old, location("new.example", None, "token"));
    assert_ne!(old, location("old.example", Some("team"), "token"));
}
