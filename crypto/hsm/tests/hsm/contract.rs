//! The conformance suite that every type of HSM token must pass.

use crypto::{GcmCiphertext, SecretBytes};
use hsm::{HsmError, KekId, OpenError, RewrapRequest, Slot, SlotHealth, WrappedKey};

use super::support::{KEK, Result, TestToken, distribute_kek, verifies, wait_for_health};

/// Runs the HSM conformance tests on two newly initialized tokens.
pub(crate) async fn run_suite(first: &TestToken, second: &TestToken) -> Result {
    let ours = first.open();
    let theirs = second.open();
    node_keys_are_stable_and_sign(&ours).await?;
    shared_kek_unwraps_keys_from_the_other_slot(&ours, &theirs).await?;
    corrupt_key_is_not_a_device_failure(&ours).await?;
    invalid_wrapped_kek_is_not_stored(&ours, &theirs).await?;
    invalid_recipient_is_rejected(&ours).await?;
    concurrent_calls_all_succeed(&ours).await?;
    health_follows_the_canary_check(&ours).await?;
    keys_are_rewrapped_under_a_new_kek(&ours, &theirs).await?;
    destroyed_kek_is_unusable(&theirs).await?;
    let keys = ours.node_keys("one").await?;
    let sealed = ours.wrap(KEK, secret(b"kept"), b"aad".to_vec()).await?;

    let clone = ours.clone();
    ours.close().await;
    assert_eq!(clone.has_kek(KEK).await, Err(HsmError::Closed));
    theirs.close().await;

    assert_eq!(first.open_error("wrong"), OpenError::WrongPin);
    let again = first.open();
    assert_eq!(again.node_keys("one").await?, keys, "the keys outlive the process");
    again.unwrap(KEK, sealed, b"aad".to_vec()).await?.expose(|key| assert_eq!(key, b"kept"));
    again.close().await;
    Ok(())
}

async fn node_keys_are_stable_and_sign(slot: &Slot) -> Result {
    assert_eq!(slot.sign(b"early".to_vec()).await, Err(HsmError::NoIdentity));
    let keys = slot.node_keys("one").await?;
    assert_eq!(slot.node_keys("one").await?, keys);
    let other = slot.node_keys("another").await?;
    assert_ne!(other.enrolment_spki, keys.enrolment_spki);
    assert_ne!(other.identity_spki, keys.identity_spki);
    slot.node_keys("one").await?;

    let message = b"node 1 acknowledges".to_vec();
    let signature = slot.sign(message.clone()).await?;
    assert!(verifies(&keys.identity_spki, &message, &signature));
    assert!(!verifies(&other.identity_spki, &message, &signature));
    let signature = slot.sign_blocking(&message)?;
    assert!(verifies(&keys.identity_spki, &message, &signature));

    let random = slot.random(32).await?;
    assert!(!random.ct_eq(&slot.random(32).await?));
    Ok(())
}

async fn shared_kek_unwraps_keys_from_the_other_slot(ours: &Slot, theirs: &Slot) -> Result {
    assert!(!ours.has_kek(KEK).await?);
    let generated = distribute_kek(KEK, &[(ours, "one"), (theirs, "two")]).await?;
    assert!(ours.has_kek(KEK).await? && theirs.has_kek(KEK).await?);
    ours.import_kek(KEK, generated.shares[0].clone(), generated.canary.clone()).await?;

    let sealed = ours.wrap(KEK, secret(b"a data key"), b"its place".to_vec()).await?;
    assert_eq!(sealed.ciphertext.len(), 10 + 16);
    let opened = theirs.unwrap(KEK, sealed.clone(), b"its place".to_vec()).await?;
    opened.expose(|key| assert_eq!(key, b"a data key"));
    let again = ours.wrap(KEK, secret(b"a data key"), b"its place".to_vec()).await?;
    assert_ne!(again.iv, sealed.iv, "every wrap has its own IV");

    let mut generated = Vec::new();
    for _ in 0..2 {
        let sealed = ours.generate_wrapped(KEK, 32, b"its place".to_vec()).await?;
        let opened = theirs.unwrap(KEK, sealed, b"its place".to_vec()).await?;
        generated.push(opened.expose(<[u8]>::to_vec));
    }
    assert!(generated[0].len() == 32 && generated[0] != generated[1], "every key is different");
    Ok(())
}

async fn corrupt_key_is_not_a_device_failure(slot: &Slot) -> Result {
    let sealed = slot.wrap(KEK, secret(b"key"), b"aad".to_vec()).await?;
    let GcmCiphertext { iv, ciphertext } = sealed.clone();
    let with = |iv: &[u8], ciphertext: &[u8]| {
        let iv = iv.to_vec();
        let ciphertext = ciphertext.to_vec();
        GcmCiphertext { iv, ciphertext }
    };
    let changed = |bytes: &[u8], at: usize| {
        let mut bytes = bytes.to_vec();
        bytes[at] ^= 1;
        bytes
    };
    for blob in [
        with(&iv, &ciphertext[..8]),
        with(&iv, &[]),
        with(&[], &ciphertext),
        with(&iv[..11], &ciphertext),
        with(&iv, &[&ciphertext[..], b"x"].concat()),
        with(&changed(&iv, 0), &ciphertext),
        with(&iv, &changed(&ciphertext, 0)),
        with(&iv, &changed(&ciphertext, ciphertext.len() - 1)),
    ] {
        let opened = slot.unwrap(KEK, blob.clone(), b"aad".to_vec()).await;
        assert_eq!(opened.map(drop), Err(HsmError::Integrity), "{blob:?}");
    }
    let moved = slot.unwrap(KEK, sealed.clone(), b"other".to_vec()).await;
    assert_eq!(moved.map(drop), Err(HsmError::Integrity));
    slot.unwrap(KEK, sealed.clone(), b"aad".to_vec()).await?;

    let unknown = KekId([1; 16]);
    let opened = slot.unwrap(unknown, sealed, b"aad".to_vec()).await;
    assert_eq!(opened.map(drop), Err(HsmError::NoSuchKek(unknown)));
    let wrapped = slot.wrap(unknown, secret(b"key"), b"aad".to_vec()).await;
    assert_eq!(wrapped, Err(HsmError::NoSuchKek(unknown)));
    Ok(())
}

async fn invalid_wrapped_kek_is_not_stored(ours: &Slot, theirs: &Slot) -> Result {
    let kek = KekId([2; 16]);
    let keys = [ours.node_keys("one").await?, theirs.node_keys("two").await?];
    let recipients = keys.map(|keys| keys.enrolment_spki).to_vec();
    let generated = ours.generate_kek(kek, recipients.clone()).await?;
    let other = ours.generate_kek(kek, recipients).await?;
    let good = &generated.shares[0];
    let mut changed = good.clone();
    changed[40] ^= 1;
    let shares = [
        generated.shares[1].clone(),
        changed,
        good[..100].to_vec(),
        [&[9][..], &good[1..]].concat(),
        Vec::new(),
    ];
    for (number, share) in shares.into_iter().enumerate() {
        let accepted = ours.import_kek(kek, share, generated.canary.clone()).await;
        assert!(matches!(accepted, Err(HsmError::BadShare(_))), "{number}: {accepted:?}");
    }
    for canary in [other.canary, Vec::new(), vec![0; 60]] {
        let accepted = ours.import_kek(kek, good.clone(), canary).await;
        assert!(matches!(accepted, Err(HsmError::BadShare(_))), "{accepted:?}");
    }
    assert!(!ours.has_kek(kek).await?);
    ours.import_kek(kek, good.clone(), generated.canary).await?;
    let replaced = ours.import_kek(kek, other.shares[0].clone(), vec![0; 60]).await;
    assert!(matches!(replaced, Err(HsmError::BadShare(_))), "a KEK is never replaced");
    assert!(ours.has_kek(kek).await?);
    ours.destroy_kek(kek).await?;
    Ok(())
}

async fn invalid_recipient_is_rejected(slot: &Slot) -> Result {
    let keys = slot.node_keys("one").await?;
    let cut = keys.enrolment_spki[..300].to_vec();
    for recipient in [keys.identity_spki, cut, Vec::new()] {
        let generated = slot.generate_kek(KekId([3; 16]), vec![recipient]).await;
        assert_eq!(generated, Err(HsmError::BadRecipient));
    }
    Ok(())
}

async fn concurrent_calls_all_succeed(slot: &Slot) -> Result {
    let calls = (0..200u8).map(|number| {
        let slot = slot.clone();
        tokio::spawn(async move {
            let sealed = slot.wrap(KEK, secret(&[number; 32]), vec![number]).await?;
            let opened = slot.unwrap(KEK, sealed, vec![number]).await?;
            opened.expose(|key| assert_eq!(key, [number; 32]));
            Ok::<_, HsmError>(())
        })
    });
    for call in calls.collect::<Vec<_>>() {
        call.await??;
    }
    Ok(())
}

async fn health_follows_the_canary_check(slot: &Slot) -> Result {
    wait_for_health(slot, SlotHealth::is_healthy).await;
    let spare = KekId([4; 16]);
    slot.set_canary(spare, vec![0; 60]);
    let SlotHealth::Unhealthy(reason) = wait_for_health(slot, |health| !health.is_healthy()).await
    else {
        unreachable!("the slot is unhealthy")
    };
    assert!(reason.contains("does not hold"), "{reason}");
    slot.destroy_kek(spare).await?;
    wait_for_health(slot, SlotHealth::is_healthy).await;
    Ok(())
}

async fn keys_are_rewrapped_under_a_new_kek(ours: &Slot, theirs: &Slot) -> Result {
    let next = KekId([5; 16]);
    distribute_kek(next, &[(ours, "one"), (theirs, "two")]).await?;
    let mut blobs = Vec::new();
    for number in 0..5_u8 {
        let sealed = ours.wrap(KEK, secret(&[number; 32]), vec![number]).await?;
        let wrapped = WrappedKey { kek: KEK, sealed, aad: vec![number] };
        blobs.push(RewrapRequest { wrapped, new_aad: vec![number, number] });
    }
    blobs[3].wrapped.aad = b"another".to_vec();
    let moved = theirs.rewrap(next, blobs.clone()).await?;
    for (number, moved) in (0..5_u8).zip(moved) {
        let Some(sealed) = moved else {
            assert_eq!(number, 3, "only the key with the wrong AAD may fail");
            continue;
        };
        let new = WrappedKey { kek: next, sealed: sealed.clone(), aad: vec![number, number] };
        let pairs = blobs.iter().map(|old| [old.wrapped.clone(), new.clone()]).collect();
        let expected: Vec<_> = (0..5).map(|other| other == number).collect();
        assert_eq!(ours.compare(pairs).await?, expected);
        let opened = ours.unwrap(next, sealed, vec![number, number]).await?;
        opened.expose(|key| assert_eq!(key, [number; 32]));
    }
    let unknown = KekId([6; 16]);
    for (from, to) in [(unknown, next), (KEK, unknown)] {
        blobs[0].wrapped.kek = from;
        let moved = ours.rewrap(to, blobs.clone()).await;
        assert_eq!(moved, Err(HsmError::NoSuchKek(unknown)));
    }
    ours.destroy_kek(next).await?;
    theirs.destroy_kek(next).await?;
    Ok(())
}

async fn destroyed_kek_is_unusable(slot: &Slot) -> Result {
    let sealed = slot.wrap(KEK, secret(b"key"), b"aad".to_vec()).await?;
    slot.destroy_kek(KEK).await?;
    slot.destroy_kek(KEK).await?;
    assert!(!slot.has_kek(KEK).await?);
    let opened = slot.unwrap(KEK, sealed, b"aad".to_vec()).await;
    assert_eq!(opened.map(drop), Err(HsmError::NoSuchKek(KEK)));
    Ok(())
}

pub(crate) fn secret(bytes: &[u8]) -> SecretBytes {
    SecretBytes::from_zeroizing(bytes.to_vec().into())
}
