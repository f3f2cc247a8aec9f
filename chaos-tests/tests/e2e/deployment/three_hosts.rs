//! Follows "Three hosts" in docs/reference/manual-setup.md verbatim on simulated hosts, destroys them,
//! and follows "Restore a backup" in docs/operating/recovery.md on new ones.

use std::fs;
use std::time::Duration;

use chaos_tests::dev_cluster::binary;
use chaos_tests::hosts::Hosts;
use chaos_tests::joining_node::output_text;
use chaos_tests::requirements::tool;
use serde_json::Value;
use tokio::time::{Instant, sleep};

use crate::e2e::deployment::helm::expect_stdout;
use crate::e2e::deployment::manual::{Manual, repository_file};
use crate::e2e::support::figure;

const NAMES: [&str; 3] = ["kms-1.example", "kms-2.example", "kms-3.example"];
const WAIT_TIMEOUT: Duration = Duration::from_mins(1);
/// Runs the CLI as the guide's application, with the addresses and the CA of the first cluster.
const APPLICATION: &str = "STRONGROOM_TOKEN=$(cat billing.token) strongroom";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_documented_three_host_setup_survives_losing_every_host() {
    let mut guide = Manual::read("reference/manual-setup.md", "Three hosts");
    let hosts = Hosts::start(&NAMES, &binary()).await;
    let recipient = expect_stdout(&hosts.run_on_workstation(&guide.next("sh")).await);
    prepare_hosts(&hosts, &mut guide, recipient.trim()).await;
    start_cluster(&hosts, &mut guide).await;
    for _step in ["tokens", "audit sink", "recovery kit", "backup and drill"] {
        operate(&hosts, &guide.next("sh")).await;
    }
    prometheus_scrapes_every_node(&hosts, &guide.next("yaml")).await;
    operate(&hosts, &guide.next("sh")).await;
    let doctor = operate(&hosts, "strongroom doctor -o json").await;
    let doctor: Value = serde_json::from_str(&doctor).expect("JSON");
    let findings = doctor["findings"].as_array().expect("a list");
    let ids: Vec<_> = findings.iter().map(|finding| finding["id"].as_str()).collect();
    assert_eq!(ids, [Some("software_hsm")], "{doctor:#}");
    let scheduled = "for n in 1 2 3; do ssh kms-$n.example ls /var/backups/strongroom; done";
    await_output(&hosts, scheduled, |files| files.contains(".age\n")).await;

    expect_stdout(&hosts.run_on(NAMES[1], &guide.next("sh")).await);
    assert!(operate(&hosts, "strongroom status").await.contains("kms-2"));
    operate(&hosts, &format!("echo order 17 | {APPLICATION} encrypt --key orders > order")).await;
    guide.assert_finished();

    // Only the workstation's files survive.
    let saved = tempfile::tempdir().expect("a folder");
    fs::rename(hosts.workstation(), saved.path().join("files")).expect("moved");
    drop(hosts);
    let hosts = Hosts::start(&NAMES, &binary()).await;
    fs::rename(saved.path().join("files"), hosts.workstation()).expect("moved");
    restore(&hosts, recipient.trim()).await;
}

/// Follows the guide from the bootstrap files up to the first start.
async fn prepare_hosts(hosts: &Hosts, guide: &mut Manual, recipient: &str) {
    expect_stdout(&hosts.run_on_workstation(&guide.next("sh")).await);
    let prepare = guide.next("sh") + &guide.next("sh");
    let config = guide.next("toml").replace("age1...", recipient);
    let probe = guide.next("sh");
    for (name, zone) in NAMES.iter().zip(["a", "b", "c"]) {
        let etc = hosts.root(name).join("etc");
        let unit = repository_file("packaging/systemd/strongroom.service");
        fs::copy(unit, etc.join("systemd/system/strongroom.service")).expect("copied");
        expect_stdout(&hosts.run_on(name, &prepare).await);
        fs::write(etc.join("strongroom/node.toml"), host_config(&config, name, zone))
            .expect("written");
        expect_stdout(&hosts.run_on(name, &probe).await);
    }
    let verify = "systemd-analyze verify --man=no /etc/systemd/system/strongroom.service 2>&1";
    println!("{}", expect_stdout(&hosts.run_on(NAMES[0], verify).await));
}

async fn start_cluster(hosts: &Hosts, guide: &mut Manual) {
    let start = guide.next("sh");
    let started = Instant::now();
    for name in NAMES {
        expect_stdout(&hosts.run_on(name, &start).await);
    }
    expect_stdout(&hosts.run_on_workstation(&guide.next("sh")).await);
    await_lines(hosts, "strongroom status", &guide.next("text")).await;
    figure("three hosts are a cluster after", format!("{:.1} s", started.elapsed().as_secs_f64()));
}

async fn prometheus_scrapes_every_node(hosts: &Hosts, config: &str) {
    let folder = hosts.workstation().join("monitoring");
    fs::create_dir(&folder).expect("created");
    fs::write(folder.join("prometheus.yml"), config).expect("written");
    fs::copy(repository_file("helm/strongroom/alerts.yaml"), folder.join("alerts.yaml"))
        .expect("copied");
    let script = "cd monitoring
        promtool check config prometheus.yml
        timeout 120 prometheus --config.file prometheus.yml --storage.tsdb.path data \
            --web.listen-address 127.0.0.1:9090 &
        until promtool query instant http://127.0.0.1:9090 'count(strongroom_build_info)' |
            grep '=> 3 '; do kill -0 $!; sleep 1; done
        kill $!";
    let programs = tool("STRONGROOM_PROMTOOL").with_file_name("");
    operate(hosts, &format!("PATH=$PATH:'{}'\n{script}", programs.display())).await;
}

async fn restore(hosts: &Hosts, recipient: &str) {
    let mut guide = Manual::read("reference/manual-setup.md", "Three hosts");
    let _backup_keygen = guide.next("sh");
    prepare_hosts(hosts, &mut guide, recipient).await;

    let mut manual = Manual::read("operating/recovery.md", "Restore a backup");
    operate(hosts, &manual.next("sh")).await;
    for _step in ["restore", "start and renew the grant"] {
        expect_stdout(&hosts.run_on(NAMES[0], &manual.next("sh")).await);
    }
    let start = manual.next("sh");
    for name in &NAMES[1..] {
        expect_stdout(&hosts.run_on(name, &start).await);
    }
    operate(hosts, &manual.next("sh")).await;
    await_lines(hosts, ". ./restored.env; strongroom status", "survives 1 node, 1 zone").await;

    let decrypt = format!("{APPLICATION} decrypt order");
    let rejected = hosts.run_on_workstation(&format!(". ./strongroom.env; {decrypt}")).await;
    assert_eq!(rejected.status.code(), Some(2), "it is suspended: {}", output_text(&rejected));
    operate(hosts, &format!(". ./restored.env\n{}", manual.next("sh"))).await;
    assert_eq!(operate(hosts, &decrypt).await, "order 17\n");
    manual.assert_finished();
}

/// Runs a script on the workstation, with the variables that the guide has set there.
async fn operate(hosts: &Hosts, script: &str) -> String {
    let output = hosts.run_on_workstation(&format!(". ./strongroom.env\n{script}")).await;
    assert!(output.status.success(), "{script}\n{}", output_text(&output));
    expect_stdout(&output)
}

async fn await_lines(hosts: &Hosts, script: &str, expected: &str) {
    let has_all = |output: &str| {
        let lines = normalized_lines(output);
        normalized_lines(expected).iter().all(|line| lines.contains(line))
    };
    await_output(hosts, script, has_all).await;
}

async fn await_output(hosts: &Hosts, script: &str, is_expected: impl Fn(&str) -> bool) {
    let deadline = Instant::now() + WAIT_TIMEOUT;
    loop {
        let output = operate(hosts, script).await;
        if is_expected(&output) {
            return;
        }
        assert!(Instant::now() < deadline, "`{script}` still prints:\n{output}");
        sleep(Duration::from_millis(200)).await;
    }
}

/// Adapts the manual's example configuration to one host's name and zone.
fn host_config(config: &str, name: &str, zone: &str) -> String {
    let (short, _) = name.split_once('.').expect("it has a domain");
    let lines = config.lines().map(|line| match line.split_once(" = ") {
        Some(("name" | "advertise", _)) => line.replace("kms-1", short) + "\n",
        Some(("zone", _)) => format!("zone = \"{zone}\"\n"),
        _ => format!("{line}\n"),
    });
    lines.collect()
}

/// Splits output into lines with whitespace collapsed, so that column widths do not matter.
fn normalized_lines(text: &str) -> Vec<String> {
    text.lines().map(|line| line.split_whitespace().collect::<Vec<_>>().join(" ")).collect()
}
