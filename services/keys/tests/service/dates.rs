//! A key's activation, deactivation and expiry dates take effect at the exact millisecond.

use std::sync::Mutex;

use gateway::NewKey;
use model::{Edit, LifecyclePatch};
use model_types::{Operation, Span, State, Time};
use service_fixture::{Outcome, new_key};

use crate::support::{HOUR, KeyRequests, start_node};

fn dates([activate, deactivate, expire]: [Time; 3]) -> LifecyclePatch {
    LifecyclePatch {
        activate_at: Edit::Set(activate),
        deactivate_at: Edit::Set(deactivate),
        expires_at: Edit::Set(expire),
        ..LifecyclePatch::default()
    }
}

#[test]
fn dates_apply_at_their_millisecond_with_or_without_a_tick() {
    for has_ticks in [true, false] {
        let node = start_node();
        let root = node.root();
        let start = node.now();
        root.create_with("k", dates([1_000, 2_000, 3_000].map(|it| start.plus(Span(it))))).unwrap();
        let mut ciphertext = None;
        for (elapsed, state, encrypts, decrypts) in [
            (999, State::PreActive, "wrong_state", "wrong_state"),
            (1_000, State::Enabled, "ok", "ok"),
            (1_999, State::Enabled, "ok", "ok"),
            (2_000, State::Deactivated, "wrong_state", "ok"),
            (2_999, State::Deactivated, "wrong_state", "ok"),
            (3_000, State::DestructionScheduled, "wrong_state", "wrong_state"),
        ] {
            let time = start.plus(Span(elapsed));
            if has_ticks {
                node.advance_to(time);
            } else {
                node.set_clock(time);
            }
            let encrypted = root.encrypt("k");
            assert_eq!(encrypted.code(), encrypts, "after {elapsed} ms");
            ciphertext = encrypted.ok().map(|output| output.bytes).or(ciphertext);
            if let Some(ciphertext) = &ciphertext {
                assert_eq!(root.decrypt("k", ciphertext).code(), decrypts, "after {elapsed} ms");
            }
            assert_eq!(root.state("k"), state, "after {elapsed} ms");
        }
    }
}

#[test]
fn no_operation_succeeds_outside_the_dates_while_the_clock_moves() {
    let node = start_node();
    let root = node.root();
    let [from, to, end] = [5, 15, 20].map(|it| node.now().plus(Span(it)));
    root.create_with("k", dates([from, to, end])).unwrap();
    let completed = Mutex::new(0);
    std::thread::scope(|scope| {
        for _ in 0..3 {
            scope.spawn(|| {
                // Each thread both encrypts and advances the test clock, so that the key's
                // activation and expiry times pass while other threads have requests in flight.
                while node.now() < end {
                    drop(root.encrypt("k"));
                    let mut completed = completed.lock().unwrap();
                    *completed += 1;
                    if *completed % 8 == 0 {
                        node.advance(Span(1));
                    }
                }
            });
        }
    });
    assert_eq!(root.state("k"), State::DestructionScheduled);
    let released = root.audit_entries().into_iter().filter(|entry| entry.outcome == "released");
    let times: Vec<_> = released.map(|entry| Time(entry.at.0)).collect();
    assert!(!times.is_empty() && times.iter().all(|at| (from..to).contains(at)), "{times:?}");
}

#[test]
fn an_expiry_date_can_only_be_postponed_or_removed() {
    let node = start_node();
    let root = node.root();
    let expiry = |expires_at| LifecyclePatch { expires_at, ..LifecyclePatch::default() };
    let in_hours = |hours| expiry(Edit::Set(node.now().plus(Span::from_hours(hours))));
    root.create_with("k", in_hours(48)).unwrap();
    root.update("k", in_hours(47)).assert_code("invalid_argument");
    root.update("k", in_hours(49)).unwrap();
    node.advance(Span::from_hours(48));
    root.update("k", expiry(Edit::Clear)).unwrap();
    node.advance(Span::from_hours(48));
    root.encrypt("k").unwrap();
}

#[test]
fn a_key_with_deletion_protection_is_disabled_when_it_expires() {
    let node = start_node();
    let root = node.root();
    let lifecycle = LifecyclePatch {
        expires_at: Edit::Set(node.now().plus(HOUR)),
        ..LifecyclePatch::default()
    };
    root.create_key(NewKey { deletion_protection: true, life: lifecycle, ..new_key("k") }).unwrap();
    let ciphertext = root.encrypt("k").unwrap().bytes;
    node.advance(HOUR);
    let key = root.show_key("k").unwrap().key;
    assert_eq!((key.state.kind(), key.lifecycle.expires_at), (State::Disabled, None));
    root.transition("k", Operation::Enable).unwrap();
    root.decrypt("k", &ciphertext).unwrap();
}
