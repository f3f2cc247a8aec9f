//! Tests which requests envelopes make, against a mock node that only pretends to wrap data keys.

use std::fs;
use std::io::{Cursor, Read, Seek, SeekFrom, Write};

use client::{CacheLimits, EnvelopeItem, Envelopes, FileOptions, RewrapItem};
use futures_util::future::join_all;
use serde_json::{Value, json};
use wire::Bytes64;

use super::*;

const LIMITS: CacheLimits = CacheLimits::new(Duration::from_hours(1));

/// A ciphertext header with the key's name as its id, the number of the request, and the plain key.
fn wrap(key: &str, version: u8, request: usize, data_key: &[u8]) -> Bytes64 {
    let id = format!("{key:16}");
    Bytes64(
        [&[1, 1], id.as_bytes(), &[0, 0, 0, version], &request.to_be_bytes(), data_key].concat(),
    )
}

/// Responds to an operation on data keys. A rewrap goes to version 2.
pub(super) fn respond(request: &RecordedRequest, number: usize) -> String {
    let named = request.path.split_once("/keys/").and_then(|(_, rest)| rest.split('/').next());
    let body: Value = serde_json::from_slice(&request.body).unwrap();
    let Some(batch) = body["batch"].as_array() else {
        if body["ciphertext"].is_string() {
            return respond_to_item(request, named, &body, number).to_string();
        }
        let data_key = Bytes64(number.to_be_bytes().repeat(4));
        let wrapped = wrap(named.unwrap(), 1, number, &data_key.0);
        return json!({"plaintext": data_key, "ciphertext": wrapped, "key": named, "version": 1})
            .to_string();
    };
    let results = batch.iter().map(|item| respond_to_item(request, named, item, number));
    json!({"results": Vec::from_iter(results)}).to_string()
}

fn respond_to_item(
    request: &RecordedRequest,
    named: Option<&str>,
    item: &Value,
    number: usize,
) -> Value {
    let wrapped = Bytes64::parse(item["ciphertext"].as_str().unwrap()).unwrap().0;
    let key = str::from_utf8(&wrapped[2..18]).unwrap().trim_end();
    let data_key = &wrapped[30..];
    if named.is_some_and(|named| named != key) {
        json!({"problem": Problem::new(Code::CryptographicFailure)})
    } else if request.path.ends_with("/decrypt") {
        json!({"plaintext": Bytes64(data_key.into()), "key": key, "version": 1})
    } else {
        let key = item["to_key"].as_str().unwrap_or(key);
        json!({"ciphertext": wrap(key, 2, number, data_key), "key": key, "version": 2})
    }
}

async fn start(script: &[MockReply], limits: CacheLimits) -> (MockNode, Client, Envelopes) {
    let node = MockNode::start(script).await;
    let client =
        Client::builder([&node.address]).ca_pem(node.ca.clone()).token("t").build().unwrap();
    let envelopes = client.envelopes(Some(limits)).unwrap();
    (node, client, envelopes)
}

fn item<'a>(key: &'a str, data: &'a [u8]) -> EnvelopeItem<'a> {
    EnvelopeItem { key, data, ..EnvelopeItem::default() }
}

fn code<T>(result: &Result<T, Error>) -> Option<Code> {
    result.as_ref().err()?.code()
}

#[tokio::test]
async fn concurrent_misses_share_a_request_and_count_their_uses() {
    let (node, _, envelopes) = start(&[MockReply::DataKeys], LIMITS).await;
    let message = item("a", b"x");
    let stored = join_all((0..1000).map(|_| envelopes.encrypt(&message))).await;
    assert_eq!(node.requests().len(), 1);
    let rows: Vec<_> = stored.iter().map(|stored| item("a", stored.as_ref().unwrap())).collect();
    assert_ne!(rows[0].data, rows[1].data);
    let read = join_all(rows.iter().map(|row| envelopes.decrypt(row))).await;
    assert!(read.iter().all(|read| read.as_ref().unwrap() == b"x"));
    assert_eq!(node.requests().len(), 2, "an encryption key does not decrypt");

    let limits = CacheLimits { max_uses: 10, ..LIMITS };
    let (node, _, envelopes) = start(&[MockReply::DataKeys], limits).await;
    let page = [message; 25];
    let singles = join_all((0..15).map(|_| envelopes.encrypt(&message)));
    let (many, singles) = tokio::join!(envelopes.encrypt_many(&page), singles);
    assert!(many.iter().chain(&singles).all(Result::is_ok));
    assert_eq!(node.requests().len(), 4);
}

#[tokio::test]
async fn a_mixed_page_takes_one_request_and_each_item_fails_alone() {
    let (node, client, envelopes) = start(&[MockReply::DataKeys], LIMITS).await;
    let stored = envelopes.encrypt_many(&[item("a", b"1"), item("b", b"2")]).await;
    let [a, b] = [0, 1].map(|index| &stored[index].as_ref().unwrap()[..]);
    let id_of_a = format!("id:{}", hex::encode(format!("{:16}", "a")));
    let page = [
        item("a", a),
        item("b", b),
        item(&id_of_a, a),
        item("a", b),
        item(&id_of_a, b),
        item("a", &a[..a.len() - 1]),
        item("a", &a[..20]),
        EnvelopeItem { local_aad: b"other", ..item("a", a) },
        EnvelopeItem { aad: &[0; wire::AAD_MAX + 1], ..item("a", a) },
    ];
    // The second call finds the valid data keys in the cache.
    for envelopes in [&envelopes, &envelopes, &client.envelopes(None).unwrap()] {
        let before = node.requests().len();
        let read = envelopes.decrypt_many(&page).await;
        assert_eq!(node.requests().len(), before + 1);
        assert_eq!(Vec::from_iter(read.iter().flatten()), [b"1", b"2", b"1"]);
        assert!(read[3..8].iter().all(|read| code(read) == Some(Code::CryptographicFailure)));
        assert_eq!(code(&read[8]), Some(Code::InvalidArgument));
    }
    assert!(envelopes.decrypt_many(&[]).await.is_empty());
}

#[tokio::test]
async fn entries_are_separated_by_all_that_the_cluster_sees() {
    let (node, client, envelopes) = start(&[MockReply::DataKeys], LIMITS).await;
    let asks = async |envelopes: &Envelopes, item: EnvelopeItem<'_>| {
        let before = node.requests().len();
        envelopes.encrypt(&item).await.unwrap();
        node.requests().len() > before
    };
    let message = item("a", b"x");
    let with_aad = EnvelopeItem { aad: b"z", ..message };
    for item in [message, item("b", b""), with_aad, EnvelopeItem { context: b"z", ..message }] {
        assert!(asks(&envelopes, item).await);
        assert!(!asks(&envelopes, EnvelopeItem { local_aad: b"row", ..item }).await);
    }
    let prefixed = client.with_request_id_prefix("ticket").unwrap();
    assert!(!asks(&envelopes.with_client(&prefixed), message).await);

    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("token");
    fs::write(&file, "first").unwrap();
    let builder = Client::builder([&node.address]).ca_pem(node.ca.clone());
    let from_file = builder.token_file(&file).unwrap().build().unwrap();
    for other in [&client.in_namespace("shop"), &client.with_token("u").unwrap(), &from_file] {
        assert!(asks(&envelopes.with_client(other), message).await);
        assert!(!asks(&envelopes.with_client(other), message).await);
    }
    fs::write(&file, "the-second").unwrap();
    assert!(asks(&envelopes.with_client(&from_file), message).await);

    envelopes.clear_cache();
    assert!(asks(&envelopes, message).await);
    let uncached = client.envelopes(None).unwrap();
    assert!(asks(&uncached, message).await && asks(&uncached, message).await);
}

#[tokio::test]
async fn a_refusal_of_any_call_evicts_the_key() {
    let refusal = MockReply::Problem(Code::WrongState);
    for call in ["encrypt", "rewrap", "writer"] {
        let (_node, _, envelopes) = start(&[MockReply::DataKeys, refusal], LIMITS).await;
        let message = item("a", b"x");
        let stored = envelopes.encrypt(&message).await.unwrap();
        envelopes.encrypt(&message).await.unwrap();
        let rewrap = RewrapItem { key: "a", envelope: &stored, ..RewrapItem::default() };
        let refused = match call {
            "encrypt" => code(&envelopes.encrypt(&EnvelopeItem { aad: b"z", ..message }).await),
            "rewrap" => code(&envelopes.rewrap(&rewrap).await),
            _ => code(&envelopes.writer("a", Vec::new(), &FileOptions::default()).await),
        };
        assert_eq!(refused, Some(Code::WrongState));
        assert_eq!(code(&envelopes.encrypt(&message).await), Some(Code::WrongState), "{call}");
    }
}

#[tokio::test]
async fn only_an_error_that_concerns_all_keys_ends_a_page() {
    let names: Vec<_> = (0..100).map(|number| number.to_string()).collect();
    let page: Vec<_> = names.iter().map(|name| item(name, b"x")).collect();
    for (refusal, requests) in [(Code::Unauthenticated, 32), (Code::WrongState, 100)] {
        let (node, _, envelopes) = start(&[MockReply::Problem(refusal)], LIMITS).await;
        let results = envelopes.encrypt_many(&page).await;
        assert!(results.iter().all(|result| code(result) == Some(refusal)));
        assert_eq!(node.requests().len(), requests);
    }
}

#[tokio::test]
async fn a_shared_request_outlives_its_caller_and_each_caller_keeps_its_deadline() {
    let (node, client, envelopes) = start(&[MockReply::DataKeys], LIMITS).await;
    let message = item("a", b"x");
    assert!(envelopes.encrypt(&message).now_or_never().is_none());
    envelopes.encrypt(&message).await.unwrap();
    assert_eq!(node.requests().len(), 1);

    // A call that joins a request with a shorter deadline asks again.
    let impatient = envelopes.with_client(&client.with_deadline(Duration::ZERO));
    let message = item("b", b"x");
    let (first, second) =
        tokio::join!(biased; impatient.encrypt(&message), envelopes.encrypt(&message));
    assert!(matches!(first, Err(Error::Unreachable { .. })) && second.is_ok());

    let (_node, client, envelopes) = start(&[MockReply::Hang], LIMITS).await;
    let impatient = envelopes.with_client(&client.with_deadline(Duration::ZERO));
    assert!(envelopes.encrypt(&message).now_or_never().is_none());
    let error = impatient.encrypt(&message).await.unwrap_err();
    assert!(error.to_string().contains("no data key before the deadline"), "{error}");
}

#[tokio::test]
async fn requests_that_are_slower_than_max_age_serve_only_earlier_calls() {
    let limits = CacheLimits::new(Duration::from_nanos(1));
    let (node, _, envelopes) = start(&[MockReply::DataKeys], limits).await;
    let message = item("a", b"x");
    for expected in [1, 2] {
        envelopes.encrypt(&message).await.unwrap();
        assert_eq!(node.requests().len(), expected);
    }
    assert!(join_all((0..20).map(|_| envelopes.encrypt(&message))).await.iter().all(Result::is_ok));
}

#[tokio::test]
async fn rewrapping_keeps_shared_data_keys_shared() {
    let (node, client, envelopes) = start(&[MockReply::DataKeys], LIMITS).await;
    let stored = envelopes.encrypt_many(&[item("a", b"x"); 6]).await;
    let rewrap = |envelope| RewrapItem { key: "a", envelope, ..RewrapItem::default() };
    let items: Vec<_> = stored.iter().map(|stored| rewrap(stored.as_ref().unwrap())).collect();
    let mut moved = envelopes.rewrap_many(&items[..3]).await;
    for item in &items[3..] {
        moved.push(envelopes.rewrap(item).await);
    }
    assert_eq!(node.requests().len(), 1 + 1 + 3, "each call asks the cluster");
    let moved: Vec<_> = moved.into_iter().map(Result::unwrap).collect();
    assert_ne!(moved[0], items[0].envelope);
    for row in &moved {
        assert_eq!(envelopes.decrypt(&item("a", row)).await.unwrap(), b"x");
    }
    assert_eq!(node.requests().len(), 6);

    let restarted = client.envelopes(None).unwrap();
    assert_eq!(restarted.rewrap(&rewrap(&moved[0])).await.unwrap(), moved[0]);
    for source in [items[0], rewrap(&moved[0])] {
        for other in [
            RewrapItem { to_key: Some("b"), ..source },
            RewrapItem { to_aad: Some(b"z"), ..source },
            RewrapItem { to_context: b"z", ..source },
        ] {
            assert_ne!(envelopes.rewrap(&other).await.unwrap(), moved[0]);
        }
    }
}

#[tokio::test]
async fn each_file_has_its_own_data_key_and_is_verified_when_opened() {
    let (node, _, envelopes) = start(&[MockReply::DataKeys], LIMITS).await;
    let options = FileOptions::default();
    let mut files = Vec::new();
    for _ in 0..2 {
        let mut writer = envelopes.writer("a", Vec::new(), &options).await.unwrap();
        writer.write_all(b"attack at dawn").unwrap();
        files.push(writer.finish().unwrap());
    }
    assert_eq!(node.requests().len(), 2);
    let mut reader = envelopes.reader("a", Cursor::new(files[0].clone()), &options).await.unwrap();
    reader.seek(SeekFrom::End(-4)).unwrap();
    assert_eq!(std::io::read_to_string(reader).unwrap(), "dawn");

    let truncated = || Cursor::new(files[1][..files[1].len() - 1].to_vec());
    for source in [truncated(), Cursor::new(b"plain text".to_vec())] {
        let opened = envelopes.reader("a", source, &options).await;
        assert_eq!(code(&opened), Some(Code::CryptographicFailure));
    }
    let mut unverified = envelopes.sequential_reader("a", truncated(), &options).await.unwrap();
    assert!(unverified.read(&mut [0]).is_err());
}
