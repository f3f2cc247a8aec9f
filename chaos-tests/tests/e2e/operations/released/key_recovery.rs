//! Tests that `key recover` takes keys from the backups of every release.

use chaos_tests::dev_cluster::{DevCluster, binary};
use chaos_tests::isolated;
use serde_json::json;

use super::expectations::{Expectations, assert_protocols, count_verified};
use super::{
    EMBEDDED_0_1, EMBEDDED_0_2, EMBEDDED_0_3, EMBEDDED_0_4, EMBEDDED_0_5, Fixture,
    await_newest_format, await_same_state, shares, text,
};
use crate::e2e::operations::key_recovery::destroy;
use crate::e2e::support::audit::run_cli;
use crate::e2e::support::callers::TestCaller;

archive_tests! {
    a_key_returns_from_a_backup_of_0_1: keys_return(EMBEDDED_0_1, None);
    a_key_returns_from_a_backup_of_0_2: keys_return(EMBEDDED_0_2, None);
    a_key_returns_from_a_backup_of_0_3: keys_return(EMBEDDED_0_3, None);
    a_key_returns_from_a_backup_of_0_4: keys_return(EMBEDDED_0_4, Some("format6.backup"));
    a_key_returns_from_a_backup_of_0_5: keys_return(EMBEDDED_0_5, Some("chain"));
}

/// Destroys and recovers keys of the upgraded cluster. `later_backup` has the keys that the
/// release used as CAs and through Vault's API, AWS KMS, KMIP and XKS.
async fn keys_return(test: &str, fixture: Fixture, later_backup: Option<&str>) {
    let expectations = &fixture.expectations();
    if !isolated::enter(module_path!(), test, expectations.at) {
        return;
    }
    let cluster = DevCluster::reopen(&binary(), &fixture.archive("-clean"), &[]).await;
    await_newest_format(&cluster).await;
    let key = cluster.operator_key.display();
    run_cli(
        &cluster,
        &format!("cluster settings --min-destruction-after 1s --operator-key {key}"),
        0,
    );
    // `key-14` has a disabled version, which must still refuse its ciphertexts.
    for name in ["key-05", "key-14"] {
        destroy_and_recover(&cluster, name, "whole.backup").await;
    }
    if let Some(backup) = later_backup {
        let names = ["v-plain", "v-derived", "from-kmip", "s3"];
        for name in names.into_iter().chain([aws_key(expectations)]) {
            destroy_and_recover(&cluster, name, backup).await;
        }
        ca_returns_without_requesters(&cluster, backup).await;
        assert_protocols(&cluster, expectations, 0).await;
    }
    let values = &expectations.values;
    assert_eq!(count_verified(&cluster, expectations, values).await, values.len());
    await_same_state(&cluster).await;
}

async fn ca_returns_without_requesters(cluster: &DevCluster, backup: &str) {
    let root = TestCaller::root(cluster);
    let path = "/v1/cas/internal/profiles/web";
    let mut profile = root.call(&format!("GET {path}")).await.ok();
    destroy_and_recover(cluster, "ca-internal", backup).await;
    assert_eq!(root.call(&format!("GET {path}")).await.ok()["requesters"], json!([]));
    profile.as_object_mut().unwrap().retain(|field, _| field != "name" && field != "revision");
    root.send(&format!("PUT {path}"), profile).await.ok();
}

/// A key that is created through the AWS KMS API has a UUID as its name.
fn aws_key(expectations: &Expectations) -> &str {
    let mut names = expectations.keys.iter().filter_map(|key| key["name"].as_str());
    names.find(|name| name.split('-').count() == 5).expect("the release has an AWS key")
}

async fn destroy_and_recover(cluster: &DevCluster, name: &str, backup: &str) {
    let unprotect = json!({"deletion_protection": false});
    TestCaller::root(cluster).send(&format!("PATCH /v1/keys/{name}"), unprotect).await.ok();
    destroy(cluster, name).await;
    let shares = shares(&cluster.data().join("beside/kit"));
    let line = format!(
        "key recover {name} --from data/beside/{backup} --identity data/beside/second.key \
         --kit-share {} {} --operator-key {}",
        text(&shares[0]),
        text(&shares[1]),
        cluster.operator_key.display(),
    );
    run_cli(cluster, &line, 0);
    run_cli(cluster, &format!("key enable {name}"), 0);
}
