//! Tests devices with unusual capabilities: which are rejected, how the slot adapts to the others,
//! and what the device profile reports.

use crypto::wrapped::WrapSuite;
use hsm::{OpenError, Slot, TokenWeakness};

use super::child::{self, Module, set_quirks};
use super::contract::{self, secret};
use super::pkcs11::assert_slots_interoperate;
use super::support::{KEK, PIN, Result, distribute_kek, embedded, options, token, token_accepting};

/// An HSM can reject all readable keys and still ignore `CKA_UNWRAP_TEMPLATE`.
#[test]
fn a_token_that_ignores_unwrap_templates_is_refused_unless_accepted() {
    for quirk in ["no-unwrap-template", "odd-unwrap-template", "no-unwrap-template sensitive-only"]
    {
        child::run(Module::Quirks(quirk), "profiles::templates_are_not_enforced");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "runs in a child"]
async fn templates_are_not_enforced() -> Result {
    let slot = token("one").open();
    let error = slot.node_keys("one").await.unwrap_err().to_string();
    assert!(error.contains("CKA_UNWRAP_TEMPLATE"), "{error}");
    assert!(error.contains("hsm.accept = [\"unenforced-templates\"]"), "{error}");
    slot.close().await;

    let slot = token_accepting("one", &[TokenWeakness::UnenforcedTemplates]).open();
    distribute_kek(KEK, &[(&slot, "one")]).await?;
    let info = slot.info();
    assert!(info.profile.contains("ACCEPTED unenforced-templates"), "{}", info.profile);
    assert_eq!(info.accepted, [TokenWeakness::UnenforcedTemplates].into());
    let sealed = slot.wrap(KEK, secret(b"key"), b"aad".to_vec()).await?;
    slot.unwrap(KEK, sealed, b"aad".to_vec()).await?.expose(|key| assert_eq!(key, b"key"));
    slot.close().await;
    Ok(())
}

/// An HSM that ignores `CKA_UNWRAP_TEMPLATE` must keep working if it already holds a KEK, because
/// an older release without this check may have accepted it.
#[test]
fn weak_token_in_use_is_flagged_for_replacement() {
    child::run(Module::Quirks(""), "profiles::a_token_in_use_turns_out_to_be_weak");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "runs in a child"]
async fn a_token_in_use_turns_out_to_be_weak() -> Result {
    set_quirks("no-unwrap-template");
    let slot = token_accepting("one", &[TokenWeakness::UnenforcedTemplates]).open();
    distribute_kek(KEK, &[(&slot, "one")]).await?;
    slot.close().await;
    set_quirks("no-unwrap-template sensitive-only");
    let slot = token("one").open();
    slot.node_keys("one").await?;
    let profile = slot.info().profile;
    assert!(profile.contains("REPLACE THIS TOKEN: its enrolment key unwraps"), "{profile}");
    slot.close().await;
    Ok(())
}

/// Many TPMs support RSA keys only up to 2048 bits.
#[test]
fn device_without_rsa_3072_is_rejected() {
    child::run(Module::Quirks("rsa-2048"), "profiles::rsa_keys_are_too_short");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "runs in a child"]
async fn rsa_keys_are_too_short() -> Result {
    let slot = token("one").open();
    let error = slot.node_keys("one").await.unwrap_err().to_string();
    assert!(error.contains("2048 bits at most, and 3072 are needed"), "{error}");
    slot.close().await;
    Ok(())
}

/// This device appends an IV to the ciphertext as if it had generated one, but only echoes the
/// caller's IV.
#[test]
fn ivs_are_unique_on_a_device_that_echoes_them() {
    child::run(Module::Quirks("echo-iv"), "profiles::the_device_appends_what_it_is_given");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "runs in a child"]
async fn the_device_appends_what_it_is_given() -> Result {
    let slot = token("one").open();
    distribute_kek(KEK, &[(&slot, "one")]).await?;
    let [one, other] = [
        slot.wrap(KEK, secret(b"key"), Vec::new()).await?,
        slot.wrap(KEK, secret(b"key"), Vec::new()).await?,
    ];
    assert_ne!(one.iv, other.iv);
    slot.unwrap(KEK, one, Vec::new()).await?.expose(|key| assert_eq!(key, b"key"));
    slot.close().await;
    Ok(())
}

/// Reusing an AES-GCM IV exposes the plaintexts, so a token that does so may only decrypt.
#[test]
fn token_that_repeats_ivs_only_decrypts() {
    child::run(Module::Quirks("stuck-iv"), "profiles::the_device_repeats_ivs");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "runs in a child"]
async fn the_device_repeats_ivs() -> Result {
    let error = token("one").open_error(PIN).to_string();
    assert!(error.contains("uses an IV twice"), "a new one: {error}");

    set_quirks("append-iv");
    let slot = token("one").open();
    distribute_kek(KEK, &[(&slot, "one")]).await?;
    let sealed = slot.wrap(KEK, secret(b"key"), Vec::new()).await?;
    slot.close().await;
    assert!(telemetry::text().contains("strongroom_hsm_replace_token 0"));

    set_quirks("stuck-iv");
    let slot = token("one").open();
    slot.node_keys("one").await?;
    slot.unwrap(KEK, sealed, Vec::new()).await?.expose(|key| assert_eq!(key, b"key"));
    let error = slot.wrap(KEK, secret(b"key"), Vec::new()).await.unwrap_err().to_string();
    assert!(error.contains("replace the token"), "{error}");
    let profile = slot.info().profile;
    assert!(profile.contains("REPLACE THIS TOKEN: its AES-GCM uses an IV twice"), "{profile}");
    assert!(telemetry::text().contains("strongroom_hsm_replace_token 1"));
    slot.close().await;
    Ok(())
}

#[test]
fn ivs_that_the_device_makes_are_accepted() {
    for (quirk, iv) in [("own-iv", "12"), ("append-iv", "16")] {
        child::run(Module::Quirks(quirk), &format!("profiles::the_device_makes_ivs_of_{iv}"));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "runs in a child"]
async fn the_device_makes_ivs_of_12() -> Result {
    the_device_makes_ivs(12).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "runs in a child"]
async fn the_device_makes_ivs_of_16() -> Result {
    the_device_makes_ivs(16).await
}

async fn the_device_makes_ivs(length: usize) -> Result {
    contract::run_suite(&token("one"), &token("two")).await?;
    let folder = tempfile::tempdir()?;
    let device = token("one").open();
    let file = embedded(folder.path(), "token").open();
    assert_slots_interoperate(&device, &file).await?;
    assert_eq!((device.suite(), file.suite()), (WrapSuite::DeviceIv, WrapSuite::HostIv));
    let sealed = device.wrap(hsm::KekId([1; 16]), secret(b"key"), Vec::new()).await?;
    assert_eq!(sealed.iv.len(), length);
    assert!(device.info().profile.contains(&format!("({length} bytes)")));

    // If the HSM stops generating its own IVs, wrapping must fail instead of using the all-zero IV
    // buffer that was passed in.
    set_quirks("");
    let sealed = device.wrap(hsm::KekId([1; 16]), secret(b"key"), Vec::new()).await;
    assert!(sealed.is_err(), "{sealed:?}");
    device.close().await;
    file.close().await;
    Ok(())
}

#[test]
fn without_aes_gcm_a_kek_is_in_memory_if_that_was_accepted() {
    child::run(Module::Quirks("no-gcm"), "profiles::the_kek_is_in_memory");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "runs in a child"]
async fn the_kek_is_in_memory() -> Result {
    let error = token("one").open_error(PIN);
    let OpenError::Refused(reason) = &error else { panic!("{error}") };
    assert!(reason.contains("no AES-GCM") && reason.contains("kek-in-memory"), "{reason}");

    let accepted = |label| token_accepting(label, &[TokenWeakness::KekInMemory]);
    contract::run_suite(&accepted("one"), &accepted("two")).await?;
    let folder = tempfile::tempdir()?;
    let slot = accepted("one").open();
    let file = embedded(folder.path(), "token").open();
    assert_slots_interoperate(&slot, &file).await?;
    assert!(slot.info().profile.contains("THE KEK IS IN MEMORY"), "{}", slot.info().profile);
    assert_eq!(slot.info().accepted, [TokenWeakness::KekInMemory].into());
    file.close().await;
    slot.close().await;

    // Without AES-GCM, the node's RSA key had to allow decryption, to load KEKs into memory. Once
    // the HSM supports AES-GCM, that permission is an unnecessary risk and the key must be
    // rejected.
    set_quirks("");
    let slot = Slot::open(accepted("one").config(PIN), options())?;
    let error = slot.node_keys("ours").await.unwrap_err().to_string();
    assert!(error.contains("Decrypt"), "{error}");
    slot.close().await;
    Ok(())
}
