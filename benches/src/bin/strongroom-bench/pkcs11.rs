//! Compares the time of a signature through the PKCS#11 library with one through the API, and reports
//! the size of the stripped library.
//!
//! `STRONGROOM_PKCS11_MODULE` names the library. `BENCH_REQUESTS` sets the signatures of a round, and
//! `BENCH_ROUNDS` the rounds. With 5 or more rounds, a missed threshold fails the run.

use std::process::{Command, ExitCode};
use std::time::Instant;

use benches::cluster::env_or;
use benches::report::{Spread, report_thresholds};
use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use chaos_tests::requirements::tool;
use client::Client;
use cryptoki::context::{CInitializeArgs, CInitializeFlags, Pkcs11};
use cryptoki::mechanism::Mechanism;
use cryptoki::object::{Attribute, ObjectClass};
use cryptoki::session::UserType;
use wire::{Algorithm, CreateKey, Scheme, Sign};

const MODULE: &str = "STRONGROOM_PKCS11_MODULE";
/// Set in the process that measures, whose environment configures the library.
const IS_CHILD: &str = "BENCH_PKCS11_CHILD";
const ROUNDS_FULL: usize = 5;
const MESSAGE: [u8; 64] = [7; 64];

#[tokio::main(flavor = "current_thread")]
pub(crate) async fn main() -> ExitCode {
    if std::env::var_os(IS_CHILD).is_some() {
        return measure().await;
    }
    let cluster =
        DevCluster::start(&ClusterOptions { nodes: 3, ..ClusterOptions::default() }).await;
    let leader = &cluster.nodes[cluster.leader().await].address;
    let mut child = benches::child::command();
    child.env(IS_CHILD, "1").env("STRONGROOM_ADDR", leader);
    child.env("STRONGROOM_CACERT", &cluster.ca).env("STRONGROOM_TOKEN", &cluster.token);
    if child.status().expect("the benchmark starts").success() {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    }
}

async fn measure() -> ExitCode {
    let variable = |name| std::env::var(name).expect("the parent process has set it");
    let builder =
        Client::builder([variable("STRONGROOM_ADDR")]).token(variable("STRONGROOM_TOKEN"));
    let client =
        builder.ca_file(variable("STRONGROOM_CACERT").as_ref()).and_then(client::Builder::build);
    let client = client.expect("a client");
    let library = Pkcs11::new(tool(MODULE)).expect("the library loads");
    library.initialize(CInitializeArgs::new(CInitializeFlags::OS_LOCKING_OK)).expect("it starts");
    let slot = library.get_slots_with_token().expect("a slot")[0];
    let session = library.open_ro_session(slot).expect("a session");
    session.login(UserType::User, None).expect("a login");

    let requests = env_or("BENCH_REQUESTS", 5_u32);
    let rounds = env_or("BENCH_ROUNDS", 1_usize);
    let mut slowest: f64 = 0.0;
    for (algorithm, mechanism, scheme) in [
        (Algorithm::EcdsaP256, Mechanism::EcdsaSha256, Scheme::EcdsaSha256),
        (Algorithm::Rsa2048, Mechanism::Sha256RsaPkcs, Scheme::RsaPkcs1Sha256),
    ] {
        let name = algorithm.to_string();
        let key =
            CreateKey { name: name.clone(), algorithm: Some(algorithm), ..CreateKey::default() };
        client.create_key(&key).await.expect("a key");
        let template =
            [Attribute::Class(ObjectClass::PRIVATE_KEY), Attribute::Label(name.clone().into())];
        let handle = session.find_objects(&template).expect("a search")[0];
        let request = Sign {
            message: Some(MESSAGE.to_vec().into()),
            scheme: Some(scheme),
            ..Sign::default()
        };
        let mut measured = Vec::new();
        for _ in 0..rounds {
            // The two sides alternate after each signature, so that drift affects both alike.
            let mut seconds = [0.0; 2];
            for _ in 0..requests {
                let start = Instant::now();
                client.sign(&name, &request).await.expect("a signature");
                seconds[0] += start.elapsed().as_secs_f64();
                let start = Instant::now();
                session.sign(&mechanism, handle, &MESSAGE).expect("a signature");
                seconds[1] += start.elapsed().as_secs_f64();
            }
            measured.push(seconds.map(|total| total * 1000.0 / f64::from(requests)));
        }
        let [api, through_library] =
            [0, 1].map(|side| Spread::of(measured.iter().map(|round| round[side])).format(2));
        let ratio = Spread::of(measured.iter().map(|[api, library]| library / api));
        println!(
            "FIGURE {name}: ms through the API, through the library = {api}, {through_library}"
        );
        println!("FIGURE {name}: library over API = {}", ratio.format(2));
        slowest = slowest.max(ratio.median);
    }

    let stripped = tempfile::NamedTempFile::new().expect("a temporary file");
    let strip = Command::new("strip").arg("-o").arg(stripped.path()).arg(tool(MODULE)).status();
    assert!(strip.expect("strip runs").success());
    let bytes = std::fs::metadata(stripped.path()).expect("the stripped library").len();
    println!("FIGURE stripped library: bytes = {bytes}");
    let thresholds = [
        ("a signature takes at most 1.2 times as long as through the API", slowest <= 1.2),
        ("the stripped library has at most 6 MB", bytes <= 6_000_000),
    ];
    report_thresholds(&thresholds, rounds >= ROUNDS_FULL)
}
