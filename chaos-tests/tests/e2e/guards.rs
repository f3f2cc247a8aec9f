//! Runs the tests in `chaos-tests/guards`, which look for ways around a guard in all protocols.

use std::fs;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster, SigningToken};
use chaos_tests::joining_node::output_text;

use crate::e2e::support::pytest::{pytest, pytest_on};

/// The name of the signing token and of the namespace that may use it, as in `world.py`.
const SIGNING_TOKEN: &str = "guards";
/// How many private keys the signing token holds. Each can be linked once. A random sequence of
/// operations links at most 17, and the test of quotas runs two sequences.
const LINKABLE_OBJECTS: u8 = 34;

fn signing_token() -> SigningToken {
    let token = SigningToken::create(SIGNING_TOKEN).unwrap();
    for number in 0..LINKABLE_OBJECTS {
        let id = format!("{number:02x}");
        token.generate("EC:prime256v1", &format!("object-{number}"), &id).unwrap();
    }
    token
}

fn token_section(token: &SigningToken, node: &str) -> String {
    token.section_with(node, &format!("namespaces = ['{SIGNING_TOKEN}']")).unwrap()
}

/// Runs one `FILE::TEST` against a new node that has a signing token.
async fn pytest_with_token(test: &str) {
    let token = signing_token();
    let mut cluster = DevCluster::start(&ClusterOptions::default()).await;
    let section = token_section(&token, &cluster.nodes[0].name);
    cluster.reconfigure(0, |config| config + &section).await;
    pytest_on(&cluster, "STRONGROOM_PROTOCOL_PYTHON", "guards", test);
}

async fn pytest_without_token(test: &str) {
    pytest("guards", test, 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_known_route_bypasses_a_guard() {
    pytest_without_token("test_cases.py").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn approvals_and_evidence_know_every_source_of_access() {
    pytest_without_token("test_evidence.py").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rule_on_new_keys_holds_in_every_protocol() {
    pytest_with_token("test_new_keys.py").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_export_to_a_cloud_is_readable_and_guarded() {
    pytest_without_token("test_cloud_export.py").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn backup_before_use_holds_in_every_protocol() {
    let token = signing_token();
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
        let token_section = token_section(&token, &cluster.nodes[node].name);
        cluster.reconfigure(node, |config| config + &section + &token_section).await;
    }
    pytest_on(&cluster, "STRONGROOM_PROTOCOL_PYTHON", "guards", "test_backup_before_use.py");
}

/// Runs each of the named tests in `$file` with `$run`, against a cluster of its own.
macro_rules! tests {
    ($run:ident, $file:literal: $($name:ident),+) => {$(
        #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
        async fn $name() {
            super::$run(concat!($file, "::test_", stringify!($name))).await;
        }
    )+};
}

mod sequences {
    tests!(pytest_without_token, "test_sequences.py":
        every_operation_has_a_generator,
        no_other_operation_uses_or_changes_a_cas_key
    );
    tests!(pytest_with_token, "test_sequences.py":
        without_a_guard_every_generator_works_and_every_effect_is_seen,
        a_forbid_of_a_group_prevents_its_effect,
        an_aws_deny_prevents_its_effect,
        a_certificate_revokes_only_its_own_keys,
        one_person_achieves_nothing_that_a_rule_covers,
        an_approver_of_one_namespace_widens_nothing_outside_it,
        deletion_protection_prevents_every_destruction,
        recently_used_material_is_not_destroyed,
        a_frozen_namespace_can_only_lose_access,
        no_operation_exceeds_a_quota,
        no_operation_creates_an_exportable_key_if_the_cluster_forbids_it
    );
}

mod uses {
    tests!(pytest_without_token, "test_uses.py": every_guard_and_every_use_is_in_the_matrix);
    tests!(pytest_without_token, "test_uses.py": only_those_whom_who_can_lists_decrypt_with_a_raw_key);
    tests!(pytest_with_token, "test_uses.py":
        every_link_is_guarded_as_an_import,
        every_use_is_guarded_counted_and_visible,
        a_deactivated_or_compromised_key_protects_nothing,
        no_use_needs_a_missing_or_retired_version
    );
}
