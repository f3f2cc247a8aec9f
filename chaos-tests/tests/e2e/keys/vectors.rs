//! Runs the Wycheproof test vectors that include a private key through the API, by importing the
//! key and using it.
//!
//! Vectors marked "acceptable" are covered by the `crypto` crate's tests instead.

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use client::Client;
use futures_util::StreamExt;
use serde_json::{Value, json};
use wire::{Bytes64, Code};
use wycheproof::{HashFunction, TestResult, ecdh, keywrap, mac, mlkem, rsa_oaep, xdh};

use crate::e2e::support::keys::{create, import, post};
use crate::e2e::support::{figure, size};

struct Vector {
    name: String,
    result: TestResult,
    /// The algorithm and purpose with which the test vector's key is imported.
    kind: (String, &'static str),
    material: Vec<u8>,
    call: (&'static str, Value),
    /// The response field to check, and its expected value.
    expected: (&'static str, Value),
}

fn base64(bytes: &[u8]) -> Value {
    json!(Bytes64(bytes.to_vec()))
}

/// Adds the HMAC vectors, except those with truncated tags or short keys, which the API does not
/// support.
fn macs(all: &mut Vec<Vector>) {
    use mac::TestName::{HmacSha224, HmacSha256, HmacSha384, HmacSha512};
    for (file, bits) in [(HmacSha224, 224), (HmacSha256, 256), (HmacSha384, 384), (HmacSha512, 512)]
    {
        let groups = mac::TestSet::load(file).unwrap().test_groups;
        let tests = groups.iter().flat_map(|group| &group.tests);
        all.extend(tests.filter(|it| it.tag.len() * 8 == bits && it.key.len() >= 16).map(|test| {
            Vector {
                name: format!("{file:?}.{}", test.tc_id),
                result: test.result,
                kind: (format!("hmac-sha{bits}"), "mac"),
                material: test.key.to_vec(),
                call: (
                    "verify-mac",
                    json!({"message": base64(&test.msg), "mac": base64(&test.tag)}),
                ),
                expected: ("valid", json!(true)),
            }
        }));
    }
}

fn wrapped_keys(all: &mut Vec<Vector>) {
    let groups =
        keywrap::TestSet::load(keywrap::TestName::AesKeyWrapWithPadding).unwrap().test_groups;
    let tests = groups.iter().flat_map(|group| &group.tests);
    all.extend(tests.filter(|test| test.key.len() != 24).map(|test| Vector {
        name: format!("Kwp.{}", test.tc_id),
        result: test.result,
        kind: (format!("aes-{}-kwp", test.key.len() * 8), "wrap"),
        material: test.key.to_vec(),
        call: ("unwrap", json!({"wrapped": base64(&test.ct)})),
        expected: ("key_material", base64(&test.pt)),
    }));
}

fn oaep(all: &mut Vec<Vector>) {
    let hashes = [
        (HashFunction::Sha1, 1),
        (HashFunction::Sha2_256, 256),
        (HashFunction::Sha2_384, 384),
        (HashFunction::Sha2_512, 512),
    ];
    for file in rsa_oaep::TestName::all() {
        for group in rsa_oaep::TestSet::load(file).unwrap().test_groups {
            let fits = |it: &&(_, _)| (it.0, it.0) == (group.hash, group.mgf_hash);
            let is_ours = [2_048, 3_072, 4_096].contains(&group.key_size);
            let Some((_, hash)) = hashes.iter().find(fits).filter(|_| is_ours) else { continue };
            let scheme = format!("rsa-oaep-sha{hash}");
            all.extend(group.tests.iter().filter(|test| test.label.is_empty()).map(|test| {
                Vector {
                    name: format!("{file:?}.{}", test.tc_id),
                    result: test.result,
                    kind: (format!("rsa-{}", group.key_size), "encrypt_decrypt"),
                    material: group.pkcs8.to_vec(),
                    call: ("decrypt", json!({"ciphertext": base64(&test.ct), "scheme": scheme})),
                    expected: ("plaintext", base64(&test.pt)),
                }
            }));
        }
    }
}

fn agreements(all: &mut Vec<Vector>) {
    use ecdh::TestName::{EcdhSecp256r1, EcdhSecp384r1, EcdhSecp521r1};
    let mut add = |name, result, algorithm: String, material, public: &[u8], secret: &[u8]| {
        let call = ("agree", json!({"public_key": base64(public)}));
        let kind = (algorithm, "key_agreement");
        let expected = ("shared_secret", base64(secret));
        all.push(Vector { name, result, kind, material, call, expected });
    };
    // Each curve's PKCS#8 prefix in hex, to which the private scalar is appended.
    let curves = [
        (
            EcdhSecp256r1,
            256,
            "3041020100301306072a8648ce3d020106082a8648ce3d030107042730250201010420",
        ),
        (EcdhSecp384r1, 384, "304e020100301006072a8648ce3d020106052b81040022043730350201010430"),
        (EcdhSecp521r1, 521, "3060020100301006072a8648ce3d020106052b81040023044930470201010442"),
    ];
    for (file, bits, head) in curves {
        for it in ecdh::TestSet::load(file).unwrap().test_groups.iter().flat_map(|it| &it.tests) {
            let padded = [&[0; 66][..], &it.private_key].concat();
            let scalar = &padded[padded.len() - usize::div_ceil(bits, 8)..];
            let pkcs8 = [&hex::decode(head).unwrap(), scalar].concat();
            let name = format!("{file:?}.{}", it.tc_id);
            add(name, it.result, format!("ecdh-p{bits}"), pkcs8, &it.public_key, &it.shared_secret);
        }
    }
    let groups = xdh::TestSet::load(xdh::TestName::X25519).unwrap().test_groups;
    for it in groups.iter().flat_map(|group| &group.tests) {
        let name = format!("X25519.{}", it.tc_id);
        let private = it.private_key.to_vec();
        add(name, it.result, "x25519".into(), private, &it.public_key, &it.shared_secret);
    }
}

fn encapsulations(all: &mut Vec<Vector>) {
    use mlkem::TestName::{MlKem512, MlKem768, MlKem1024};
    let to_bytes = |bytes: Option<&wycheproof::ByteString>| bytes.map_or_default(|it| it.to_vec());
    for (file, size) in [(MlKem512, 512), (MlKem768, 768), (MlKem1024, 1_024)] {
        let groups = mlkem::TestSet::load(file).unwrap().test_groups;
        all.extend(groups.iter().flat_map(|group| &group.tests).map(|test| Vector {
            name: format!("{file:?}.{}", test.tc_id),
            result: test.result,
            kind: (format!("ml-kem-{size}"), "encapsulate"),
            material: to_bytes(test.seed.as_ref()),
            call: ("decapsulate", json!({"ciphertext": base64(&to_bytes(test.ct.as_ref()))})),
            expected: ("shared_secret", base64(&to_bytes(test.shared_secret.as_ref()))),
        }));
    }
}

/// Runs one test vector, asserts the expected result, and returns whether the server accepted it.
async fn check_vector(client: &Client, vector: &Vector) -> bool {
    let Vector { name, kind: (algorithm, purpose), call: (route, body), .. } = vector;
    let new =
        json!({"name": name, "algorithm": algorithm, "purpose": purpose, "origin": "external"});
    create(client, new).await;
    let response = match import(client, name, &vector.material, json!({})).await {
        Ok(_) => post(client, &format!("{name}/{route}"), body.clone()).await,
        Err(code) => Err(code),
    };
    let (field, expected) = &vector.expected;
    let response = response.map(|response| response[field].clone());
    if vector.result == TestResult::Valid {
        assert_eq!(response.as_ref(), Ok(expected), "{name}");
        return true;
    }
    let rejections =
        [Ok(json!(false)), Err(Code::CryptographicFailure), Err(Code::InvalidArgument)];
    assert!(rejections.contains(&response), "{name}: {response:?}");
    false
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn imported_keys_give_the_answers_of_wycheproof() {
    let cluster = DevCluster::start(&ClusterOptions::default()).await;
    let families = [
        ("HMAC", macs as fn(&mut Vec<Vector>)),
        ("AES-KWP", wrapped_keys),
        ("RSA-OAEP", oaep),
        ("ECDH and X25519", agreements),
        ("ML-KEM", encapsulations),
    ];
    for (family, load) in families {
        // Use a new API token for each algorithm family, so that no token reaches the server's
        // per-caller limit on idempotency keys.
        let new = json!({"name": family, "roles": ["officer", "user"]});
        let token = post(&cluster.client(), "/v1/tokens", new).await.unwrap();
        let bearer = format!("Bearer {}", token["token"].as_str().unwrap());
        let client = cluster.client().with_header("authorization", &bearer).unwrap();
        let mut all = Vec::new();
        load(&mut all);
        all.retain(|vector| vector.result != TestResult::Acceptable);
        let sample = futures_util::stream::iter(all.iter().step_by(size("CHAOS_STRIDE", 13)));
        let results: Vec<_> =
            sample.map(|it| check_vector(&client, it)).buffered(8).collect().await;
        let accepted = results.iter().filter(|accepted| **accepted).count();
        assert!(
            0 < accepted && accepted < results.len(),
            "{family}: {accepted} of {}",
            results.len()
        );
        figure(
            &format!("{family}: accepted, refused"),
            format!("{accepted}, {}", results.len() - accepted),
        );
    }
}
