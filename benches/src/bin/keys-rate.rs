//! On one node, compares signing with a minimal baseline server, and batch encryption with single
//! calls.
//!
//! Configure it with `BENCH_SECONDS` (per measurement) and `BENCH_ROUNDS`. A missed threshold fails
//! the run.

use std::process::ExitCode;
use std::time::Duration;

use benches::bare::{self, Bare, SIGNERS};
use benches::cluster::{size, target};
use benches::load::{Load, Pace, Round, Target};
use benches::report::{Row, Spread, rate, server_cpu_us};
use chaos_tests::dev_cluster::{DevCluster, Plan};
use serde_json::{Value, json};
use wire::{BATCH_MAX, Bytes64};

/// This executable also runs the baseline server, so it uses the same allocator as the real server.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const SERVE: &str = "bare";
/// For each signature algorithm, the minimum requests per CPU second as a fraction of the baseline
/// server's.
const SIGN_BARS: [f64; 3] = [0.4, 0.8, 0.7];
const BATCH_BAR: f64 = 8.0;

#[tokio::main]
async fn main() -> ExitCode {
    if std::env::args().nth(1).as_deref() == Some(SERVE) {
        bare::serve().await;
    }
    let (bare, cluster) =
        (Bare::start(SERVE), DevCluster::start(&Plan { nodes: 1, ..Plan::default() }).await);
    let (bare, node) =
        (Target::new(vec![bare.address], vec![bare.process()], "", &bare.ca), target(&cluster));
    let (bytes, mut holds) = (Bytes64(vec![7; 64]), true);
    for (algorithm, bar) in SIGNERS.into_iter().zip(SIGN_BARS) {
        let _: Value =
            node.ask("/v1/keys", &json!({"name": algorithm, "algorithm": algorithm})).await;
        let load = |target| {
            Load::same(target, &format!("/v1/keys/{algorithm}/sign"), &json!({"message": bytes}))
        };
        let [ours, theirs] = in_turns(
            &format!("sign, {algorithm}"),
            [("one node", &node, load(&node)), ("bare", &bare, load(&bare))],
        )
        .await;
        let ratio = Spread::of_ratios(&theirs, &ours, server_cpu_us);
        println!(
            "FIGURE sign, {algorithm}: requests a CPU second, ratio to bare (bar {bar}) = {}",
            ratio.show(3)
        );
        holds &= ratio.median >= bar;
    }
    let _: Value = node.ask("/v1/keys", &json!({"name": "k"})).await;
    let (item, load) =
        (json!({"plaintext": bytes}), |body: &Value| Load::same(&node, "/v1/keys/k/encrypt", body));
    let batch = load(&json!({"batch": vec![&item; BATCH_MAX]}));
    let [batches, singles] =
        in_turns("encrypt", [("batches", &node, batch), ("single calls", &node, load(&item))])
            .await;
    let items = f64::from(u16::try_from(BATCH_MAX).expect("a thousand"));
    let ratio =
        Spread::of(batches.iter().zip(&singles).map(|(many, one)| items * rate(many) / rate(one)));
    println!(
        "FIGURE encrypt: items/s in batches, ratio to single calls (bar {BATCH_BAR}) = {}",
        ratio.show(1)
    );
    if holds && ratio.median >= BATCH_BAR { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

async fn in_turns(what: &str, pair: [(&str, &Target, Load); 2]) -> [Vec<Round>; 2] {
    let (span, mut measured) =
        (Duration::from_secs_f64(size("BENCH_SECONDS", 0.5)), [Vec::new(), Vec::new()]);
    for round in 0..size("BENCH_ROUNDS", 1_usize) {
        for side in [round % 2, 1 - round % 2] {
            let (_, target, load) = &pair[side];
            measured[side].push(target.drive(load, Pace::Closed, 64, span).await);
        }
    }
    for ((name, ..), rounds) in pair.iter().zip(&measured) {
        let Row { rate, server_cpu_us, .. } = Row::new(name, rounds);
        println!(
            "FIGURE {what}, {name}: requests/s, CPU us/request = {:.0}, {:.1}",
            rate.median, server_cpu_us.median
        );
    }
    measured
}
