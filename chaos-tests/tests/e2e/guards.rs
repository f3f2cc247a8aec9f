//! Runs the tests in `chaos-tests/guards`, which look for ways around a guard in all protocols.

use std::fs;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use chaos_tests::joining_node::output_text;

use crate::e2e::support::pytest::{pytest, pytest_on};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_known_route_bypasses_a_guard() {
    pytest("guards", "test_cases.py", 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn backup_before_use_holds_in_every_protocol() {
    let mut cluster =
        DevCluster::start(&ClusterOptions { nodes: 3, ..ClusterOptions::default() }).await;
    let home = cluster.ca.parent().unwrap().to_owned();
    let cli = async |line: &str| {
        let mut command = cluster.cli_command(&line.split(' ').collect::<Vec<_>>());
        command.current_dir(&home).output().await.unwrap()
    };
    let rejected = output_text(&cli("cluster settings --backup-before-use true").await);
    assert!(rejected.contains("[backup]"), "{rejected}");
    let recipient = String::from_utf8(cli("backup keygen --out identity").await.stdout).unwrap();
    let folder = home.join("shared-backups");
    fs::create_dir(&folder).unwrap();
    let section = format!(
        "\n[backup]\ninterval = '1h'\nfolder = '{}'\nrecipients = ['{}']\n",
        folder.display(),
        recipient.trim()
    );
    for node in 0..cluster.nodes.len() {
        let config = &cluster.nodes[node].config;
        fs::write(config, fs::read_to_string(config).unwrap() + &section).unwrap();
        cluster.kill(node);
        cluster.restart(node).await;
    }
    pytest_on(&cluster, "STRONGROOM_PROTOCOL_PYTHON", "guards", "test_backup_before_use.py");
}

mod sequences {
    macro_rules! tests {
        ($($name:ident),+) => {$(
            #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
            async fn $name() {
                let test = concat!("test_sequences.py::test_", stringify!($name));
                super::pytest("guards", test, 1).await;
            }
        )+};
    }

    tests!(
        every_operation_has_a_generator,
        without_a_guard_every_generator_works_and_every_effect_is_seen,
        a_forbid_of_a_group_prevents_its_effect,
        no_other_operation_uses_or_changes_a_cas_key,
        an_aws_deny_prevents_its_effect,
        a_certificate_revokes_only_its_own_keys,
        one_person_achieves_nothing_that_a_rule_covers,
        an_approver_of_one_namespace_widens_nothing_outside_it
    );
}
