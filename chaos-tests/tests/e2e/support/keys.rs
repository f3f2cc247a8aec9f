//! Helpers for key tests. They send raw JSON, as a program without the typed client would.

use client::{Client, Request};
use http::Method;
use serde_json::{Value, json};
use wire::{Algorithm, Bytes64, Code, Purpose};

pub(crate) type ApiResult = Result<Value, Code>;

pub(crate) const HELLO: &str = "aGVsbG8gd29ybGQsIGFnYWlu";

async fn call(client: &Client, request: Request) -> Result<Value, client::Error> {
    // A node asks for a retry if it needs long to generate an RSA key, but a client made with
    // `Client::pinned` never retries.
    for _ in 0..10 {
        match client.call::<Value>(request.clone()).await {
            Err(client::Error::Problem(problem))
                if problem.subcode.as_deref() == Some("key_generation") => {}
            result => return result.map(|response| response.value),
        }
    }
    panic!("the RSA key was not generated in ten attempts")
}

async fn send(client: &Client, request: Request) -> ApiResult {
    call(client, request).await.map_err(|error| error.code().unwrap_or_else(|| panic!("{error}")))
}

/// Resolves `path` relative to `/v1/keys`, unless it starts with `/v1`.
fn key_path(path: &str) -> String {
    if path.starts_with("/v1") { path.into() } else { format!("/v1/keys/{path}") }
}

pub(crate) async fn get(client: &Client, path: &str) -> ApiResult {
    send(client, Request::get(key_path(path))).await
}

pub(crate) async fn post(client: &Client, path: &str, body: Value) -> ApiResult {
    send(client, Request::change(Method::POST, key_path(path)).unwrap().json(&body).unwrap()).await
}

pub(crate) async fn patch(client: &Client, name: &str, body: Value) -> ApiResult {
    send(client, Request::change(Method::PATCH, key_path(name)).unwrap().json(&body).unwrap()).await
}

pub(crate) async fn create(client: &Client, body: Value) -> Value {
    let request = Request::change(Method::POST, "/v1/keys").unwrap().json(&body).unwrap();
    call(client, request).await.unwrap_or_else(|error| panic!("{error}: {body}"))
}

pub(crate) fn bytes(value: &Value) -> Vec<u8> {
    Bytes64::parse(value.as_str().expect("a text")).expect("base64").0
}

/// Returns every algorithm and purpose pair that has an operation. Large RSA keys are slow to
/// generate, so they get only their default purpose.
pub(crate) fn kinds() -> Vec<(Algorithm, Purpose)> {
    let is_slow = |algorithm| matches!(algorithm, Algorithm::Rsa3072 | Algorithm::Rsa4096);
    let with_purposes = |algorithm: &Algorithm| {
        let purposes = algorithm.purposes().iter().take(if is_slow(*algorithm) { 1 } else { 9 });
        purposes.map(|purpose| (*algorithm, *purpose)).collect::<Vec<_>>()
    };
    Algorithm::ALL.iter().filter(|it| **it != Algorithm::Opaque).flat_map(with_purposes).collect()
}

/// The output of a key operation, such as a ciphertext or signature. It comes with a follow-up
/// request that checks it, such as decrypt or verify, and the result that this request must return.
#[derive(Debug)]
pub(crate) struct KeyOutput {
    call: &'static str,
    body: Value,
    expected: (&'static str, Value),
}

/// Runs the operation that matches the key's purpose, such as encrypt or sign, with its primary
/// version.
pub(crate) async fn protect(client: &Client, key: &Value) -> Result<KeyOutput, Code> {
    let name = key["name"].as_str().expect("a name");
    let send_operation = async |call: &str, body: &Value| {
        post(client, &format!("{name}/{call}"), body.clone()).await
    };
    let message = json!({"message": HELLO});
    let (call, body, expected) = match key["purpose"].as_str().expect("a purpose").parse().unwrap()
    {
        Purpose::EncryptDecrypt | Purpose::SignAndEncrypt => {
            let response = send_operation("encrypt", &json!({"plaintext": HELLO})).await?;
            ("decrypt", json!({"ciphertext": response["ciphertext"]}), ("plaintext", json!(HELLO)))
        }
        Purpose::Raw => {
            let response =
                send_operation("raw-encrypt", &json!({"plaintext": HELLO, "mode": "gcm"})).await?;
            let body = json!({"ciphertext": response["ciphertext"], "mode": "gcm", "iv": response["iv"], "version": response["version"]});
            ("raw-decrypt", body, ("plaintext", json!(HELLO)))
        }
        Purpose::Opaque | Purpose::PublicOnly | Purpose::CertificateAuthority => {
            panic!("{name} has no such operation")
        }
        Purpose::SignVerify => {
            let response = send_operation("sign", &message).await?;
            (
                "verify",
                json!({"message": HELLO, "signature": response["signature"]}),
                ("valid", json!(true)),
            )
        }
        Purpose::Mac => {
            let response = send_operation("mac", &message).await?;
            (
                "verify-mac",
                json!({"message": HELLO, "mac": response["mac"]}),
                ("valid", json!(true)),
            )
        }
        Purpose::Wrap => {
            let response = send_operation("wrap", &json!({"key_material": HELLO})).await?;
            ("unwrap", json!({"wrapped": response["wrapped"]}), ("key_material", json!(HELLO)))
        }
        Purpose::Encapsulate => {
            let response = send_operation("encapsulate", &json!({})).await?;
            let body =
                json!({"ciphertext": response["ciphertext"], "version": response["version"]});
            ("decapsulate", body, ("shared_secret", response["shared_secret"].clone()))
        }
        Purpose::KeyAgreement => {
            let peer =
                crypto::key::Key::generate(key["algorithm"].as_str().unwrap().parse().unwrap());
            let public_key = peer.unwrap().public().unwrap().pem();
            let response =
                send_operation("agree", &json!({"public_key": public_key, "version": "primary"}))
                    .await?;
            let body = json!({"public_key": public_key, "version": response["version"]});
            ("agree", body, ("shared_secret", response["shared_secret"].clone()))
        }
        Purpose::Derive => {
            let response = send_operation(
                "derive",
                &json!({"context": HELLO, "bits": 256, "version": "primary"}),
            )
            .await?;
            let body = json!({"context": HELLO, "bits": 256, "version": response["version"]});
            ("derive", body, ("derived", response["derived"].clone()))
        }
    };
    assert!(!expected.1.is_null(), "{name}: the response lacks the expected field");
    Ok(KeyOutput { call, body, expected })
}

impl KeyOutput {
    /// Whether the key operation that produced this output has an inverse, as encrypt has decrypt.
    /// Key agreement and derivation have none, so tests check them by repeating the operation.
    pub(crate) fn has_inverse(&self) -> bool {
        !matches!(self.call, "agree" | "derive")
    }

    pub(crate) async fn verify(
        &self,
        client: &Client,
        name: &str,
        accept_compromised: bool,
    ) -> ApiResult {
        let mut body = self.body.clone();
        if accept_compromised {
            body["accept_compromised"] = json!(true);
        }
        let response = post(client, &format!("{name}/{}", self.call), body).await?;
        assert_eq!(response[self.expected.0], self.expected.1, "{name}/{}", self.call);
        Ok(response)
    }
}

/// Imports key material: fetches import parameters, encrypts the material with HPKE and submits it.
pub(crate) async fn import(
    client: &Client,
    name: &str,
    material: &[u8],
    mut body: Value,
) -> ApiResult {
    let parameters = post(client, &format!("{name}/import-parameters"), json!({})).await?;
    let sealed = crypto::seal::seal(
        &bytes(&parameters["public_key"]),
        &bytes(&parameters["info"]),
        material,
    );
    (body["import_id"], body["sealed"]) =
        (parameters["import_id"].clone(), json!(Bytes64(sealed.unwrap())));
    post(client, &format!("{name}/import"), body).await
}

pub(crate) fn now_ms() -> u64 {
    u64::try_from(std::time::UNIX_EPOCH.elapsed().unwrap().as_millis()).unwrap()
}
