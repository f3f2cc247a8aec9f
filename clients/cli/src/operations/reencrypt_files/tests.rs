//! Tests re-encryption of real files against an in-memory mock cluster.

use std::cell::{Cell, RefCell};
use std::io::{Read, Write};
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
use std::path::PathBuf;

use client::Error;
use client::formats::DataKey;
use client::formats::file::{FileHeader, FileReader, FileWriter};
use crypto::{Header, SecretBytes, Suite};
use serde_json::{Value, json};
use tempfile::TempDir;
use wire::{Bytes64, Ciphertext, Code, Decrypt, Encrypt, Key, Keys, Plaintext, Problem};

use super::cluster::BatchResults;
use super::*;
use crate::testing::parse_args;

const PRIMARY: u32 = 2;

type BatchHook = fn(&Fixture, usize) -> Result<(), Error>;

/// A temporary directory and a mock cluster with keys `a` and `b`. A key's id is its letter
/// repeated 16 times.
struct Fixture {
    folder: TempDir,
    /// The size of each batch request received so far.
    batches: RefCell<Vec<usize>>,
    /// A hook that runs before each batch request, given the number of earlier batches.
    before_batch: Cell<BatchHook>,
    interrupted: AtomicBool,
}

fn secret() -> SecretBytes {
    SecretBytes::from_zeroizing(vec![7; 32].into())
}

fn encrypted(key: &str, version: u32, aad: &[u8], plaintext: &[u8]) -> Bytes64 {
    let header = Header { suite: Suite::XAes256Gcm, key: [key.as_bytes()[0]; 16], version };
    crypto::encrypt(header, &secret(), aad, plaintext).unwrap().into()
}

fn decrypted(key: &str, aad: &[u8], ciphertext: &[u8]) -> Result<Vec<u8>, Code> {
    assert_eq!(Header::parse(ciphertext).unwrap().key, [key.as_bytes()[0]; 16]);
    let opened = crypto::decrypt(&secret(), aad, ciphertext);
    Ok(opened.map_err(|_| Code::CryptographicFailure)?.expose(<[u8]>::to_vec))
}

fn encrypt_response(key: &str, aad: &Bytes64, plaintext: &[u8]) -> Ciphertext {
    let ciphertext = encrypted(key, PRIMARY, &aad.0, plaintext);
    Ciphertext { ciphertext, key: key.into(), version: PRIMARY, compromised: false, cluster: None }
}

impl KeyApi for Fixture {
    fn key(&self, name: &str) -> Result<Key, Error> {
        let at = "2026-07-01T00:00:00.000Z";
        let key = json!({
            "name": name, "id": hex::encode(name.repeat(16)), "algorithm": "aes-256-gcm",
            "purpose": "encrypt_decrypt", "state": "enabled", "primary_version": PRIMARY, "created_at": at,
            "updated_at": at, "description": "", "labels": {}, "deletion_protection": false,
            "exportable": false, "revision": 1,
        });
        Ok(serde_json::from_value(key).unwrap())
    }

    fn keys(&self, page_token: Option<String>) -> Result<Keys, Error> {
        let (keys, next) = match page_token.as_deref() {
            None => (vec![self.key("a")?], Some("empty")),
            Some("empty") => (Vec::new(), Some("last")),
            Some(_) => (vec![self.key("b")?], None),
        };
        Ok(Keys { keys, next_page_token: next.map(str::to_owned) })
    }

    fn reencrypt(
        &self,
        key: &str,
        batch: Vec<wire::Reencrypt>,
    ) -> Result<BatchResults<Ciphertext>, Error> {
        self.handle_batch(batch, |item| {
            let plaintext = decrypted(key, &item.aad.0, &item.ciphertext.0)?;
            Ok(encrypt_response(
                item.to_key.as_deref().unwrap_or(key),
                &item.to_aad.unwrap_or(item.aad),
                &plaintext,
            ))
        })
    }

    fn decrypt(&self, key: &str, batch: Vec<Decrypt>) -> Result<BatchResults<Plaintext>, Error> {
        self.handle_batch(batch, |item| {
            let plaintext = decrypted(key, &item.aad.0, &item.ciphertext.0)?.into();
            Ok(Plaintext { plaintext, key: key.into(), version: 1, compromised: false })
        })
    }

    fn encrypt(&self, key: &str, batch: Vec<Encrypt>) -> Result<BatchResults<Ciphertext>, Error> {
        self.handle_batch(batch, |item| {
            Ok(item.plaintext.expose(|bytes| encrypt_response(key, &item.aad, bytes)))
        })
    }
}

impl Fixture {
    fn new() -> Self {
        Self {
            folder: tempfile::tempdir().unwrap(),
            batches: RefCell::default(),
            before_batch: Cell::new(|_, _| Ok(())),
            interrupted: AtomicBool::new(false),
        }
    }

    fn handle_batch<I, T>(
        &self,
        batch: Vec<I>,
        each: impl Fn(I) -> Result<T, Code>,
    ) -> Result<BatchResults<T>, Error> {
        self.before_batch.get()(self, self.batches.borrow().len())?;
        self.batches.borrow_mut().push(batch.len());
        let mut results = Vec::new();
        for item in batch {
            results.push(each(item).map_err(Problem::new));
        }
        Ok(results)
    }

    /// Runs `reencrypt` on the temporary directory and returns its report and exit code.
    fn run(&self, options: &str) -> (Value, u8) {
        let options = parse_args(format!("{} {options}", self.folder.path().display()).trim_end());
        let (report, outcome) =
            run_job(&options, self, &self.interrupted, ProgressBar::hidden()).unwrap();
        (json!(report), outcome.map_or_else(|failure| failure.code(), |()| 0))
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn write_envelope(&self, name: &str, key: &str, version: u32, plaintext: &[u8]) {
        let data_key = SecretBytes::random(32).unwrap();
        let wrapped = data_key.expose(|bytes| encrypted(key, version, b"", bytes));
        let data_key = DataKey::new(data_key.expose(<[u8]>::to_vec).into()).unwrap();
        let file = fs::File::create(self.path(name)).unwrap();
        let mut writer = FileWriter::new(&data_key, &wrapped.0, file).unwrap();
        writer.write_all(plaintext).unwrap();
        writer.finish().unwrap();
    }

    fn read_envelope(&self, name: &str, key: &str, aad: &[u8]) -> (u32, Vec<u8>) {
        let mut file = fs::File::open(self.path(name)).unwrap();
        let header = FileHeader::read(&mut file).unwrap();
        let data_key =
            DataKey::new(decrypted(key, aad, header.wrapped_key()).unwrap().into()).unwrap();
        let mut plaintext = Vec::new();
        FileReader::new(&header, &data_key, file).read_to_end(&mut plaintext).unwrap();
        (Header::parse(header.wrapped_key()).unwrap().version, plaintext)
    }

    /// Writes a JSON lines file with one ciphertext per line, in the field `c`.
    fn write_rows(&self, versions: impl Iterator<Item = u32>) {
        let row = |version| json!({"c": encrypted("a", version, b"", b"x")}).to_string() + "\n";
        fs::write(self.path("rows.jsonl"), versions.map(row).collect::<String>()).unwrap();
    }

    fn file_count(&self) -> usize {
        fs::read_dir(self.folder.path()).unwrap().count()
    }
}

fn left(key: &str, ciphertexts: u64) -> Value {
    json!([{"key": key, "version": 1, "ciphertexts": ciphertexts}])
}

#[test]
fn encrypted_files_move_once_and_keep_their_content_and_mode() {
    let fixture = Fixture::new();
    let large: Vec<u8> = (0..=250).cycle().take(300_000).collect();
    fs::create_dir(fixture.path("below")).unwrap();
    fixture.write_envelope("below/large", "a", 1, &large);
    fixture.write_envelope("empty", "b", 1, b"");
    fixture.write_envelope("small", "a", 1, b"small");
    fixture.write_envelope("current", "a", PRIMARY, b"current");
    fixture.write_envelope(".strongroom-00.tmp", "a", 1, b"of a run that was killed");
    fs::write(fixture.path("plain"), "plain").unwrap();
    symlink(fixture.folder.path(), fixture.path("circle")).unwrap();
    fs::set_permissions(fixture.path("small"), fs::Permissions::from_mode(0o440)).unwrap();

    let (report, code) = fixture.run("--dry-run --key a");
    assert_eq!((&report["left"], &report["other_keys"], code), (&left("a", 2), &json!(1), 0));
    assert!(fixture.batches.borrow().is_empty());

    let before = fs::read(fixture.path("below/large")).unwrap();
    let (report, code) = fixture.run("");
    assert!(
        fs::read(fixture.path("below/large")).unwrap().ends_with(&before[200..]),
        "the encrypted chunks must be unchanged"
    );
    let counts = ["reencrypted", "current", "skipped_files"].map(|name| report[name].as_u64());
    assert_eq!((counts, &report["left"], code), ([3, 1, 3].map(Some), &json!([]), 0));
    assert_eq!(fixture.batches.take(), [2, 1]);
    assert_eq!(fixture.read_envelope("below/large", "a", b""), (PRIMARY, large));
    assert_eq!(fixture.read_envelope("empty", "b", b""), (PRIMARY, Vec::new()));
    assert_eq!(fs::metadata(fixture.path("small")).unwrap().mode() & 0o777, 0o440);
    assert_eq!(fixture.run("").0["current"], 4);
    assert!(fixture.batches.borrow().is_empty());

    for reencrypted in [3, 0] {
        assert_eq!(
            fixture.run("--key a --to-key b --to-aad new --new-data-key").0["reencrypted"],
            reencrypted
        );
        assert_eq!(fixture.read_envelope("small", "b", b"new"), (PRIMARY, b"small".to_vec()));
    }
    assert!(!fs::read(fixture.path("below/large")).unwrap().ends_with(&before[200..]));
}

#[test]
fn a_file_that_got_only_a_new_header_gets_a_new_data_key_once() {
    let fixture = Fixture::new();
    fixture.write_envelope("moved", "a", 1, b"moved");
    fixture.write_envelope("current", "a", PRIMARY, b"current");
    fs::write(fixture.path("rows.JSONL"), "{}").unwrap();
    assert_eq!(fixture.run("").0["skipped_for_pointer"], 1);
    let chunk = || fs::read(fixture.path("moved")).unwrap().last_chunk::<16>().copied();
    let before = chunk();
    for reencrypted in [1, 0] {
        assert_eq!(fixture.run("--new-data-key").0["reencrypted"], reencrypted);
    }
    assert_ne!(chunk(), before);
    assert_eq!(fixture.read_envelope("moved", "a", b""), (PRIMARY, b"moved".to_vec()));
}

#[test]
fn failed_rewrite_leaves_the_file_unchanged() {
    let fixture = Fixture::new();
    for name in ["cut", "linked", "sound"] {
        fixture.write_envelope(name, "a", 1, &vec![1; 200_000]);
    }
    fixture.write_envelope("foreign", "z", 1, b"");
    let cut = fs::read(fixture.path("cut")).unwrap()[..150_000].to_vec();
    fs::write(fixture.path("cut"), &cut).unwrap();
    fs::hard_link(fixture.path("linked"), fixture.path("linked too")).unwrap();

    let (failed_report, code) = fixture.run("--key a --aad wrong");
    assert_eq!((&failed_report["left"], code), (&left("a", 3), 2));
    let (report, code) = fixture.run("--new-data-key");
    assert_eq!((&report["left"], &report["reencrypted"], code), (&left("a", 2), &json!(1), 1));
    let failures = report["failures"].to_string();
    for expected in ["does not open", "2 hard links", "does not belong to a key"] {
        assert!(failures.contains(expected), "{failures}");
    }
    assert!(fs::read(fixture.path("cut")).unwrap() == cut);
    assert_eq!(fixture.file_count(), 5, "no temporary file is left");
}

#[test]
fn only_ciphertexts_change_in_json_lines() {
    let fixture = Fixture::new();
    let around = [
        "\u{feff}{ \"n\": 1.50e0, \"id\": 7,\t\"z\": [\"",
        "\"], \"c\" : \"",
        "\" }\r\n\r\n{\"c\": null}\nno json\n{\"c\": 5}\n{\"é\":\"\\u00e9\",\"id\":\"x\",\"c\":\"",
        "\"}",
    ];
    let values = [("b", "7"), ("a", "7"), ("a", "x")];
    let mut text = around[0].to_owned();
    for ((key, aad), after) in values.iter().zip(&around[1..]) {
        // Some JSON writers escape characters unnecessarily.
        text += &encrypted(key, 1, aad.as_bytes(), b"secret").to_string().replace('A', "\\u0041");
        text += after;
    }
    fs::write(fixture.path("rows.jsonl"), &text).unwrap();
    fs::write(fixture.path("rows.txt"), &text).unwrap();

    let (report, code) = fixture.run("--pointer /c --pointer /z/0 --aad-pointer /id");
    assert_eq!((&report["reencrypted"], &report["skipped_files"], code), (&json!(3), &json!(1), 1));
    assert_eq!([&report["failures"][0]["line"], &report["failures"][1]["line"]], [4, 5]);
    let written = fs::read_to_string(fixture.path("rows.jsonl")).unwrap();
    let mut rest = written.strip_prefix(around[0]).unwrap();
    for ((key, aad), after) in values.iter().zip(&around[1..]) {
        let ciphertext;
        (ciphertext, rest) = rest.split_once(after).unwrap();
        let ciphertext = Bytes64::parse(ciphertext).unwrap().0;
        assert_eq!(Header::parse(&ciphertext).unwrap().version, PRIMARY);
        assert_eq!(decrypted(key, aad.as_bytes(), &ciphertext).unwrap(), b"secret");
    }
    assert_eq!(rest, "");
}

#[test]
fn interrupted_run_keeps_its_progress() {
    let fixture = Fixture::new();
    fixture.write_rows(std::iter::repeat_n(1, 3_500));
    fixture.before_batch.set(|_, before| match before {
        0 => Ok(()),
        _ => Err(Error::Unreachable { tried: Vec::new(), maybe_done: false }),
    });
    let (report, code) = fixture.run("--pointer /c");
    assert_eq!(
        (&report["reencrypted"], &report["complete"], code),
        (&json!(1_000), &json!(false), 3)
    );

    fixture.before_batch.set(|fixture, _| {
        fixture.interrupted.store(true, Ordering::Relaxed);
        Ok(())
    });
    let (report, code) = fixture.run("--pointer /c");
    assert_eq!(
        (&report["reencrypted"], &report["complete"], code),
        (&json!(1_000), &json!(false), 1)
    );

    fixture.interrupted.store(false, Ordering::Relaxed);
    fixture.before_batch.set(|_, _| Ok(()));
    let (report, code) = fixture.run("--pointer /c");
    assert_eq!(
        (&report["reencrypted"], &report["current"], code),
        (&json!(1_500), &json!(2_000), 0)
    );
    assert_eq!(fixture.batches.take(), [1_000, 1_000, 1_000, 500]);
}

#[test]
fn concurrent_append_is_not_lost() {
    let fixture = Fixture::new();
    fixture.write_rows([1].into_iter());
    fixture.before_batch.set(|fixture, _| {
        let mut file =
            fs::OpenOptions::new().append(true).open(fixture.path("rows.jsonl")).unwrap();
        file.write_all(b"{}\n").unwrap();
        Ok(())
    });
    let (report, code) = fixture.run("--pointer /c");
    assert_eq!((&report["left"], &report["reencrypted"], code), (&left("a", 1), &json!(0), 1));
    assert!(fs::read(fixture.path("rows.jsonl")).unwrap().ends_with(b"}\n{}\n"));
    assert_eq!(fixture.file_count(), 1);
}

#[test]
fn overlong_line_is_copied_and_reported() {
    let fixture = Fixture::new();
    fixture.write_rows([1].into_iter());
    let long = [vec![b'['; lines::LINE_MAX + 9], b"\n".to_vec()].concat();
    let before = [long.clone(), fs::read(fixture.path("rows.jsonl")).unwrap()].concat();
    fs::write(fixture.path("rows.jsonl"), &before).unwrap();
    let (report, code) = fixture.run("--pointer /c");
    assert_eq!((&report["reencrypted"], &report["failed"], code), (&json!(1), &json!(1), 1));
    let after = fs::read(fixture.path("rows.jsonl")).unwrap();
    assert!(after.starts_with(&long) && after.len() == before.len() && after != before);
}

#[test]
fn unmatched_pointer_fails() {
    let fixture = Fixture::new();
    fixture.write_rows([1].into_iter());
    assert_eq!(fixture.run("--pointer /d --dry-run").1, 1);
    assert_eq!(fixture.run("--pointer /c --dry-run").1, 0);
}

#[test]
fn invalid_arguments_are_rejected_before_starting() {
    for (args, expected) in [
        (". --key a --to-aad x", "another --to-key"),
        ("- --pointer /c", "stdin"),
        (". /dev/null", "neither a file nor a directory"),
    ] {
        let failed_report = check(&parse_args(args)).unwrap_err().to_string();
        assert!(failed_report.contains(expected), "{failed_report}");
    }
}
