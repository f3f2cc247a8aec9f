//! Makes each result of SoftHSM wrong in turn, and checks the outcome without the token.

use std::collections::BTreeSet;
use std::time::Duration;

use aes_gcm::Aes256Gcm;
use aes_gcm::aead::{AeadInOut, KeyInit};
use crypto::kek_wrap::PrivateKey;
use crypto::{GcmCiphertext, SecretBytes};
use hsm::{HsmError, KekId, PoolOptions, RewrapRequest, Slot, TokenWeakness, WrappedKey};

use super::child::{self, Module, set_quirks};
use super::contract::secret;
use super::support::{
    KEK, PIN, Result, TestToken, distribute_kek, options, token, token_accepting,
};

#[test]
fn no_wrong_result_changes_a_key_in_the_device() {
    child::run(Module::Quirks(""), "wrong_results::kek_in_the_device");
}

#[test]
fn no_wrong_result_changes_a_key_in_memory() {
    child::run(Module::Quirks("no-gcm"), "wrong_results::kek_in_memory");
}

#[test]
fn a_stuck_generator_makes_no_key() {
    child::run(Module::Quirks(""), "wrong_results::stuck_generator");
}

#[test]
fn a_stuck_bit_is_found_before_the_first_key_is_used() {
    child::run(Module::Quirks(""), "wrong_results::stuck_bit");
}

#[test]
fn errors_and_delays_are_not_wrong_results() {
    child::run(Module::Quirks(""), "wrong_results::errors_and_delays");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "runs in a child"]
async fn stuck_bit() -> Result {
    let token = token("one");
    let slot = token.open();
    distribute_kek(KEK, &[(&slot, "one")]).await?;
    let sealed = slot.wrap(KEK, secret(&[2; 32]), Vec::new()).await?;
    slot.close().await;
    set_quirks("stuck-bit");
    let slot = token.open();
    let unwrapped = slot.unwrap(KEK, sealed, Vec::new()).await;
    assert!(matches!(unwrapped, Err(HsmError::Mismatch(_))), "{unwrapped:?}");
    slot.close().await;

    // `restore` and `recover` only import KEKs.
    let slot = token.open();
    let imported = distribute_kek(KekId([1; 16]), &[(&slot, "one")]).await;
    assert!(matches!(imported, Err(HsmError::Mismatch(_))), "{imported:?}");
    slot.close().await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "runs in a child"]
async fn errors_and_delays() -> Result {
    let options = PoolOptions { deadline: Duration::from_secs(1), ..options() };
    let slot = Slot::open(token("one").config(PIN), options)?;
    let keys = slot.node_keys("one").await?;
    let new = slot.generate_kek(KEK, vec![keys.enrolment_spki]).await?;
    let import = async || slot.import_kek(KEK, new.shares[0].clone(), new.canary.clone()).await;
    set_quirks("fail=0x30");
    let imported = import().await;
    assert!(matches!(imported, Err(HsmError::Device(_))), "{imported:?}");
    set_quirks("refuse-decrypt=1");
    import().await?;
    set_quirks("");
    let sealed = slot.wrap(KEK, secret(&[2; 32]), Vec::new()).await?;
    set_quirks("refuse-decrypt=1");
    slot.unwrap(KEK, sealed.clone(), Vec::new()).await?;

    // These keys need more than the deadline together, but much less each.
    set_quirks("slow=20");
    let wrapped = WrappedKey { kek: KEK, sealed, aad: Vec::new() };
    slot.rewrap(KEK, vec![RewrapRequest { wrapped, new_aad: Vec::new() }; 16]).await?;
    assert_eq!(*slot.mismatches().borrow(), None);
    slot.close().await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "runs in a child"]
async fn kek_in_the_device() -> Result {
    let functions = sweep_token(&token("one"), "").await?;
    let expected = "C_Decrypt C_Encrypt C_GenerateKey C_GenerateRandom C_GetAttributeValue \
                    C_UnwrapKey C_WrapKey";
    assert_eq!(functions.into_iter().collect::<Vec<_>>().join(" "), expected);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "runs in a child"]
async fn kek_in_memory() -> Result {
    let token = token_accepting("one", &[TokenWeakness::KekInMemory]);
    let functions = sweep_token(&token, "no-gcm").await?;
    let expected = "C_CreateObject C_Decrypt C_GenerateRandom C_GetAttributeValue";
    assert_eq!(functions.into_iter().collect::<Vec<_>>().join(" "), expected);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "runs in a child"]
async fn stuck_generator() -> Result {
    let slot = token("one").open();
    distribute_kek(KEK, &[(&slot, "one")]).await?;
    set_quirks("stuck-random");
    let first = slot.wrap(KEK, secret(b"key"), Vec::new()).await?;
    assert_ne!(first.iv, slot.wrap(KEK, secret(b"key"), Vec::new()).await?.iv);
    let generated = slot.generate_kek(KekId([1; 16]), Vec::new()).await;
    assert!(matches!(generated, Err(HsmError::Mismatch(_))), "{generated:?}");
    slot.close().await;
    Ok(())
}

/// Repeats `step` with each of its results wrong in turn, and adds the functions that returned them.
async fn sweep(
    quirks: &str,
    functions: &mut BTreeSet<String>,
    mut step: impl AsyncFnMut(u8) -> Result,
) -> Result {
    for number in 1..u8::MAX {
        set_quirks(&format!("{quirks} count-canaries wrong={number}"));
        let outcome = step(number).await;
        set_quirks(quirks);
        let marker = child::folder().join("quirks.wrong");
        let Ok(function) = std::fs::read_to_string(&marker) else { return outcome };
        std::fs::remove_file(marker)?;
        outcome.map_err(|error| format!("result {number}, of {function}: {error}"))?;
        functions.insert(function);
    }
    Err("the step does not end".into())
}

async fn sweep_token(token: &TestToken, quirks: &str) -> Result<BTreeSet<String>> {
    let mut functions = BTreeSet::new();
    let slot = token.open();
    let keys = slot.node_keys("one").await?;
    let kit = PrivateKey::generate()?;
    let recipients =
        vec![keys.enrolment_spki.clone(), kit.public().to_vec(), kit.public().to_vec()];
    // Returns the new KEK as a recovery kit would find it, and its canary.
    let add_kek = async |slot: &Slot, kek: KekId| -> Result<(SecretBytes, Vec<u8>)> {
        let new = slot.generate_kek(kek, recipients.clone()).await?;
        slot.import_kek(kek, new.shares[0].clone(), new.canary.clone()).await?;
        let value = kit.open(&new.shares[1]).or_else(|_| kit.open(&new.shares[2]))?;
        crypto::canary::check(&value, &kek.0, &new.canary)?;
        Ok((value, new.canary))
    };
    let (first_kek, _) = add_kek(&slot, KEK).await?;

    sweep(quirks, &mut functions, async |number| {
        let next = KekId([number; 16]);
        let (next_kek, canary) = add_kek(&slot, next).await?;
        let generated = slot.generate_wrapped(KEK, 32, Vec::new()).await?;
        assert_ne!(generated.iv, [0; 12]);
        assert_ne!(open(&first_kek, &generated)?, [0; 32]);
        let sealed = slot.wrap(KEK, secret(&[7; 32]), Vec::new()).await?;
        let wrapped = WrappedKey { kek: KEK, sealed, aad: Vec::new() };
        let mut moved =
            slot.rewrap(next, vec![RewrapRequest { wrapped, new_aad: Vec::new() }]).await?;
        let moved = moved.remove(0).ok_or("the key was reported as corrupt")?;
        assert_eq!(open(&next_kek, &moved)?, [7; 32], "result {number}");
        assert!(slot.unwrap(next, moved, Vec::new()).await?.ct_eq(&secret(&[7; 32])));
        // This reads the stored KEK, as a restart would.
        slot.import_kek(next, Vec::new(), canary).await?;
        Ok(slot.destroy_kek(next).await?)
    })
    .await?;
    let stored = slot.wrap(KEK, secret(&[7; 32]), Vec::new()).await?;
    slot.close().await;

    // A node may fail to start, but must not start with other keys.
    sweep(quirks, &mut functions, async |number| {
        let Ok(slot) = Slot::open(token.config(PIN), options()) else { return Ok(()) };
        if let Ok(found) = slot.node_keys("one").await {
            assert_eq!(found, keys, "result {number}");
            let sealed = slot.wrap(KEK, secret(&[8; 32]), Vec::new()).await?;
            assert_eq!(open(&first_kek, &sealed)?, [8; 32]);
        }
        slot.close().await;
        Ok(())
    })
    .await?;
    let slot = token.open();
    assert_eq!(slot.node_keys("one").await?, keys);
    assert!(slot.unwrap(KEK, stored, Vec::new()).await?.ct_eq(&secret(&[7; 32])));
    slot.close().await;
    Ok(functions)
}

fn open(kek: &SecretBytes, sealed: &GcmCiphertext) -> Result<Vec<u8>> {
    let cipher = kek.expose(Aes256Gcm::new_from_slice)?;
    let (ciphertext, tag) = sealed.ciphertext.split_last_chunk::<16>().ok_or("too short")?;
    let iv: &[u8; 12] = sealed.iv[..].try_into()?;
    let mut key = ciphertext.to_vec();
    let opened =
        cipher.decrypt_inout_detached(iv.into(), &[], key.as_mut_slice().into(), tag.into());
    opened.map_err(|_| "the key is not wrapped under this KEK")?;
    Ok(key)
}
