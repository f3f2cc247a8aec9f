//! Tests the checks on an embedded token that returns wrong results.

use std::time::Duration;

use super::*;
use crate::testing::{self, Corruption, WrongResults};
use crate::{PoolOptions, RewrapRequest, Slot, SlotHealth};

const KEK: KekId = KekId([1; 16]);

struct Token {
    slot: Slot,
    enrolment_key: Vec<u8>,
    wrong: WrongResults,
    _folder: tempfile::TempDir,
}

impl Token {
    async fn with_kek() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("token");
        let wrong = testing::wrong_results(&path);
        let slot = testing::open(path, "one", &"1234".into(), PoolOptions::default()).unwrap();
        let enrolment_key = slot.node_keys("one").await.unwrap().enrolment_spki;
        let token = Self { slot, enrolment_key, wrong, _folder: folder };
        let canary = token.add_kek(KEK).await;
        token.slot.set_canary(KEK, canary);
        token
    }

    async fn add_kek(&self, kek: KekId) -> Vec<u8> {
        let mut new = self.slot.generate_kek(kek, vec![self.enrolment_key.clone()]).await.unwrap();
        self.slot.import_kek(kek, new.shares.remove(0), new.canary.clone()).await.unwrap();
        new.canary
    }

    fn mismatches(&self) -> u64 {
        self.slot.mismatches().borrow().map_or(0, |mismatches| mismatches.count)
    }
}

fn key() -> SecretBytes {
    SecretBytes::from_zeroizing(vec![7; 32].into())
}

#[tokio::test]
async fn each_wrong_result_is_discarded_and_counted() {
    let token = Token::with_kek().await;
    let Token { slot, wrong, .. } = &token;
    for correct in 0..u8::MAX {
        let next = KekId([correct + 2; 16]);
        let before = token.mismatches();
        wrong.set(Corruption::OnceAfter(correct.into()));
        token.add_kek(next).await;
        let sealed = slot.wrap(KEK, key(), Vec::new()).await.unwrap();
        let generated = slot.generate_wrapped(KEK, 32, Vec::new()).await.unwrap();
        let old = WrappedKey { kek: KEK, sealed, aad: Vec::new() };
        let request = RewrapRequest { wrapped: old.clone(), new_aad: Vec::new() };
        let sealed = slot.rewrap(next, vec![request]).await.unwrap().remove(0).expect("intact");
        let new = WrappedKey { kek: next, sealed: sealed.clone(), aad: Vec::new() };
        assert_eq!(slot.compare(vec![[old, new]]).await, Ok(vec![true]));
        assert!(slot.unwrap(next, sealed, Vec::new()).await.unwrap().ct_eq(&key()), "{correct}");
        if wrong.clear().is_some() {
            assert!(correct >= 16, "the history has only {correct} results");
            return;
        }
        slot.unwrap(KEK, generated, Vec::new()).await.unwrap();
        // The health check may have received the wrong result, and not counted it yet.
        let mut counted = slot.mismatches();
        let counted = counted.wait_for(|counted| counted.is_some_and(|all| all.count > before));
        drop(tokio::time::timeout(Duration::from_secs(10), counted).await);
        assert_eq!(token.mismatches(), before + 1, "result {correct}");
        assert!(slot.health().borrow().is_healthy());
    }
    panic!("the history does not end");
}

#[tokio::test]
async fn a_token_that_is_always_wrong_returns_nothing_and_is_unhealthy() {
    let fails = async |corruption| {
        let token = Token::with_kek().await;
        let sealed = token.slot.wrap(KEK, key(), Vec::new()).await.unwrap();
        token.wrong.set(corruption);
        let error = if corruption == Corruption::EveryWrap {
            token.slot.wrap(KEK, key(), Vec::new()).await.unwrap_err()
        } else {
            token.slot.unwrap(KEK, sealed, Vec::new()).await.unwrap_err()
        };
        assert!(matches!(error, HsmError::Mismatch(_)), "{error}");
        assert!(token.mismatches() >= 3);
        let mut health = token.slot.health();
        let unhealthy = health.wait_for(|health| !health.is_healthy());
        let unhealthy = tokio::time::timeout(Duration::from_secs(30), unhealthy).await;
        let SlotHealth::Unhealthy(reason) = unhealthy.unwrap().unwrap().clone() else { panic!() };
        assert!(reason.contains("wrong results"), "{reason}");
        // The token stays out of use for a while, even if the fault pauses.
        token.wrong.clear();
        let wrapped = token.slot.wrap(KEK, key(), Vec::new()).await;
        assert!(matches!(wrapped, Err(HsmError::Mismatch(_))), "{wrapped:?}");
    };
    tokio::join!(fails(Corruption::EveryWrap), fails(Corruption::EveryUnwrap));
}
