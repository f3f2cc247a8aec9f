//! Tests of the embedded token and its file format.

use std::os::unix::fs::PermissionsExt;
use std::process::Command;
use std::time::{Duration, Instant};

use crypto::GcmCiphertext;
use hsm::{OpenError, Slot};

use super::contract;
use super::support::{KEK, PIN, Result, TestToken, distribute_kek, embedded, options};

const CHEAP_TOKENS: &str = "CHAOS_CHEAP_TOKENS";

/// Runs a test of this file in a process whose new tokens have the real Argon2 cost.
fn rerun_at_real_cost(test: &str) -> Result {
    let output = Command::new(std::env::current_exe()?)
        .args(["--exact", &format!("embedded::{test}")])
        .env_remove(CHEAP_TOKENS)
        .output()?;
    let stdout = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success() && stdout.contains("1 passed"), "{stdout}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_token_has_the_real_argon2_cost() -> Result {
    if std::env::var_os(CHEAP_TOKENS).is_some() {
        return rerun_at_real_cost("a_new_token_has_the_real_argon2_cost");
    }
    let directory = tempfile::tempdir()?;
    let path = directory.path().join("token");
    TestToken::Embedded(path.clone()).open().close().await;
    let memory_passes_lanes = [64 * 1024, 2, 1].map(u32::to_be_bytes).concat();
    assert_eq!(std::fs::read(&path)?[8..20], memory_passes_lanes);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_embedded_token_keeps_the_contract() -> Result {
    let directory = tempfile::tempdir()?;
    let tokens = [embedded(directory.path(), "one"), embedded(directory.path(), "two")];
    contract::run_suite(&tokens[0], &tokens[1]).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn corruption_is_distinguished_from_a_wrong_pin() -> Result {
    if std::env::var_os(CHEAP_TOKENS).is_some() {
        return rerun_at_real_cost("corruption_is_distinguished_from_a_wrong_pin");
    }
    let directory = tempfile::tempdir()?;
    let path = directory.path().join("token");
    let token = TestToken::Embedded(path.clone());
    let slot = token.open();
    distribute_kek(KEK, &[(&slot, "one")]).await?;
    slot.close().await;

    let good = std::fs::read(&path)?;
    assert_eq!(std::fs::metadata(&path)?.permissions().mode() & 0o777, 0o600);
    assert_eq!(token.open_error("wrong"), OpenError::WrongPin);
    for byte in (0..good.len()).step_by(97).chain([8, 20, 40, 60, good.len() - 1]) {
        let mut bad = good.clone();
        bad[byte] ^= 1;
        std::fs::write(&path, &bad)?;
        let error = token.open_error(PIN);
        assert!(matches!(error, OpenError::Damaged { .. }), "byte {byte}: {error}");
    }
    for length in [0, 3, 40, good.len() / 2, good.len() - 1] {
        std::fs::write(&path, &good[..length])?;
        let error = token.open_error(PIN);
        assert!(matches!(error, OpenError::Damaged { .. }), "cut to {length}: {error}");
    }
    std::fs::write(&path, &good)?;
    let slot = token.open();
    slot.node_keys("one").await?;
    assert!(slot.has_kek(KEK).await?);
    slot.close().await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_token_file_has_one_user_at_a_time() -> Result {
    let directory = tempfile::tempdir()?;
    let token = embedded(directory.path(), "token");
    let slot = token.open();
    let error = Slot::open(token.config(PIN), options()).unwrap_err();
    assert!(error.to_string().contains("another process"), "{error}");
    slot.close().await;
    token.open().close().await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dropping_the_slot_unlocks_the_file() -> Result {
    let directory = tempfile::tempdir()?;
    let token = embedded(directory.path(), "token");
    drop(token.open());
    let until = Instant::now() + Duration::from_secs(20);
    let again = loop {
        match Slot::open(token.config(PIN), options()) {
            Ok(slot) => break slot,
            Err(error) => assert!(Instant::now() < until, "{error}"),
        }
    };
    again.close().await;
    Ok(())
}

/// Stored data must stay readable: this opens a golden software HSM file in file format 1, and
/// checks a saved wrapped KEK, test ciphertext and wrapped key against it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_formats_do_not_change() -> Result {
    let directory = tempfile::tempdir()?;
    let path = directory.path().join("token");
    std::fs::write(&path, include_bytes!("../golden/token-v1"))?;
    let slot = TestToken::Embedded(path).open();
    slot.node_keys("one").await?;
    for _ in 0..2 {
        let sealed = GcmCiphertext::from_bytes(10, &hex::decode(SEALED)?).expect("a blob");
        let opened = slot.unwrap(KEK, sealed, b"its place".to_vec()).await?;
        opened.expose(|key| assert_eq!(key, b"a data key"));
        // Destroy the KEK and import it again from a wrapped copy in a golden file, so that the
        // next iteration tests the imported KEK.
        slot.destroy_kek(KEK).await?;
        let share = include_bytes!("../golden/share-v1").to_vec();
        slot.import_kek(KEK, share, hex::decode(CANARY)?).await?;
    }
    slot.close().await;
    Ok(())
}

const SEALED: &str = "60220e09c5ffc7c48b5e1fecce99180148a7535f1aad29853809137368a9f23b5d4ed72dbd89";
const CANARY: &str = "384853a1dd69b6986f9903f33aa3fa52d291cf3ac36248a09b9d411a89b2cfec\
    a252cb4d1b5b43d8d7dcb0fbf4bd861dffc3190183b4b8c397dc9bf3";
