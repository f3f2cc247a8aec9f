//! ACME's protection against replay (RFC 8555, section 6.5).
//!
//! Any node creates nonces, without state. A nonce contains a Raft term and its creation time. Only
//! the leader of that term accepts it, and remembers it only until it expires.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use model_types::{OperationId, Span, Time};

const LIFETIME: Span = Span(10 * 60_000);
/// About 40 MB. If more are used within their lifetime, the oldest expire early.
const REMEMBERED_MAX: usize = if cfg!(test) { 100 } else { 500_000 };
/// How far the clock of the node that created a nonce is normally ahead, at most.
const CLOCK_SKEW: Span = Span(5_000);

/// The ACME nonces that this node has accepted as the leader, so that it can reject a replayed
/// request.
#[derive(Debug, Default)]
pub(crate) struct UsedNonces(Mutex<Used>);

#[derive(Debug, Default)]
struct Used {
    by: BTreeMap<(Time, [u8; 16]), OperationId>,
    /// Nonces that were created up to this time may have been evicted, so they are rejected.
    forgotten_until: Time,
}

/// Creates a nonce for the leader of `term`.
pub fn new_nonce(term: u64, now: Time, random: [u8; 16]) -> String {
    let content = [&term.to_be_bytes()[..], &now.0.to_be_bytes(), &random].concat();
    // The checksum makes a damaged nonce invalid. A forged one is harmless, because it works once.
    URL_SAFE_NO_PAD.encode([&content, &crypto::sha256(&content)[..4]].concat())
}

impl UsedNonces {
    /// Whether the nonce is fresh. A node may send the same `operation` again.
    pub(super) fn accept(&self, nonce: &str, term: u64, now: Time, operation: OperationId) -> bool {
        let parse = || {
            let bytes = URL_SAFE_NO_PAD.decode(nonce).ok()?;
            let (time, rest) = bytes.get(8..)?.split_first_chunk()?;
            Some((Time(u64::from_be_bytes(*time)), *rest.first_chunk()?))
        };
        let Some((time, random)) = parse() else { return false };
        if new_nonce(term, time, random) != nonce || time.0.abs_diff(now.0) > LIFETIME.0 {
            return false;
        }
        let mut used = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        // Evicting a nonce invalidates all older ones, so nonces from the future must not fill the map.
        if time > now.plus(CLOCK_SKEW) && used.by.len() >= REMEMBERED_MAX / 2 {
            return false;
        }
        while let Some((&(oldest, _), _)) = used.by.first_key_value()
            && (oldest.plus(LIFETIME) < now || used.by.len() >= REMEMBERED_MAX)
        {
            used.by.pop_first();
            used.forgotten_until = oldest;
        }
        time > used.forgotten_until
            && *used.by.entry((time, random)).or_insert(operation) == operation
    }
}

#[test]
fn a_nonce_works_once_for_one_leader_and_a_limited_time() {
    let used = UsedNonces::default();
    let now = Time(1_000_000);
    let first = OperationId([1; 16]);
    let second = OperationId([2; 16]);
    let nonce = new_nonce(7, now, [9; 16]);
    assert!(!used.accept(&nonce, 8, now, first));
    assert!(!used.accept(&nonce, 7, now.plus(LIFETIME).plus(Span(1)), first));
    assert!(
        !used.accept(&nonce.replace('C', "D"), 7, now, first) && !used.accept("", 7, now, first)
    );
    assert!(used.accept(&nonce, 7, now, first) && used.accept(&nonce, 7, now, first));
    assert!(!used.accept(&nonce, 7, now, second));
    // The nonce stays invalid after it is forgotten, even if the clock goes back.
    let later = now.plus(LIFETIME).plus(Span(1));
    assert!(used.accept(&new_nonce(7, later, [9; 16]), 7, later, second));
    assert!(!used.accept(&nonce, 7, now, second));
}

#[test]
fn nonces_from_the_future_do_not_invalidate_current_ones() {
    let used = UsedNonces::default();
    let now = Time(1_000_000);
    let accepts =
        |time, random| used.accept(&new_nonce(7, time, [random; 16]), 7, now, OperationId([1; 16]));
    assert!(accepts(now.plus(LIFETIME), 0), "a node's clock may be wrong");
    let forged = (1..=u8::MAX).filter(|random| accepts(now.plus(LIFETIME), *random)).count();
    assert!(forged < REMEMBERED_MAX);
    assert!(accepts(now, 0));
}
