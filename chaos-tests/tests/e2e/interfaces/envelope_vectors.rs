//! Tests the published vectors of envelopes and encrypted files.

use std::io::Read;

use chaos_tests::joining_node::{output_text, run};
use chaos_tests::requirements::tool;
use client::formats::DataKey;
use client::formats::envelope::{Envelope, EnvelopeCipher};
use client::formats::file::{FileHeader, FileReader};
use serde_json::Value;
use tokio::process::Command;

const VECTORS: &str = include_str!("../../../../docs/reference/envelope-vectors.json");

#[tokio::test]
async fn the_python_client_and_an_independent_writer_agree() {
    let mut check = Command::new(tool("STRONGROOM_CLIENT_PYTHON"));
    check.args(["-B", "crosscheck/envelope_vectors.py"]).current_dir(env!("CARGO_MANIFEST_DIR"));
    let output = run(check.env("PYTHONPATH", "../clients/python/src")).await;
    assert!(output.status.success(), "{}", output_text(&output));
}

#[test]
fn exactly_the_valid_files_decrypt() {
    let vectors: Value = serde_json::from_str(VECTORS).unwrap();
    for vector in vectors["files"].as_array().unwrap() {
        let file: Vec<u8> = vector["file"].as_array().unwrap().iter().flat_map(bytes).collect();
        let plaintext = decrypt(&file, &vectors["data_keys"]);
        let digest = plaintext.map(|plaintext| hex::encode(crypto::sha256(&plaintext)));
        assert_eq!(digest.as_deref(), vector["plaintext_sha256"].as_str(), "{}", vector["name"]);
    }
}

#[test]
fn exactly_the_valid_envelopes_decrypt() {
    let vectors: Value = serde_json::from_str(VECTORS).unwrap();
    for vector in vectors["envelopes"].as_array().unwrap() {
        let stored = bytes(&vector["envelope"]);
        let plaintext = Envelope::parse(&stored).ok().and_then(|envelope| {
            let key = data_key(envelope.wrapped_key(), &vectors["data_keys"])?;
            EnvelopeCipher::new(&key).decrypt(&envelope, &bytes(&vector["local_aad"])).ok()
        });
        let plaintext = plaintext.map(hex::encode);
        assert_eq!(plaintext.as_deref(), vector["plaintext"].as_str(), "{}", vector["name"]);
    }
}

fn decrypt(mut file: &[u8], data_keys: &Value) -> Option<Vec<u8>> {
    let header = FileHeader::read(&mut file).ok()?;
    let key = data_key(header.wrapped_key(), data_keys)?;
    let mut plaintext = Vec::new();
    FileReader::new(&header, &key, file).read_to_end(&mut plaintext).ok()?;
    Some(plaintext)
}

fn data_key(wrapped: &[u8], data_keys: &Value) -> Option<DataKey> {
    DataKey::new(bytes(data_keys.get(hex::encode(wrapped))?).into()).ok()
}

fn bytes(part: &Value) -> Vec<u8> {
    match part.as_str() {
        Some(text) => hex::decode(text).unwrap(),
        None => vec![0; usize::try_from(part.as_u64().unwrap()).unwrap()],
    }
}
