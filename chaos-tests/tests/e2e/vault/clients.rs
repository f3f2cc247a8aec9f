//! Runs unmodified Vault clients, and a real Vault, from `chaos-tests/vault`.

use crate::e2e::support::pytest::pytest;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn hvac_passes_its_tests() {
    pytest("vault", "test_hvac.py", 1).await;
}

mod full {
    use super::pytest;

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn a_real_vault_responds_alike() {
        pytest("vault", "test_differential.py", 1).await;
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn the_keys_of_a_real_vault_are_migrated() {
        pytest("vault", "test_migration.py", 3).await;
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn the_manuals_recipes_work() {
        pytest("vault", "test_recipes.py", 3).await;
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn terraform_manages_keys() {
        pytest("vault", "test_terraform.py", 1).await;
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn mariadb_keeps_its_tables_through_failures() {
        pytest("vault", "test_mariadb.py", 3).await;
    }
}
