//! Tests the Docker images and the Compose file on a real Docker engine, starting from a fresh
//! clone.

use std::collections::BTreeSet;
use std::fs;
use std::time::Duration;

use chaos_tests::containers::{Checkout, Containers, docker, enter, run, toolchain, try_run};
use chaos_tests::random::Random;
use chaos_tests::workload::{Load, LoadSize};
use tokio::time::Instant;

use super::manual::Manual;
use super::packaging::release_image;
use crate::e2e::support::{check_history, clients, count_lost, figure, size, until};

const BOOTSTRAP_TIMEOUT: Duration = Duration::from_mins(1);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_fresh_clone_becomes_a_cluster_that_outlives_its_nodes() {
    if !enter(module_path!(), "a_fresh_clone_becomes_a_cluster_that_outlives_its_nodes") {
        return;
    }
    let seed = Random::seed();
    let checkout = Checkout::fresh();
    run(&mut checkout.compose(&["build"]));

    let started = Instant::now();
    run(&mut checkout.compose(&["up", "--detach"]));
    let instructions = checkout.await_ready();
    let bootstrap_time = started.elapsed();
    figure("from nothing to three voters", format!("{:.1} s", bootstrap_time.as_secs_f64()));
    assert!(bootstrap_time < BOOTSTRAP_TIMEOUT, "bootstrap took {bootstrap_time:?}");
    let cluster = Containers::new(&checkout, "docker");
    let status = cluster.client().cluster().await.expect("the node responds");
    let zones = status.nodes.iter().filter_map(|node| node.zone.as_deref());
    assert_eq!(zones.collect::<BTreeSet<_>>().len(), 3);
    assert_eq!((status.survives.nodes, status.survives.zones), (1, 1));

    let output = checkout.run_script(&commands(&instructions));
    assert!(
        output.contains("attack at dawn"),
        "as `ready` says:\n{instructions}\nthe answer:\n{output}"
    );
    let leader = cluster.leader().await;
    let tour = format!(
        ". docker/env
            echo 'attack at noon' > noon.txt
            strongroom encrypt --key demo noon.txt --out noon.sealed
            docker compose kill n{}
            strongroom decrypt noon.sealed",
        leader + 1
    );
    assert!(checkout.run_script(&tour).ends_with("attack at noon\n"));
    cluster.start(leader);
    cluster.await_serving(leader).await;

    let rounds = size("CHAOS_ROUNDS", 1);
    let load_size = LoadSize { keys: size("CHAOS_KEYS", 20), values: size("CHAOS_VALUES", 1500) };
    let mut load = Load::values(&cluster, clients(4), load_size, seed);
    let acknowledged = load.acknowledged.clone();
    let mut due = 0;
    for _ in 0..rounds {
        for fault in [Fault::Kill, Fault::Disconnect] {
            due += load_size.values / (2 * rounds + 1);
            until("encrypts succeed", Duration::from_mins(2), || acknowledged.size().1 >= due)
                .await;
            let node = match fault {
                Fault::Kill => cluster.leader().await,
                Fault::Disconnect => (cluster.leader().await + 1) % 3,
            };
            match fault {
                Fault::Kill => cluster.kill(node),
                Fault::Disconnect => cluster.disconnect(node),
            }
            let meanwhile = (acknowledged.size().1 + 50).min(load_size.values);
            until("two nodes keep serving", Duration::from_mins(2), || {
                acknowledged.size().1 >= meanwhile
            })
            .await;
            match fault {
                Fault::Kill => cluster.start(node),
                Fault::Disconnect => cluster.connect(node),
            }
            cluster.await_serving(node).await;
        }
    }
    until("the workload completes", Duration::from_mins(5), || {
        acknowledged.size().1 >= load_size.values
    })
    .await;
    load.stop().await;
    let missing = count_lost(&cluster, &load, 0).await;
    figure("nodes killed and nodes disconnected", rounds);
    figure("values acknowledged", acknowledged.size().1);
    figure("acknowledged and lost", missing);
    check_history("containers", seed, &load.recorder.history());
    assert_eq!(missing, 0, "acknowledged keys and values must be usable through every node");

    run(&mut checkout.compose(&["down"]));
    run(&mut checkout.compose(&["up", "--detach"]));
    checkout.await_ready();
    let again = cluster.client().cluster().await.expect("the node responds");
    assert_eq!(again.cluster_id, status.cluster_id);
    assert_eq!(count_lost(&cluster, &load, 100).await, 0, "after `down` and `up`");
}

#[derive(Clone, Copy)]
enum Fault {
    Kill,
    Disconnect,
}

/// Extracts the shell commands, which are the indented lines, from printed instructions.
fn commands(instructions: &str) -> String {
    instructions.lines().filter_map(|line| line.strip_prefix("    ")).collect::<Vec<_>>().join("\n")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_release_image_runs_the_tour_and_compose() {
    if !enter(module_path!(), "the_release_image_runs_the_tour_and_compose") {
        return;
    }
    let checkout = Checkout::fresh();
    let name = format!("strongroom:{}", env!("CARGO_PKG_VERSION"));
    let inspect = |format: &str| run(&mut docker(&["image", "inspect", "--format", format, &name]));
    let settings = || {
        let fields = ["User", "Env", "Entrypoint", "Cmd", "ExposedPorts", "Volumes", "Healthcheck"];
        fields.map(|field| inspect(&format!("{{{{json .Config.{field}}}}}")))
    };
    run(&mut checkout.build("strongroom", &name));
    let of_dockerfile = settings();
    run(&mut docker(&["image", "rm", &name]));

    let archive = release_image();
    fs::copy(&archive, checkout.path().join(archive.file_name().unwrap())).unwrap();
    checkout.run_script(&Manual::read("operating/deploy.md", "The image").next("sh"));
    assert_eq!(settings(), of_dockerfile);
    let image_id = inspect("{{.Id}}");

    until("the cluster is ready", BOOTSTRAP_TIMEOUT, || {
        checkout.run_script("docker logs demo 2>&1").contains("source ")
    })
    .await;
    let tour = Manual::read("../README.md", "A tour").next("sh");
    let script = format!(
        "id -u
        trap 'echo failed: $BASH_COMMAND' ERR
        {tour}"
    );
    let output = try_run(&mut docker(&["exec", "demo", "bash", "-c", &script]));
    run(&mut docker(&["stop", "demo"]));
    let output = output.unwrap();
    let results =
        output.lines().filter(|line| line.starts_with("failed:") || line.contains("dawn"));
    assert!(output.starts_with("65532\n"), "{output}");
    assert!(results.eq(["attack at dawn", "failed: strongroom decrypt plan.sealed"]), "{output}");

    run(&mut checkout.compose(&["up", "--detach"]));
    let output = checkout.run_script(&commands(&checkout.await_ready()));
    assert!(output.contains("attack at dawn"), "{output}");
    assert_eq!(inspect("{{.Id}}"), image_id, "Compose must not build another image");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_lean_image_has_no_shell() {
    if !enter(module_path!(), "the_lean_image_has_no_shell") {
        return;
    }
    let checkout = Checkout::fresh();
    run(checkout.build("lean", "strongroom:lean").env("DOCKER_BUILDKIT", "1"));
    let version = run(&mut docker(&["run", "--rm", "--read-only", "strongroom:lean", "--version"]));
    assert!(version.starts_with("strongroom "), "{version}");
    let shell = try_run(&mut docker(&["run", "--rm", "--entrypoint", "sh", "strongroom:lean"]));
    assert!(
        shell.is_err_and(|error| error.to_string().contains("not found")),
        "the lean image has a shell"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn softhsm_tokens_found_a_cluster_of_their_own() {
    if !enter(module_path!(), "softhsm_tokens_found_a_cluster_of_their_own") {
        return;
    }
    let checkout = Checkout::fresh().with_softhsm();
    run(&mut checkout.compose(&["build"]));
    run(&mut checkout.compose(&["up", "--detach"]));
    let output = checkout.run_script(&commands(&checkout.await_ready()));
    assert!(output.contains("attack at dawn"), "{output}");
    let cluster = Containers::new(&checkout, "docker/softhsm");
    for node in cluster.client().cluster().await.expect("the node responds").nodes {
        assert_eq!(node.hsm.map(|hsm| hsm.kind.to_string()).as_deref(), Some("pkcs11"));
    }
}

/// Builds the image with a real Rust toolchain, then rebuilds it after a source change.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "compiles a release twice: `cargo xtask measure image`"]
async fn the_image_compiles() {
    if !enter(module_path!(), "the_image_compiles") {
        return;
    }
    let checkout = Checkout::fresh();
    let base = format!("BUILD_BASE={}", toolchain());
    let build = || {
        let started = Instant::now();
        let mut command = checkout.build("strongroom", "strongroom:compiled");
        run(command.args(["--build-arg", &base]).env("DOCKER_BUILDKIT", "1"));
        started.elapsed().as_secs()
    };
    figure("compiled with its dependencies", format!("{} s", build()));
    let source = checkout.path().join("node/src/main.rs");
    let text = fs::read_to_string(&source).expect("a source");
    fs::write(source, text + "// changed\n").expect("a source");
    figure("compiled after a change", format!("{} s", build()));

    let shell = ["run", "--rm", "--entrypoint", "sh", "strongroom:compiled", "-ec"];
    let run_in_image = |script: &str| run(docker(&shell).arg(script));
    assert!(run_in_image("strongroom --version").starts_with("strongroom "));
    let sbom = run_in_image("cat /usr/local/share/sbom/strongroom.cdx.json");
    let sbom: serde_json::Value = serde_json::from_str(&sbom).expect("CycloneDX");
    let components = sbom["components"].as_array().expect("components");
    figure("components in the bill of materials", components.len());
    assert!(components.iter().any(|component| component["name"] == "rustls"));
    assert!(run_in_image("ls /licenses").lines().any(|name| name.starts_with("rustls-")));
    let size = run(&mut docker(&["image", "inspect", "--format={{.Size}}", "strongroom:compiled"]));
    figure(
        "size of the image",
        format!("{} MB", size.trim().parse::<u64>().expect("bytes") / 1_000_000),
    );
}
