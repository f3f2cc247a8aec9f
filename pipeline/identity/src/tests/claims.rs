use model_types::Time;
use model_types::issuer::{JwtAlgorithm, JwtRules};
use serde_json::{Value, json};

use super::signer::{NOW, SECONDS, Signer, rules, verify};
use crate::subject::matches;
use crate::{CredentialError, Identity};

fn read(claims: &Value, rules: &JwtRules, now: Time) -> Result<Identity, CredentialError> {
    let signer = Signer::new(JwtAlgorithm::EdDsa);
    verify(signer.jwt(&json!({}), claims), rules, &[signer.key()], now).map(|(it, _)| it)
}

fn names(count: usize, bytes: usize) -> Vec<String> {
    (0..count).map(|number| format!("{number:0bytes$}")).collect()
}

#[test]
fn each_claim_is_validated() {
    use CredentialError::{
        Audience, Claim, Expired, Groups, GroupsOverage, Issuer, NotYetValid, Subject,
        TooManyGroups, TooOld,
    };
    for (claims, expected_error) in [
        (json!({"iss": "https://id.example/"}), Some(Issuer)),
        (json!({"iss": null}), Some(Claim("iss"))),
        (json!({"aud": ["other", "strongroom"]}), None),
        (json!({"aud": "KMS"}), Some(Audience)),
        (json!({"aud": []}), Some(Audience)),
        (json!({"aud": null}), Some(Audience)),
        (json!({"exp": null}), Some(Claim("exp"))),
        (json!({"iat": null}), Some(Claim("iat"))),
        (json!({"iat": -1}), Some(Claim("iat"))),
        (json!({"exp": 1e300}), Some(Claim("exp"))),
        (json!({"nbf": SECONDS.to_string()}), Some(Claim("nbf"))),
        (json!({"iat": SECONDS - 99, "exp": SECONDS - 29}), None),
        (json!({"iat": SECONDS - 99, "exp": SECONDS - 30}), Some(Expired)),
        (json!({"iat": SECONDS + 30, "nbf": SECONDS + 30}), None),
        (json!({"iat": SECONDS + 31, "nbf": 0}), Some(NotYetValid)),
        (json!({"nbf": SECONDS + 31}), Some(NotYetValid)),
        (json!({"exp": SECONDS + 3_630}), None),
        (json!({"iat": SECONDS - 3_630, "exp": SECONDS + 86_400}), None),
        (json!({"iat": SECONDS - 3_631, "exp": SECONDS + 86_400}), Some(TooOld)),
        (json!({"iat": SECONDS - 3_631, "exp": SECONDS - 10}), Some(TooOld)),
        (json!({"sub": "a".repeat(255)}), None),
        (json!({"sub": "a".repeat(256)}), Some(Subject)),
        (json!({"sub": ""}), Some(Subject)),
        (json!({"sub": null}), Some(Subject)),
        (json!({"sub": 7}), Some(Subject)),
        (json!({"sub": "a\nb"}), Some(Subject)),
        (json!({"sub": "a\u{202e}b"}), Some(Subject)),
        (json!({"groups": names(1_024, 4)}), None),
        (json!({"groups": names(200, 36)}), None),
        (json!({"groups": names(1_025, 4)}), Some(TooManyGroups { count: 1_025, bytes: 4_100 })),
        (
            json!({"groups": names(1_024, 4), "sub": "bob"}),
            Some(TooManyGroups { count: 1_025, bytes: 4_104 }),
        ),
        (json!({"groups": names(1, 256)}), Some(Groups)),
        (json!({"groups": ["a", ""]}), Some(Groups)),
        (json!({"groups": ["a", 7]}), Some(Groups)),
        (json!({"groups": {"a": true}}), Some(Groups)),
        (json!({"_claim_names": {"groups": "src1"}}), Some(GroupsOverage)),
        (json!({"hasgroups": true}), Some(GroupsOverage)),
        (json!({"_claim_names": {"address": "src1"}}), None),
    ] {
        assert_eq!(read(&claims, &rules(), NOW).err(), expected_error, "{claims}");
    }
}

#[test]
fn validity_period_matches_acceptance() {
    for (claims, from, until) in [
        (json!({}), NOW.0 - 30_000, NOW.0 + 630_000),
        (json!({"nbf": SECONDS + 9, "exp": 1_800_000_060.25}), NOW.0 - 21_000, NOW.0 + 90_250),
        (json!({"exp": SECONDS + 3_630}), NOW.0 - 30_000, NOW.0 + 3_630_001),
        (json!({"exp": SECONDS + 86_400}), NOW.0 - 30_000, NOW.0 + 3_630_001),
    ] {
        let identity = read(&claims, &rules(), NOW).unwrap();
        assert_eq!((identity.valid_from, identity.valid_until), (Time(from), Time(until)));
        assert_eq!((identity.issued_at, identity.session_until), (NOW, Time(NOW.0 + 3_600_000)));
        let accepted = [from - 1, from, until - 1, until]
            .map(|now| read(&claims, &rules(), Time(now)).is_ok());
        assert_eq!(accepted, [false, true, true, false], "{claims}");
    }
}

#[test]
fn groups_come_from_the_claim_and_from_patterns() {
    for (name, claims, groups) in [
        (Some("groups"), json!({}), &[][..]),
        (Some("groups"), json!({"groups": "a b"}), &["a b"]),
        (Some("groups"), json!({"groups": ["z", "a", "z"], "sub": "bob"}), &["a", "builders", "z"]),
        (Some("/realm/roles"), json!({"realm": {"roles": ["a"]}}), &["a"]),
        (Some("https://x.example/g"), json!({"https://x.example/g": ["a"]}), &["a"]),
        (Some("realm_access.roles"), json!({"realm_access": {"roles": ["a"]}}), &["a"]),
        (Some("apps.my.app.roles"), json!({"apps": {"my.app": {"roles": ["a"]}}}), &["a"]),
        (Some("x.y"), json!({"x.y": ["a"], "x": {"y": ["b"]}}), &["a"]),
        (None, json!({"groups": ["a"]}), &[]),
    ] {
        let rules = JwtRules { groups_claim: name.map(str::to_owned), ..rules() };
        assert_eq!(read(&claims, &rules, NOW).unwrap().groups, groups, "{claims}");
    }
}

#[test]
fn unverified_email_is_rejected_as_subject() {
    for (name, verified, expected) in [
        ("email", json!(true), Ok("a@x.example")),
        ("email", json!("true"), Ok("a@x.example")),
        ("email", json!(null), Ok("a@x.example")),
        ("email", json!(false), Err(CredentialError::UnverifiedEmail)),
        ("/email", json!("false"), Err(CredentialError::UnverifiedEmail)),
        ("sub", json!(false), Ok("alice")),
    ] {
        let rules = JwtRules { subject_claim: name.into(), ..rules() };
        let claims = json!({"email": "a@x.example", "email_verified": verified});
        let subject = read(&claims, &rules, NOW).map(|it| it.subject);
        assert_eq!(subject, expected.map(str::to_owned), "{name} {verified}");
    }
}

#[test]
fn only_listed_values_mean_a_second_factor() {
    for (claims, mfa) in [
        (json!({}), false),
        (json!({"amr": ["pwd", "otp"]}), true),
        (json!({"acr": "gold"}), true),
        (json!({"amr": ["gold"], "acr": "otp"}), false),
    ] {
        assert_eq!(read(&claims, &rules(), NOW).unwrap().mfa, mfa, "{claims}");
    }
}

#[test]
fn wildcard_matches_any_text() {
    for (pattern, text, expected) in [
        ("a", "a", true),
        ("a", "ab", false),
        ("*", "a/b", true),
        ("a*", "a", true),
        ("a*", "ba", false),
        ("*a", "ab", false),
        ("ab*ba", "aba", false),
        ("a*b**c*d", "axbxcxd", true),
        ("a*b*c*d", "axcxbxd", false),
        ("*b*b", "b", false),
        ("a.?", "abc", false),
        (&format!("{}b*", "*a".repeat(100)), &"a".repeat(255), false),
    ] {
        assert_eq!(matches(pattern, text), expected, "{pattern} {text}");
    }
}
