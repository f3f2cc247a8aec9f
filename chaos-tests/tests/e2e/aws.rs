//! Runs unmodified AWS clients from `chaos-tests/aws`.

use crate::e2e::support::pytest::pytest;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn boto3_uses_every_operation() {
    pytest("aws", "test_operations.py", 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn signatures_grants_and_key_policies_control_access() {
    pytest("aws", "test_access.py", 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_input_member_is_ignored() {
    pytest("aws", "test_members.py", 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_jwt_is_exchanged_for_temporary_credentials() {
    pytest("aws", "test_web_identity.py", 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_external_key_store_follows_the_specification() {
    pytest("aws", "test_xks.py", 3).await;
}

mod full {
    use chaos_tests::dev_cluster::{ClusterOptions, Hsm};

    use crate::e2e::support::pytest::{pytest, pytest_with};

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn clients_survive_the_loss_of_leaders() {
        // A test makes the HSMs fail, which the embedded token cannot do.
        let options = ClusterOptions { nodes: 3, hsm: Hsm::SoftHsm, ..ClusterOptions::default() };
        pytest_with("aws", "test_cluster.py", &options).await;
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn the_manuals_recipes_work() {
        pytest("aws", "test_recipes.py", 3).await;
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn terraform_manages_keys() {
        pytest("aws", "test_terraform.py", 1).await;
    }
}
