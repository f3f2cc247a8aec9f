//! Compares the Rust client's envelopes with the bare cipher, and its files and the command line
//! with `age`.
//!
//! `BENCH_MIB` sets the size of the large file, and `BENCH_ROUNDS` the rounds. With 5 or more
//! rounds, a missed threshold fails the run.

use std::fs::{self, File};
use std::hint::black_box;
use std::io::{self, BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Command, ExitCode, Stdio};
use std::time::{Duration, Instant};

use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use benches::cluster::{command_line, env_or};
use benches::report::{Spread, report_thresholds};
use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use client::formats::file::CHUNK_BYTES;
use client::{CacheLimits, EnvelopeItem, Envelopes, FileOptions};
use wire::CreateKey;

const ROUNDS_FULL: usize = 5;
const MESSAGES: u32 = 100_000;
const COMMANDS: u32 = 50;

#[tokio::main(flavor = "current_thread")]
pub(crate) async fn main() -> ExitCode {
    let rounds = env_or("BENCH_ROUNDS", 1_usize);
    let cluster = DevCluster::start(&ClusterOptions::default()).await;
    let key = CreateKey { name: "customer-17".into(), ..CreateKey::default() };
    cluster.client().create_key(&key).await.expect("a key");
    let limits = CacheLimits { max_uses: 1_000_000, ..CacheLimits::new(Duration::from_hours(1)) };
    let envelopes = cluster.client().envelopes(Some(limits)).expect("the limits are valid");

    let mut envelope: f64 = 0.0;
    for size in [64, 4096] {
        envelope = envelope.max(messages(&envelopes, &vec![7; size], rounds).await);
    }
    let folder = tempfile::tempdir().expect("a temporary folder");
    let files = Files::create(&cluster, folder.path());
    let stream = files.large(&envelopes, rounds).await;
    let small = files.small(rounds).await;
    let thresholds = [
        ("a cached envelope costs at most twice the bare cipher", envelope <= 2.0),
        ("streams are at least as fast as age", stream <= 1.0),
        ("encrypting a few bytes takes at most 2.5 times as long as with age", small <= 2.5),
    ];
    report_thresholds(&thresholds, rounds >= ROUNDS_FULL)
}

/// Times both sides in turns, prints the result, and returns the median ratio.
async fn compare(
    name: &str,
    rounds: usize,
    calls: u32,
    mut ours: impl AsyncFnMut(),
    mut baseline: impl FnMut(),
) -> f64 {
    let mut measured = Vec::new();
    for _ in 0..rounds {
        let start = Instant::now();
        for _ in 0..calls {
            ours().await;
        }
        let middle = Instant::now();
        for _ in 0..calls {
            baseline();
        }
        let micros = |time: Duration| time.as_secs_f64() * 1e6 / f64::from(calls);
        measured.push([micros(middle - start), micros(middle.elapsed())]);
    }
    let [ours, baseline] = [0, 1].map(|side| Spread::of(measured.iter().map(|round| round[side])));
    let ratio = Spread::of(measured.iter().map(|[ours, baseline]| ours / baseline));
    println!(
        "FIGURE {name}: µs, µs of the baseline, ratio = {:.2}, {:.2}, {}",
        ours.median,
        baseline.median,
        ratio.format(2)
    );
    ratio.median
}

/// Returns the worse ratio of encrypting and decrypting to the bare cipher with a random nonce.
async fn messages(envelopes: &Envelopes, plaintext: &[u8], rounds: usize) -> f64 {
    let cipher = LessSafeKey::new(UnboundKey::new(&AES_256_GCM, &[7; 32]).expect("32 bytes"));
    let bare = || {
        let mut nonce = [0; 12];
        crypto::random(&mut nonce).expect("random bytes");
        let mut message = Vec::with_capacity(plaintext.len() + 16);
        message.extend_from_slice(plaintext);
        let nonce = Nonce::assume_unique_for_key(nonce);
        cipher.seal_in_place_append_tag(nonce, Aad::from(b"row 1"), &mut message).expect("sealed");
        black_box(message);
    };
    let message = EnvelopeItem {
        key: "customer-17",
        data: plaintext,
        aad: b"cards",
        local_aad: b"row 1",
        ..EnvelopeItem::default()
    };
    let stored = envelopes.encrypt(&message).await.expect("an envelope");
    let stored = EnvelopeItem { data: &stored, ..message };
    let name = |call| format!("{call} a cached envelope of {} bytes", plaintext.len());
    let encrypt = async || drop(black_box(envelopes.encrypt(&message).await.expect("an envelope")));
    let decrypt = async || drop(black_box(envelopes.decrypt(&stored).await.expect("a plaintext")));
    let encrypting = compare(&name("encrypt"), rounds, MESSAGES, encrypt, bare).await;
    encrypting.max(compare(&name("decrypt"), rounds, MESSAGES, decrypt, bare).await)
}

/// A large and a small file, each also encrypted by both programs. Timed output is discarded, so
/// that the disk does not count.
struct Files<'a> {
    cluster: &'a DevCluster,
    folder: &'a Path,
}

impl<'a> Files<'a> {
    fn create(cluster: &'a DevCluster, folder: &'a Path) -> Self {
        let large = vec![7; env_or("BENCH_MIB", 4_usize) << 20];
        fs::write(folder.join("large"), large).expect("the file is written");
        fs::write(folder.join("small"), "secret").expect("the file is written");
        let files = Self { cluster, folder };
        files.run(Command::new("age-keygen").stderr(Stdio::null()), "-o identity");
        for name in ["large", "small"] {
            files.age(&format!("--encrypt -i identity -o {name}.age {name}"));
            files.strongroom(&format!("encrypt --key customer-17 --out {name}.sealed {name}"));
        }
        files
    }

    async fn large(&self, envelopes: &Envelopes, rounds: usize) -> f64 {
        let options = FileOptions::default();
        let open = |name| File::open(self.folder.join(name)).expect("the file opens");
        let write = async || {
            let writer = envelopes.writer("customer-17", io::sink(), &options).await;
            let mut writer = writer.expect("a writer");
            copy(BufReader::with_capacity(CHUNK_BYTES, open("large")), &mut writer);
            writer.finish().expect("the last chunk");
        };
        let read = async || {
            let reader = envelopes.reader("customer-17", open("large.sealed"), &options).await;
            copy(reader.expect("a reader"), &mut io::sink());
        };
        let age_encrypt = || self.age("--encrypt -i identity large");
        let age_decrypt = || self.age("--decrypt -i identity large.age");
        let encrypt = async || self.strongroom("encrypt --key customer-17 large");
        let decrypt = async || self.strongroom("decrypt large.sealed");
        let ratios = [
            compare("writer, large file", rounds, 1, write, age_encrypt).await,
            compare("reader, large file", rounds, 1, read, age_decrypt).await,
            compare("strongroom encrypt, large file", rounds, 1, encrypt, age_encrypt).await,
            compare("strongroom decrypt, large file", rounds, 1, decrypt, age_decrypt).await,
        ];
        ratios.into_iter().fold(0.0, f64::max)
    }

    async fn small(&self, rounds: usize) -> f64 {
        let identity = fs::read_to_string(self.folder.join("identity")).expect("the identity");
        let recipient = identity.split_whitespace().find(|word| word.starts_with("age1"));
        let age_encrypt = format!("-r {} small", recipient.expect("a comment has the recipient"));
        let decrypt = async || self.strongroom("decrypt small.sealed");
        let age_decrypt = || self.age("--decrypt -i identity small.age");
        compare("strongroom decrypt, six bytes", rounds, COMMANDS, decrypt, age_decrypt).await;
        let encrypt = async || self.strongroom("encrypt --key customer-17 small");
        let age_encrypt = || self.age(&age_encrypt);
        compare("strongroom encrypt, six bytes", rounds, COMMANDS, encrypt, age_encrypt).await
    }

    fn age(&self, arguments: &str) {
        self.run(&mut Command::new("age"), arguments);
    }

    fn strongroom(&self, arguments: &str) {
        self.run(&mut command_line(self.cluster), arguments);
    }

    fn run(&self, command: &mut Command, arguments: &str) {
        command.args(arguments.split(' ')).current_dir(self.folder).stdout(Stdio::null());
        assert!(command.status().expect("the program runs").success(), "{arguments}");
    }
}

fn copy(mut source: impl BufRead, target: &mut impl Write) {
    while let piece @ [_, ..] = source.fill_buf().expect("the file is read") {
        target.write_all(black_box(piece)).expect("the piece is written");
        let count = piece.len();
        source.consume(count);
    }
}
