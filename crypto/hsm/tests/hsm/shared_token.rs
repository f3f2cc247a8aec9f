//! Tests nodes that share one token, as the clients of a network HSM do.

use hsm::KekId;

use super::child::{self, Module, set_quirks};
use super::contract::secret;
use super::support::{KEK, Result, distribute_kek, token, token_accepting};

#[test]
fn nodes_that_share_a_token_may_store_a_kek_at_once() {
    child::run(Module::Quirks(""), "shared_token::two_nodes_store_a_kek");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "runs in a child"]
async fn two_nodes_store_a_kek() -> Result {
    store_concurrently(&[]).await
}

#[test]
fn nodes_that_share_a_device_without_aes_gcm_store_their_own_shares() {
    child::run(Module::Quirks("yubihsm no-gcm"), "shared_token::two_nodes_store_a_share");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "runs in a child"]
async fn two_nodes_store_a_share() -> Result {
    store_concurrently(&[hsm::TokenWeakness::KekInMemory]).await
}

async fn store_concurrently(accept: &[hsm::TokenWeakness]) -> Result {
    let token = token_accepting("one", accept);
    let [one, two] = [token.open(), token.open()];
    let mut recipients = Vec::new();
    for (slot, name) in [(&one, "one"), (&two, "two")] {
        recipients.push(slot.node_keys(name).await?.enrolment_spki);
    }
    let generated = one.generate_kek(KEK, recipients).await?;
    one.import_kek(KEK, generated.shares[0].clone(), generated.canary.clone()).await?;
    if accept.is_empty() {
        // Simulate a race in which the second node searches for the KEK before the first has stored
        // it.
        set_quirks("unseen=1");
    }
    two.import_kek(KEK, generated.shares[1].clone(), generated.canary.clone()).await?;
    one.import_kek(KEK, generated.shares[0].clone(), generated.canary.clone()).await?;

    let profile = one.info().profile;
    assert!(profile.contains("SHARED WITH two: they fail together"), "{profile}");
    for (from, to) in [(&one, &two), (&two, &one)] {
        let sealed = from.wrap(KEK, secret(b"key"), Vec::new()).await?;
        to.unwrap(KEK, sealed, Vec::new()).await?.expose(|key| assert_eq!(key, b"key"));
    }
    one.close().await;
    let again = token.open();
    again.node_keys("one").await?;
    let sealed = again.wrap(KEK, secret(b"key"), Vec::new()).await?;
    two.unwrap(KEK, sealed, Vec::new()).await?.expose(|key| assert_eq!(key, b"key"));

    again.destroy_kek(KEK).await?;
    two.destroy_kek(KEK).await?;
    assert!(!again.has_kek(KEK).await? && !two.has_kek(KEK).await?);
    again.close().await;
    two.close().await;
    Ok(())
}

/// Two different keys with the same KEK ID mean that one was created outside Strongroom.
#[test]
fn a_second_key_of_the_same_id_is_refused() {
    child::run(Module::Quirks(""), "shared_token::somebody_adds_a_key");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "runs in a child"]
async fn somebody_adds_a_key() -> Result {
    let slot = token("one").open();
    distribute_kek(KEK, &[(&slot, "one")]).await?;
    slot.close().await;
    child::plant_key("one", KEK)?;

    let slot = token("one").open();
    slot.node_keys("one").await?;
    let error = slot.wrap(KEK, secret(b"key"), Vec::new()).await.unwrap_err().to_string();
    assert!(error.contains("different keys"), "{error}");
    assert!(!slot.has_kek(KekId([1; 16])).await?);
    slot.close().await;
    Ok(())
}
