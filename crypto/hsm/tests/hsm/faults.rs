//! Tests that an open HSM slot recovers from device faults by itself.

use std::time::{Duration, Instant};

use crypto::SecretBytes;
use cryptoki::types::AuthPin;
use hsm::{HsmError, KekId, OpenError, PinSource, PoolOptions, Slot, TokenConfig, TokenWeakness};

use super::child::{self, Module, logins, set_quirks};
use super::contract::secret;
use super::support::{
    KEK, PIN, Result, TestToken, distribute_kek, options, token, token_accepting, wait_for_health,
};

macro_rules! fault {
    ($test:ident, $child:ident) => {
        #[test]
        fn $test() {
            child::run(Module::Quirks(""), concat!("faults::", stringify!($child)));
        }
    };
}

fault!(a_wrong_pin_is_presented_once, wrong_pin);
fault!(a_pin_that_was_rotated_is_read_again, rotated_pin);
fault!(a_pin_is_typed_at_the_device, protected_authentication);
fault!(sessions_that_were_closed_underneath_are_opened_again, closed_sessions);
fault!(a_device_with_few_sessions_serves, few_sessions);
fault!(hung_call_blocks_only_one_worker, hung_calls);
fault!(a_slow_device_is_healthy, slow_calls);
fault!(device_failure_is_distinguished_from_a_corrupt_key, failing_device);

#[test]
fn a_kek_in_memory_stays_destroyed_after_a_concurrent_load() {
    child::run(Module::Quirks("no-gcm"), "faults::destroyed_during_a_load");
}

/// Opens a slot, imports a KEK and enables the health check for it.
async fn open_with_kek(token: &TestToken) -> Result<Slot> {
    let slot = Slot::open(token.config(PIN), PoolOptions { workers: 4, ..options() })?;
    distribute_kek(KEK, &[(&slot, "one")]).await?;
    Ok(slot)
}

async fn round_trip(slot: &Slot) -> std::result::Result<SecretBytes, HsmError> {
    let sealed = slot.wrap(KEK, secret(b"key"), b"aad".to_vec()).await?;
    slot.unwrap(KEK, sealed, b"aad".to_vec()).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "runs in a child"]
async fn wrong_pin() -> Result {
    logins();
    assert_eq!(token("one").open_error("wrong"), OpenError::WrongPin);
    assert_eq!(logins(), ["login 160"], "once");
    open_with_kek(&token("one")).await?.close().await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "runs in a child"]
async fn rotated_pin() -> Result {
    let TokenConfig::Pkcs11(config) = token("one").config(PIN) else { unreachable!("not PKCS#11") };
    let PinSource::File(pin_file) = config.pin.clone() else { unreachable!("no PIN file") };
    let slot = Slot::open(TokenConfig::Pkcs11(config), options())?;
    distribute_kek(KEK, &[(&slot, "one")]).await?;
    logins();

    // Change the PIN and inject a fault that forces a new login. The old PIN must be tried only
    // once.
    change_pin(PIN, "a new one")?;
    set_quirks("fail=48");
    wait_for_health(&slot, |health| !health.is_healthy()).await;
    set_quirks("");
    tokio::time::sleep(Duration::from_secs(4)).await;
    assert!(round_trip(&slot).await.is_err(), "the file does not have the new PIN yet");
    let error = logins().into_iter().filter(|login| login == "login 160").count();
    assert_eq!(error, 1, "the old PIN must be tried only once");
    // A mistyped PIN is also tried only once. The slot recovers when the file has the correct PIN.
    std::fs::write(&pin_file, "a typing error")?;
    tokio::time::sleep(Duration::from_secs(3)).await;
    assert_eq!(logins(), ["login 160"]);
    std::fs::write(&pin_file, "a new one\n")?;
    wait_for_health(&slot, hsm::SlotHealth::is_healthy).await;
    round_trip(&slot).await?;
    assert_eq!(logins(), ["login 0"]);
    slot.close().await;
    Ok(())
}

/// Changes the PIN from another process, as an operator would. SoftHSM in this process accepts the
/// old PIN until it is reinitialized.
pub(crate) fn change_pin(old: &str, new: &str) -> Result {
    let child = std::process::Command::new(std::env::current_exe()?)
        .args(["--exact", "--ignored", "faults::changes_the_pin"])
        .env("OLD_PIN", old)
        .env("NEW_PIN", new)
        .env("QUIRKS_LOG", "/dev/null")
        .output()?;
    assert!(child.status.success(), "{}", String::from_utf8_lossy(&child.stdout));
    Ok(())
}

#[test]
#[ignore = "runs in a child of a child"]
fn changes_the_pin() -> Result {
    let pin = |name| std::env::var(name).map(AuthPin::from);
    let (context, session) = child::log_in("one", &pin("OLD_PIN")?)?;
    session.set_pin(&pin("OLD_PIN")?, &pin("NEW_PIN")?)?;
    drop(session);
    context.finalize()?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "runs in a child"]
async fn protected_authentication() -> Result {
    set_quirks("protected");
    let TokenConfig::Pkcs11(mut config) = token("one").config("is not read") else {
        unreachable!("the test token uses PKCS#11")
    };
    config.pin = PinSource::Protected;
    let slot = Slot::open(TokenConfig::Pkcs11(config), options())?;
    distribute_kek(KEK, &[(&slot, "one")]).await?;
    round_trip(&slot).await?;
    slot.close().await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "runs in a child"]
async fn closed_sessions() -> Result {
    let slot = open_with_kek(&token("one")).await?;
    for round in 1..=3 {
        set_quirks(&format!("close={round}"));
        for _ in 0..20 {
            round_trip(&slot).await?.expose(|key| assert_eq!(key, b"key"));
        }
    }
    slot.close().await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "runs in a child"]
async fn few_sessions() -> Result {
    // Limit the HSM to three sessions. One is used to stay logged in, so only two of the four
    // worker threads get a session.
    set_quirks("sessions=3");
    let slot = open_with_kek(&token("one")).await?;
    let calls = (0..200).map(|_| {
        let slot = slot.clone();
        tokio::spawn(async move { round_trip(&slot).await.map(drop) })
    });
    for done in calls.collect::<Vec<_>>() {
        done.await??;
    }
    assert!(slot.health().borrow().is_healthy());
    set_quirks("");
    round_trip(&slot).await?;
    slot.close().await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "runs in a child"]
async fn hung_calls() -> Result {
    let options = PoolOptions { workers: 2, deadline: Duration::from_secs(1), ..options() };
    let slot = Slot::open(token("one").config(PIN), options)?;
    distribute_kek(KEK, &[(&slot, "one")]).await?;
    set_quirks("hang=1");
    let started = Instant::now();
    let mut hung = 0;
    while started.elapsed() < Duration::from_secs(4) {
        match round_trip(&slot).await {
            Ok(_) => {}
            Err(HsmError::Deadline(_)) => hung += 1,
            Err(other) => panic!("{other}"),
        }
    }
    assert!(hung <= 1, "one call hangs, and no other is affected: {hung}");
    assert!(slot.health().borrow().is_healthy());
    set_quirks("hang=1000");
    wait_for_health(&slot, |health| !health.is_healthy()).await;
    set_quirks("");
    wait_for_health(&slot, hsm::SlotHealth::is_healthy).await;
    round_trip(&slot).await?;
    slot.close().await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "runs in a child"]
async fn slow_calls() -> Result {
    let slot = open_with_kek(&token("one")).await?;
    set_quirks("slow=200");
    let started = Instant::now();
    for _ in 0..4 {
        round_trip(&slot).await?;
    }
    assert!(started.elapsed() >= Duration::from_millis(800), "the injected delay had no effect");
    assert!(slot.health().borrow().is_healthy());
    set_quirks("");
    slot.close().await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "runs in a child"]
async fn failing_device() -> Result {
    let slot = open_with_kek(&token("one")).await?;
    let sealed = slot.wrap(KEK, secret(b"key"), b"aad".to_vec()).await?;
    let moved = slot.unwrap(KEK, sealed.clone(), b"elsewhere".to_vec()).await;
    assert_eq!(moved.map(drop), Err(HsmError::Integrity));
    assert!(slot.health().borrow().is_healthy(), "a damaged blob is no fault of the device");
    // Make every call fail with `CKR_DEVICE_ERROR` (48).
    set_quirks("fail=48");
    let failed = slot.unwrap(KEK, sealed.clone(), b"aad".to_vec()).await.map(drop);
    assert!(matches!(failed, Err(HsmError::Device(_))), "{failed:?}");
    wait_for_health(&slot, |health| !health.is_healthy()).await;
    set_quirks("");
    wait_for_health(&slot, hsm::SlotHealth::is_healthy).await;
    slot.unwrap(KEK, sealed, b"aad".to_vec()).await?;
    // A bad wrapped KEK and a transient device failure have the same error code, so an import
    // unwraps twice, and is itself repeated once.
    let own = slot.node_keys("one").await?.enrolment_spki;
    for (failures, should_succeed) in [(1, true), (3, true), (4, false)] {
        let kek = KekId([failures; 16]);
        let generated = slot.generate_kek(kek, vec![own.clone()]).await?;
        set_quirks(&format!("refuse-unwrap={failures}"));
        let accepted = slot.import_kek(kek, generated.shares[0].clone(), generated.canary).await;
        set_quirks("");
        assert_eq!(accepted.is_ok(), should_succeed, "{accepted:?}");
        assert!(should_succeed || matches!(accepted, Err(HsmError::BadShare(_))), "{accepted:?}");
    }
    slot.close().await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "runs in a child"]
async fn destroyed_during_a_load() -> Result {
    let token = token_accepting("one", &[TokenWeakness::KekInMemory]);
    let slot = open_with_kek(&token).await?;
    let sealed = slot.wrap(KEK, secret(b"key"), Vec::new()).await?;
    slot.close().await;
    // A new slot has an empty cache and no canary, so only the unwrap below loads the KEK.
    let slot = token.open();
    slot.node_keys("one").await?;

    // The load hangs after it has read the stored KEK, while the device decrypts it.
    set_quirks("no-gcm hang=1");
    let destroy = async {
        let deadline = Instant::now() + Duration::from_secs(20);
        while !child::folder().join("quirks.hung").exists() {
            assert!(Instant::now() < deadline, "the load did not begin");
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        let destroyed = slot.destroy_kek(KEK).await;
        set_quirks("no-gcm");
        destroyed
    };
    let (concurrent, destroyed) =
        tokio::join!(slot.unwrap(KEK, sealed.clone(), Vec::new()), destroy);
    destroyed?;
    // The unwrap's second decryption no longer finds the KEK.
    assert_eq!(concurrent.map(drop), Err(HsmError::NoSuchKek(KEK)));

    let later = slot.unwrap(KEK, sealed, Vec::new()).await;
    assert_eq!(later.map(drop), Err(HsmError::NoSuchKek(KEK)));
    slot.close().await;
    Ok(())
}
