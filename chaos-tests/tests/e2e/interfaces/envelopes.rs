//! Tests envelopes and files against a real cluster, and between Rust, Python and the command line.

use std::fs::{self, File};
use std::io::Write;
use std::time::Duration;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use chaos_tests::requirements::tool;
use client::{CacheLimits, Client, EnvelopeItem, FileOptions, RewrapItem};
use futures_util::future::join_all;
use wire::{Code, CreateKey};

use super::files::shell;
use crate::e2e::support::audit::each_entry;

const LIMITS: CacheLimits = CacheLimits::new(Duration::from_hours(1));

const PYTHON: &str = r#"
from pathlib import Path
from strongroom import Client

plain = Path("plain").read_bytes()
with Client() as client:
    envelopes = client.envelopes()
    assert envelopes.decrypt("k", Path("rust.envelope").read_bytes(), aad=b"x", local_aad=b"row") == plain
    Path("python.envelope").write_bytes(envelopes.encrypt("k", plain, aad=b"x", local_aad=b"row"))
    for name in ("rust", "cli"):
        with open(f"{name}.sealed", "rb") as file, envelopes.reader("k", file, aad=b"x") as opened:
            assert opened.read() == plain
    with open("python.sealed", "wb") as file, envelopes.writer("k", file, aad=b"x") as sealed:
        sealed.write(plain)
"#;

const COMMANDS: &str = r#"
strongroom encrypt --key k --aad x plain --out cli.sealed
strongroom key rotate k
strongroom reencrypt --key k --aad x rust.sealed
PYTHONPATH="$SOURCE" "$PYTHON" -B exchange.py
fails() { if strongroom decrypt "$@" --out result; then exit 1; fi; test ! -e result; }
for writer in rust python; do
    strongroom decrypt --aad x $writer.sealed | cmp - plain
    strongroom decrypt --aad x --local-aad row $writer.envelope | cmp - plain
    base64 $writer.envelope | strongroom decrypt --key k --aad x --local-aad row | cmp - plain
done
fails --aad x rust.envelope
fails --aad y --local-aad row rust.envelope
fails --aad x --local-aad row --key other rust.envelope
fails --aad x --local-aad row rust.sealed
fails --aad x --key other rust.sealed
head -c -1 rust.envelope | fails --aad x --local-aad row
head -c -1 rust.sealed | fails --aad x
"#;

async fn create_key(client: &Client, name: &str) -> String {
    client.create_key(&CreateKey { name: name.into(), ..CreateKey::default() }).await.unwrap().id
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rust_python_and_the_command_line_read_each_other() {
    let cluster = DevCluster::start(&ClusterOptions::default()).await;
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name);
    let plain = Vec::from_iter(0..251).repeat(1200);
    let client = cluster.client();
    create_key(&client, "other").await;
    let by_id = format!("id:{}", create_key(&client, "k").await);
    let envelopes = client.envelopes(None).unwrap();
    let options = FileOptions { aad: b"x", ..FileOptions::default() };
    let item =
        EnvelopeItem { key: &by_id, aad: b"x", local_aad: b"row", ..EnvelopeItem::default() };

    let envelope = envelopes.encrypt(&EnvelopeItem { data: &plain, ..item }).await.unwrap();
    fs::write(path("rust.envelope"), envelope).unwrap();
    let file = File::create(path("rust.sealed")).unwrap();
    let mut writer = envelopes.writer("k", file, &options).await.unwrap();
    writer.write_all(&plain).unwrap();
    writer.finish().unwrap();
    fs::write(path("plain"), &plain).unwrap();
    fs::write(path("exchange.py"), PYTHON).unwrap();
    let python = tool("STRONGROOM_CLIENT_PYTHON");
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/../clients/python/src");
    let script = format!("PYTHON='{}' SOURCE='{source}'\n{COMMANDS}", python.display());
    shell(&cluster, folder.path(), &script).await;

    let stored = fs::read(path("python.envelope")).unwrap();
    let stored = EnvelopeItem { data: &stored, ..item };
    assert!(envelopes.decrypt(&stored).await.unwrap() == plain);
    for wrong in [EnvelopeItem { key: "other", ..stored }, EnvelopeItem { aad: b"y", ..stored }] {
        let error = envelopes.decrypt(&wrong).await.unwrap_err();
        assert_eq!(error.code(), Some(Code::CryptographicFailure));
    }
    for name in ["python.sealed", "cli.sealed", "rust.sealed"] {
        let open =
            async |key| envelopes.reader(key, File::open(path(name)).unwrap(), &options).await;
        let mut read = Vec::new();
        std::io::copy(&mut open(&by_id).await.unwrap(), &mut read).unwrap();
        assert!(read == plain, "{name}");
        assert_eq!(open("other").await.unwrap_err().code(), Some(Code::CryptographicFailure));
    }
}

/// Counts the audit records of the requests whose ids have this prefix.
async fn requests(client: &Client, prefix: &str) -> usize {
    let mut count = 0;
    each_entry(client, |entry| {
        count +=
            usize::from(serde_json::to_string(&entry).unwrap().contains(&format!("{prefix}.")));
    })
    .await;
    count
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_thousand_customers_are_read_in_one_request() {
    let cluster = DevCluster::start(&ClusterOptions::default()).await;
    let client = cluster.client();
    let cold =
        |prefix| client.with_request_id_prefix(prefix).unwrap().envelopes(Some(LIMITS)).unwrap();
    let names: Vec<_> = (0..1000).map(|number| format!("customer-{number}")).collect();
    join_all(names.iter().map(|name| create_key(&client, name))).await;
    let item = |key, data| EnvelopeItem { key, data, aad: b"cards", ..EnvelopeItem::default() };
    // Each customer has two rows, which share a data key.
    let keys = || names.iter().cycle().take(2000).map(String::as_str);
    let plaintexts: Vec<_> = keys().map(|key| item(key, key.as_bytes())).collect();
    let stored = cold("write").encrypt_many(&plaintexts).await;
    let stored: Vec<_> = stored.into_iter().map(Result::unwrap).collect();

    client.rotate_key(&names[0]).await.unwrap();
    let rewraps = keys().zip(&stored).map(|(key, envelope)| RewrapItem {
        key,
        envelope,
        aad: b"cards",
        ..RewrapItem::default()
    });
    let moved = cold("rewrap").rewrap_many(&Vec::from_iter(rewraps)).await;
    let moved: Vec<_> = moved.into_iter().map(Result::unwrap).collect();
    assert!(moved[0] != stored[0] && moved[1] == stored[1]);

    let reader = cold("page");
    let page: Vec<_> = keys().zip(&moved).map(|(key, stored)| item(key, stored)).collect();
    for (read, key) in reader.decrypt_many(&page).await.into_iter().zip(keys()) {
        assert_eq!(read.unwrap(), key.as_bytes());
    }
    let shared = cold("concurrent");
    let tasks = (0..1000).map(|_| {
        let envelopes = shared.clone();
        let message = EnvelopeItem { key: "customer-1", ..EnvelopeItem::default() };
        tokio::spawn(async move { envelopes.encrypt(&message).await.unwrap() })
    });
    assert!(join_all(tasks).await.iter().all(Result::is_ok));
    for (prefix, expected) in [("write", 1000), ("rewrap", 1000), ("page", 1), ("concurrent", 1)] {
        assert_eq!(requests(&client, prefix).await, expected, "{prefix}");
    }

    client.disable_key(&names[0]).await.unwrap();
    reader.decrypt(&page[0]).await.expect("the cached key outlives the revocation");
    for refused in [reader.encrypt(&plaintexts[0]).await, reader.decrypt(&page[0]).await] {
        assert_eq!(refused.unwrap_err().code(), Some(Code::WrongState));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_list_of_ciphertexts_has_no_size_limit() {
    let cluster = DevCluster::start(&ClusterOptions::default()).await;
    let folder = tempfile::tempdir().unwrap();
    // Comments make the list longer than 16 MiB, without as much work for the cluster.
    let script = r#"
        strongroom key create k
        old=$(strongroom data-key --key k --wrapped-only | awk '$1 == "ciphertext" { print $2 }')
        yes "$old # $(printf '%8000s')" | head -n 2500 > list
        strongroom key rotate k
        strongroom reencrypt --key k list > new
        test "$(wc -l < new)" = 2500
        test "$(sort -u new | wc -l)" = 1
        test "$(head -n 1 new)" != "$old"
        id=$(echo "$old" | strongroom reencrypt --key k -o json | grep -oE '"cluster": "[0-9a-f]{32}"')
        strongroom cluster status | grep -qF "${id:12:32}"
        cmp <(echo "$old" | strongroom decrypt) <(tail -n 1 new | strongroom decrypt)
    "#;
    shell(&cluster, folder.path(), script).await;
}
