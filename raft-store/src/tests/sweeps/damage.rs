//! Corrupts each page of each file of a stopped member in turn, and restarts it with both peers
//! running.
//!
//! The member may be unaffected, repair itself or fail to start. It must never serve different
//! records than its peers, or participate in Raft after losing a vote or an acknowledged entry.

mod case;
mod fixture;
mod leaves;

use std::collections::BTreeMap;
use std::ops::AddAssign;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};

use wal::fault::Random;

use self::case::{CorruptionCase, CorruptionKind, Verdict};
use self::fixture::CorruptionFixture;
use super::size;

#[derive(Clone, Debug, Default)]
struct VerdictCounts {
    intact: u64,
    repaired: u64,
    rejected: u64,
    wrong: u64,
    lost_promise: u64,
    hung: u64,
}

impl VerdictCounts {
    fn count(&mut self, verdict: &Verdict) {
        *match verdict {
            Verdict::Intact => &mut self.intact,
            Verdict::Repaired(_) => &mut self.repaired,
            Verdict::Rejected(_) => &mut self.rejected,
            Verdict::Wrong(_) => &mut self.wrong,
            Verdict::LostPromise => &mut self.lost_promise,
            Verdict::Hung => &mut self.hung,
        } += 1;
    }
}

impl AddAssign<&VerdictCounts> for VerdictCounts {
    fn add_assign(&mut self, other: &VerdictCounts) {
        self.intact += other.intact;
        self.repaired += other.repaired;
        self.rejected += other.rejected;
        self.wrong += other.wrong;
        self.lost_promise += other.lost_promise;
        self.hung += other.hung;
    }
}

type CaseResults = Vec<(CorruptionCase, Verdict)>;

/// Selects the corruption cases for test cluster number `cluster`. Takes every `stride`-th case,
/// and at least one, for each combination of file kind and corruption type, and divides them among
/// the parallel clusters.
fn sample(
    cases: Vec<CorruptionCase>,
    stride: u64,
    (cluster, clusters): (u64, u64),
) -> Vec<CorruptionCase> {
    let mut groups: BTreeMap<_, Vec<CorruptionCase>> = BTreeMap::new();
    for case in cases {
        groups.entry((case.kind, case.damage)).or_default().push(case);
    }
    let mut random = Random(stride);
    let mut taken = Vec::new();
    for ((kind, damage), group) in groups {
        let first = random.below(stride.min(group.len() as u64));
        // Start each group of corruption cases at a different test cluster, so that similar cases
        // run against slightly different files.
        let shift = kind.len() as u64 + damage as u64;
        let mine = |at: u64| at % stride == first && (at / stride + shift) % clusters == cluster;
        taken.extend((0..).zip(group).filter(|(at, _)| mine(*at)).map(|(_, case)| case));
    }
    taken
}

/// Runs the corruption cases assigned to one of the parallel test clusters.
async fn run_shard(cluster: u64, clusters: u64, stride: u64, done: &AtomicU64) -> CaseResults {
    let mut fixture = CorruptionFixture::new().await;
    // As a control, uncorrupted files must be reported as intact before and after the cases.
    fixture.restore();
    assert_eq!(fixture.start().await, Verdict::Intact);
    let mut cases = fixture.cases();
    if let Ok(only) = std::env::var("SWEEP_KIND") {
        cases.retain(|case| case.kind == only);
    }
    let cases = sample(cases, stride, (cluster, clusters));
    let total = cases.len() as u64 * clusters;
    let mut results = Vec::new();
    for case in cases {
        let verdict = fixture.run_case(&case).await;
        results.push((case, verdict));
        let done = done.fetch_add(1, Ordering::Relaxed) + 1;
        if done.is_multiple_of(100) {
            println!("{done} of about {total}");
        }
    }
    fixture.restore();
    assert_eq!(fixture.start().await, Verdict::Intact);
    results
}

#[test]
fn corruption_is_repaired_or_rejected() {
    let stride = size("SWEEP_STRIDE", 30);
    let clusters = size("SWEEP_HOUSES", 2);
    let done = AtomicU64::new(0);
    let results: CaseResults = std::thread::scope(|scope| {
        let shards = (0..clusters).map(|cluster| {
            let done = &done;
            scope.spawn(move || {
                let runtime = tokio::runtime::Builder::new_multi_thread()
                    .worker_threads(1)
                    .enable_all()
                    .build();
                runtime.expect("a runtime").block_on(run_shard(cluster, clusters, stride, done))
            })
        });
        let shards: Vec<_> = shards.collect();
        shards.into_iter().flat_map(|shard| shard.join().expect("no panic")).collect()
    });
    report(&results);
    let failures: Vec<_> = results
        .iter()
        .filter(|(_, verdict)| {
            matches!(verdict, Verdict::Wrong(_) | Verdict::LostPromise | Verdict::Hung)
        })
        .map(|(case, verdict)| format!("{verdict:?}: {case:?}"))
        .collect();
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

/// A negative control for the corruption tests. If a node's disk is rolled back and its startup
/// check with the peers is disabled, the harness must detect that it runs without entries that it
/// acknowledged.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rollback_goes_undetected_without_peers() {
    let mut fixture = CorruptionFixture::new().await;
    let case = CorruptionCase {
        kind: "the whole disk",
        damage: CorruptionKind::OlderCopy,
        path: PathBuf::new(),
        at: 0,
    };
    let expected = crate::OpenError::RolledBack { reporter: String::new(), detail: String::new() };
    assert_eq!(fixture.run_case(&case).await, Verdict::Rejected(fixture::error_variant(&expected)));
    fixture.cluster.hide_members(true);
    assert_eq!(fixture.run_case(&case).await, Verdict::LostPromise);
}

fn report(results: &CaseResults) {
    let mut rows: BTreeMap<(&str, CorruptionKind), VerdictCounts> = BTreeMap::new();
    let mut sources: BTreeMap<(&str, CorruptionKind), BTreeMap<&str, u64>> = BTreeMap::new();
    let mut all = VerdictCounts::default();
    for (case, verdict) in results {
        let mut row = VerdictCounts::default();
        row.count(verdict);
        all += &row;
        *rows.entry((case.kind, case.damage)).or_default() += &row;
        if let Verdict::Repaired(how) | Verdict::Rejected(how) = verdict {
            *sources.entry((case.kind, case.damage)).or_default().entry(how).or_default() += 1;
        }
    }
    for ((kind, damage), row) in &rows {
        let VerdictCounts { intact, repaired, rejected, .. } = row;
        let sources = sources.remove(&(*kind, *damage)).unwrap_or_default();
        let sources: Vec<_> = sources.iter().map(|(how, count)| format!("{how} {count}")).collect();
        println!(
            "FIGURE {kind}, {damage:?} = intact {intact}, repaired {repaired}, refused {rejected} \
             ({})",
            sources.join(", ")
        );
    }
    println!("FIGURE damages = {}", results.len());
    println!("FIGURE intact = {}", all.intact);
    println!("FIGURE repaired = {}", all.repaired);
    println!("FIGURE refused = {}", all.rejected);
    println!("FIGURE silently wrong = {}", all.wrong);
    println!("FIGURE rejoined after losing a vote or an entry = {}", all.lost_promise);
    println!("FIGURE hung = {}", all.hung);
}
