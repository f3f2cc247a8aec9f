//! Tests that invalid requests get the documented error and change nothing.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use client::{Client, Repeat, Request, Response};
use http::{HeaderName, HeaderValue, Method};
use serde_json::{Value, json};
use wire::{ListKeys, PROBLEM_JSON};

/// An invalid request and its acceptable error codes. There are several where the API reference
/// allows a choice.
struct Row {
    description: &'static str,
    request: Request,
    codes: &'static [&'static str],
    /// Text that the error's `detail` must contain, so that the caller knows what to fix.
    expected_detail: &'static str,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bad_input_gets_specific_errors_and_changes_nothing() {
    let cluster = DevCluster::start(&ClusterOptions::three_nodes()).await;
    let client = cluster.client();
    for key in ["mine", "theirs"] {
        post(&client, "/v1/keys", &json!({ "name": key })).await;
    }
    let sealed = |key: &'static str, aad: &'static str| {
        let client = client.clone();
        let body = json!({"plaintext": STANDARD.encode("secret"), "aad": STANDARD.encode(aad)});
        async move {
            let response = post(&client, &format!("/v1/keys/{key}/encrypt"), &body).await;
            STANDARD.decode(response["ciphertext"].as_str().expect("text")).expect("base64")
        }
    };
    let mine = sealed("mine", "aad").await;
    let theirs = sealed("theirs", "aad").await;
    let before = client.all_keys(&ListKeys::default()).await.expect("the list");

    let mut rows = requests();
    rows.extend(invalid_key_fields());
    rows.extend(ciphertexts(&mine, &theirs));
    let mut failures = Vec::new();
    for Row { description, request, codes, expected_detail } in rows {
        for node in cluster.alive() {
            let response = cluster.direct(node).send(request.clone()).await;
            let problem =
                response.map_err(|error| error.to_string()).and_then(|it| parse_problem(&it));
            match problem {
                Ok((code, detail))
                    if codes.contains(&&*code) && detail.contains(expected_detail) => {}
                other => {
                    failures.push(format!(
                        "{description}, node {node}: {other:?}, not {codes:?} {expected_detail}"
                    ));
                }
            }
        }
    }
    // Send a request with no token, and one with an invalid token.
    let ca = std::fs::read(&cluster.ca).expect("the CA file is readable");
    let unauthenticated = Client::builder([cluster.nodes[0].address.clone()]).ca_pem(ca);
    for unauthenticated in [unauthenticated.clone(), unauthenticated.token("sr_nobody")] {
        let response =
            unauthenticated.build().expect("a client").send(Request::get("/v1/keys")).await;
        let (code, _) = parse_problem(&response.expect("a response")).expect("a problem");
        assert_eq!(code, "unauthenticated");
    }
    assert!(failures.is_empty(), "{} wrong answers:\n{}", failures.len(), failures.join("\n"));
    let after = client.all_keys(&ListKeys::default()).await.expect("the list");
    assert_eq!(before, after, "nothing has changed");
    full_batch_round_trips(&cluster).await;
}

/// Checks on every node that a maximum-size encrypt batch can be decrypted in one batch, although
/// ciphertexts are longer than plaintexts.
async fn full_batch_round_trips(cluster: &DevCluster) {
    let plaintext = vec![7; 740];
    let item = || wire::Encrypt {
        plaintext: plaintext.clone().into(),
        aad: Vec::new().into(),
        ..wire::Encrypt::default()
    };
    for node in cluster.alive() {
        let client = cluster.direct(node);
        let batch = (0..wire::BATCH_MAX).map(|_| item()).collect();
        let sealed = client.encrypt_batch("mine", batch).await.expect("a full batch");
        let sealed: Vec<_> =
            sealed.into_iter().map(|it| it.expect("encrypted").ciphertext).collect();
        let reencrypted = sealed.iter().map(|ciphertext| wire::Reencrypt {
            ciphertext: ciphertext.clone(),
            aad: Vec::new().into(),
            to_key: Some("theirs".into()),
            ..wire::Reencrypt::default()
        });
        let reencrypted =
            client.reencrypt_batch("mine", reencrypted.collect()).await.expect("its ciphertexts");
        assert!(reencrypted.iter().all(Result::is_ok));
        let sealed = sealed.into_iter();
        let items = sealed.map(|ciphertext| wire::Decrypt {
            ciphertext,
            aad: Vec::new().into(),
            ..wire::Decrypt::default()
        });
        let decrypted =
            client.decrypt_batch("mine", items.collect()).await.expect("its ciphertexts");
        for decrypted in decrypted {
            let is_same = |decrypted: &[u8]| decrypted == plaintext;
            assert!(decrypted.expect("decrypted").plaintext.expose(is_same));
        }
    }
}

fn requests() -> Vec<Row> {
    let post =
        |path: &str, body: &Value| Request::usage(path).json(body).expect("JSON can be written");
    let raw =
        |path: &str, body: &str| Request::usage(path).raw("application/json", body.to_owned());
    let long = "x".repeat(129);
    let many: Vec<_> = (0..1001).map(|_| json!({"plaintext": ""})).collect();
    let plaintext = STANDARD.encode(vec![0; 65_537]);
    let aad = STANDARD.encode(vec![0; 8_193]);
    let row = |description, request, codes, expected_detail| Row {
        description,
        request,
        codes,
        expected_detail,
    };
    let drill = |digest: &str| {
        let id = "0".repeat(32);
        let body = json!({
            "lineage_id": id, "cluster_id": id, "index": 1, "state_digest": digest, "keys": 1,
            "versions": 1, "failed_versions": 0,
        });
        post("/v1/cluster/drills", &body)
    };
    let backup = post("/v1/cluster/backup", &json!({"recipients": [STANDARD.encode([9; 32])]}));
    vec![
        row(
            "a certificate for an internal key",
            post("/v1/audit/erasure", &json!({"namespace": "_system", "key": "ca"})),
            &["invalid_argument"],
            "namespace",
        ),
        row(
            "the remaining access of a group",
            post("/v1/principals/remaining-access", &json!({"principal": "group:corp/ops"})),
            &["invalid_argument"],
            "token:<id>",
        ),
        row(
            "a CA named like a mount",
            post("/v1/cas", &json!({"name": "sys", "subject": "CN=a"})),
            &["invalid_argument"],
            "name",
        ),
        row(
            "a CA without a subject",
            post("/v1/cas", &json!({"name": "a", "subject": " "})),
            &["invalid_argument"],
            "subject",
        ),
        row(
            "a CA with a symmetric key",
            post("/v1/cas", &json!({"name": "a", "subject": "CN=a", "algorithm": "aes-256-gcm"})),
            &["invalid_argument"],
            "algorithm",
        ),
        row(
            "a CA under a missing one",
            post("/v1/cas", &json!({"name": "a", "subject": "CN=a", "parent": "b"})),
            &["not_found"],
            "CA b",
        ),
        row(
            "a profile of a missing CA",
            post("/v1/cas/a/profiles/b/sign", &json!({"csr": ""})),
            &["not_found"],
            "CA a",
        ),
        row(
            "an intermediate under a missing CA",
            post("/v1/cas/a/sign-intermediate", &json!({"csr": ""})),
            &["not_found"],
            "CA a",
        ),
        row(
            "a JWT whose subject is a number",
            post("/v1/keys/mine/sign-jwt", &json!({"claims": {"sub": 7}})),
            &["invalid_argument"],
            "`sub`",
        ),
        row("a drill with a short digest", drill("00"), &["invalid_argument"], "state_digest"),
        row("another lineage's drill", drill(&"0".repeat(64)), &["wrong_state"], "lineage"),
        row(
            "a file name of two lines",
            backup.query("file", "a\nb"),
            &["invalid_argument"],
            "file",
        ),
        row("broken JSON", raw("/v1/keys", "{"), &["malformed"], ""),
        row("no JSON at all", raw("/v1/keys", ""), &["malformed"], ""),
        row("not an object", raw("/v1/keys", "[]"), &["malformed"], ""),
        row(
            "no UTF-8",
            Request::usage("/v1/keys").raw("application/json", vec![b'"', 0xff]),
            &["malformed"],
            "",
        ),
        row(
            "an unknown field",
            post("/v1/keys", &json!({"name": "x", "colour": 1})),
            &["malformed"],
            "colour",
        ),
        row(
            "an acceptance without a reason",
            post("/v1/keys/mine/accept-exposure", &json!({"reason": ""})),
            &["invalid_argument"],
            "reason",
        ),
        row(
            "releasing the name of a key in use",
            post("/v1/keys/mine/release-name", &json!({})),
            &["wrong_state"],
            "schedule its destruction",
        ),
        row(
            "restoring a name that was never lost",
            post("/v1/keys/mine/restore-name", &json!({})),
            &["wrong_state"],
            "never lost",
        ),
        row("a missing field", post("/v1/keys", &json!({})), &["malformed"], "name"),
        row("a wrong type", post("/v1/keys", &json!({"name": 5})), &["malformed"], ""),
        row(
            "the same field twice",
            raw("/v1/keys", r#"{"name":"a","name":"b"}"#),
            &["malformed"],
            "name",
        ),
        row(
            "another media type",
            Request::usage("/v1/keys").raw("text/plain", "{}"),
            &["unsupported_media_type"],
            "",
        ),
        row("a long name", post("/v1/keys", &json!({"name": long})), &["invalid_argument"], "128"),
        row("an empty name", post("/v1/keys", &json!({"name": ""})), &["invalid_argument"], ""),
        row(
            "a name with a slash",
            post("/v1/keys", &json!({"name": "a/b"})),
            &["invalid_argument"],
            "",
        ),
        row(
            "a name with a blank",
            post("/v1/keys", &json!({"name": "my key"})),
            &["invalid_argument"],
            "letters",
        ),
        row("a taken name", post("/v1/keys", &json!({"name": "mine"})), &["already_exists"], ""),
        row(
            "an unknown algorithm",
            post("/v1/keys", &json!({"name": "x", "algorithm": "rot13"})),
            &["malformed", "invalid_argument"],
            "",
        ),
        row(
            "a purpose that the algorithm does not support",
            post(
                "/v1/keys",
                &json!({"name": "x", "algorithm": "aes-256-gcm", "purpose": "sign_verify"}),
            ),
            &["invalid_argument", "unsupported_for_key"],
            "",
        ),
        row("no such key", Request::get("/v1/keys/nothing"), &["not_found"], ""),
        row(
            "use of no such key",
            post("/v1/keys/nothing/encrypt", &json!({"plaintext": ""})),
            &["not_found"],
            "",
        ),
        row("no such path", Request::get("/v1/locks"), &["not_found"], ""),
        row(
            "no such method",
            Request::new(Method::PUT, "/v1/keys", Repeat::Never),
            &["method_not_allowed"],
            "",
        ),
        row(
            "no such version",
            post("/v1/keys/mine/versions/99/disable", &json!({})),
            &["not_found"],
            "",
        ),
        row(
            "a version that is no number",
            post("/v1/keys/mine/versions/one/disable", &json!({})),
            &["malformed", "not_found", "invalid_argument"],
            "",
        ),
        row(
            "wrong base64",
            post("/v1/keys/mine/encrypt", &json!({"plaintext": "%%%"})),
            &["malformed"],
            "plaintext",
        ),
        row(
            "base64 without padding",
            post("/v1/keys/mine/encrypt", &json!({"plaintext": "YQ"})),
            &["malformed"],
            "plaintext",
        ),
        row(
            "a large plaintext",
            post("/v1/keys/mine/encrypt", &json!({"plaintext": plaintext})),
            &["invalid_argument"],
            "65536",
        ),
        row(
            "a large aad",
            post("/v1/keys/mine/encrypt", &json!({"plaintext": "", "aad": aad})),
            &["invalid_argument"],
            "8192",
        ),
        row(
            "a large batch",
            post("/v1/keys/mine/encrypt", &json!({"batch": many})),
            &["invalid_argument"],
            "1000",
        ),
        row(
            "a large body",
            raw("/v1/keys/mine/encrypt", &" ".repeat(1024 * 1024 + 1)),
            &["too_large"],
            "",
        ),
        row("no random bytes", post("/v1/random", &json!({"bytes": 0})), &["invalid_argument"], ""),
        row(
            "many random bytes",
            post("/v1/random", &json!({"bytes": 65_537})),
            &["invalid_argument"],
            "65536",
        ),
        row(
            "a negative number of random bytes",
            post("/v1/random", &json!({"bytes": -1})),
            &["malformed", "invalid_argument"],
            "",
        ),
        row(
            "an odd data key",
            post("/v1/keys/mine/data-key", &json!({"bits": 7})),
            &["invalid_argument"],
            "",
        ),
        row("a page of nothing", Request::get("/v1/keys?page_size=0"), &["invalid_argument"], ""),
        row(
            "a page too large",
            Request::get("/v1/keys?page_size=1001"),
            &["invalid_argument"],
            "1000",
        ),
        row(
            "an invalid page token",
            Request::get("/v1/keys?page_token=%25%25"),
            &["malformed", "invalid_argument"],
            "",
        ),
        row(
            "a destruction too soon",
            post("/v1/keys/mine/schedule-destruction", &json!({"after": "1s"})),
            &["invalid_argument"],
            "",
        ),
        row(
            "an invalid duration",
            post("/v1/keys/mine/schedule-destruction", &json!({"after": "soon"})),
            &["malformed", "invalid_argument"],
            "",
        ),
        row(
            "an outdated revision",
            post("/v1/keys/mine/rotate", &json!({}))
                .header(http::header::IF_MATCH, HeaderValue::from_static("\"0\"")),
            &["revision_mismatch"],
            "",
        ),
        row(
            "a long idempotency key",
            post("/v1/keys", &json!({"name": "x"})).header(
                HeaderName::from_static(wire::header::IDEMPOTENCY_KEY),
                HeaderValue::from_str(&"k".repeat(256)).expect("plain text"),
            ),
            &["malformed", "invalid_argument"],
            "255",
        ),
    ]
}

/// Requests with an invalid key name in a parameter or field that is called `key`.
fn invalid_key_fields() -> Vec<Row> {
    let with_key = |request: Request| request.json(&json!({"key": "a b"})).expect("valid JSON");
    let put_alias = Request::change(Method::PUT, "/v1/aliases/a").expect("an idempotency key");
    [
        ("the aliases of an invalid key", Request::get("/v1/aliases?key=a%20b")),
        ("the permissions on an invalid key", Request::get("/v1/permissions?key=a%20b")),
        ("an alias for an invalid key", with_key(put_alias)),
        ("wrapping an invalid key", with_key(Request::usage("/v1/keys/mine/wrap"))),
    ]
    .map(|(description, request)| Row {
        description,
        request,
        codes: &["invalid_argument"],
        expected_detail: "`key`: ",
    })
    .into()
}

/// Returns invalid decrypt requests, all of which must get the same error code.
fn ciphertexts(mine: &[u8], theirs: &[u8]) -> Vec<Row> {
    let decrypt = |bytes: &[u8], aad: &str| {
        let ciphertext = STANDARD.encode(bytes);
        let aad = STANDARD.encode(aad);
        let body = json!({"ciphertext": ciphertext, "aad": aad});
        Request::usage("/v1/keys/mine/decrypt").json(&body).expect("JSON can be written")
    };
    let row = |description, request| Row {
        description,
        request,
        codes: &["cryptographic_failure"],
        expected_detail: "",
    };
    let mut rows = vec![
        row("another aad", decrypt(mine, "other")),
        row("no aad", decrypt(mine, "")),
        row("another key's ciphertext", decrypt(theirs, "aad")),
        row("no ciphertext", decrypt(b"", "aad")),
        row("random bytes", decrypt(&[0x5a; 80], "aad")),
        row("a byte too many", decrypt(&[mine, b"x"].concat(), "aad")),
    ];
    rows.extend(
        (0..mine.len()).step_by(7).map(|len| row("cut short", decrypt(&mine[..len], "aad"))),
    );
    rows.extend((0..mine.len()).map(|byte| {
        let mut flipped = mine.to_vec();
        flipped[byte] ^= 1 << (byte % 8);
        row("a bit flipped", decrypt(&flipped, "aad"))
    }));
    rows
}

/// Checks that an error response has a well-formed `application/problem+json` body, and returns its
/// `code` and `detail` fields.
fn parse_problem(response: &Response) -> Result<(String, String), String> {
    let problem = response.problem().ok_or_else(|| format!("{}: no problem", response.status))?;
    let media = response.headers.get(http::header::CONTENT_TYPE).map(HeaderValue::as_bytes);
    if media != Some(PROBLEM_JSON.as_bytes()) {
        return Err(format!("media type {media:?}"));
    }
    if problem.status != response.status.as_u16() || problem.code.status() != problem.status {
        return Err(format!("{problem:?} with status {}", response.status));
    }
    if problem.request_id.is_none() {
        return Err(format!("{problem:?} without a request id"));
    }
    Ok((problem.code.as_str().to_owned(), problem.detail.unwrap_or_default()))
}

async fn post(client: &Client, path: &str, body: &Value) -> Value {
    let request = Request::usage(path).json(body).expect("JSON can be written");
    client.call(request).await.unwrap_or_else(|error| panic!("{path}: {error}")).value
}
