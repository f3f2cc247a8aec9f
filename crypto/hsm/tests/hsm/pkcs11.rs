//! Tests against real PKCS#11 modules, including SoftHSM's behaviour when its token directory is
//! removed.

use std::path::PathBuf;

use hsm::{
    KekId, OpenError, PinSource, Pkcs11Config, RejectedPinPolicy, Slot, SlotHealth, TokenConfig,
};

use super::child::{self, Module, folder, on_every_module};
use super::contract::{self, secret};
use super::support::{
    KEK, PIN, Result, distribute_kek, embedded, options, token, verifies, wait_for_health,
};

on_every_module!(
    "pkcs11::keeps_the_contract",
    softhsm_keeps_the_contract,
    kryoptic_keeps_the_contract
);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "runs in a child"]
async fn keeps_the_contract() -> Result {
    contract::run_suite(&token("one"), &token("two")).await
}

on_every_module!(
    "pkcs11::epochs_cross_between_kinds",
    softhsm_and_the_embedded_token_accept_one_another,
    kryoptic_and_the_embedded_token_accept_one_another
);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "runs in a child"]
async fn epochs_cross_between_kinds() -> Result {
    let directory = tempfile::tempdir()?;
    let soft = token("one").open();
    let file = embedded(directory.path(), "token").open();
    assert_slots_interoperate(&soft, &file).await?;
    println!("FIGURE {} = {}", soft.info().model, soft.info().profile);
    soft.close().await;
    file.close().await;
    Ok(())
}

/// Generates a KEK in each of two slots, and checks that each slot unwraps keys that the other
/// wrapped.
pub(crate) async fn assert_slots_interoperate(ours: &Slot, theirs: &Slot) -> Result {
    for (kek, slots) in [
        (KekId([1; 16]), [(ours, "ours"), (theirs, "theirs")]),
        (KekId([2; 16]), [(theirs, "theirs"), (ours, "ours")]),
    ] {
        distribute_kek(kek, &slots).await?;
        for (from, to) in [(ours, theirs), (theirs, ours)] {
            let sealed = from.wrap(kek, secret(b"a data key"), b"aad".to_vec()).await?;
            let opened = to.unwrap(kek, sealed, b"aad".to_vec()).await?;
            opened.expose(|key| assert_eq!(key, b"a data key"));
        }
    }
    Ok(())
}

#[test]
fn softhsm_recovers_when_its_directory_comes_back() {
    child::run(Module::SoftHsm, "pkcs11::a_removed_token_comes_back");
}

/// After its directory is removed, SoftHSM still lists the token and accepts logins. Only
/// reinitializing the module recovers it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "runs in a child"]
async fn a_removed_token_comes_back() -> Result {
    let slot = token("one").open();
    let keys = slot.node_keys("one").await?;
    distribute_kek(KEK, &[(&slot, "one")]).await?;
    let sealed = slot.wrap(KEK, secret(b"key"), b"aad".to_vec()).await?;
    let away = folder().join("tokens").with_extension("away");

    std::fs::rename(folder().join("tokens"), &away)?;
    let SlotHealth::Unhealthy(reason) = wait_for_health(&slot, |health| !health.is_healthy()).await
    else {
        unreachable!("the slot is unhealthy")
    };
    eprintln!("unhealthy: {reason}");
    assert!(slot.unwrap(KEK, sealed.clone(), b"aad".to_vec()).await.is_err());
    assert!(slot.has_kek(KEK).await.is_err(), "a removed token must return an error");

    std::fs::rename(&away, folder().join("tokens"))?;
    wait_for_health(&slot, SlotHealth::is_healthy).await;
    let opened = slot.unwrap(KEK, sealed, b"aad".to_vec()).await?;
    opened.expose(|key| assert_eq!(key, b"key"));
    let signature = slot.sign(b"still me".to_vec()).await?;
    assert!(verifies(&keys.identity_spki, b"still me", &signature));
    slot.close().await;
    Ok(())
}

on_every_module!(
    "pkcs11::opening_says_why",
    softhsm_open_errors_name_the_cause,
    kryoptic_open_errors_name_the_cause
);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "runs in a child"]
async fn opening_says_why() -> Result {
    let pin_file = folder().join("pin");
    std::fs::write(&pin_file, PIN)?;
    let open = |module: &str, label: &str, serial: Option<&str>| {
        let config = Pkcs11Config {
            module: PathBuf::from(module),
            token_label: label.to_owned(),
            serial: serial.map(str::to_owned),
            pin: PinSource::File(pin_file.clone()),
            pin_history_dir: folder().join("tries"),
            rejected_pin_policy: RejectedPinPolicy::NeverRetry,
            accept: [].into(),
        };
        Slot::open(TokenConfig::Pkcs11(config), options())
    };
    assert!(matches!(open("/none.so", "one", None), Err(OpenError::MissingLibrary { .. })));
    let not_a_module = folder().join("not-a-module");
    std::fs::write(&not_a_module, b"text")?;
    let error = open(&not_a_module.to_string_lossy(), "one", None);
    assert!(matches!(error, Err(OpenError::MissingLibrary { .. })), "{error:?}");

    let module = child::module();
    let module = module.to_str().expect("a plain path");
    let Err(OpenError::NoSuchToken { known, .. }) = open(module, "three", None) else {
        panic!("there is no third token")
    };
    assert_eq!(known.len(), 2, "{known:?}");
    assert!(matches!(open(module, "one", Some("0")), Err(OpenError::NoSuchToken { .. })));

    let slot = open(module, "one", None)?;
    let info = slot.info();
    assert_eq!((info.kind, info.label.as_str()), ("pkcs11", "one"));
    assert!(!info.model.is_empty() && info.accepted.is_empty());
    slot.close().await;
    let slot = open(module, "one", Some(&info.serial))?;
    slot.close().await;
    Ok(())
}
