use proptest::prelude::*;
use wire::{Code, Problem};

use super::*;
use crate::Client;
use crate::envelopes::refusals::Refusals;
use crate::formats::DataKey;

const MAX_AGE: Duration = Duration::from_secs(100);

/// A cache with a manual clock. A key's id is 16 times the last byte of its name.
struct Fixture {
    cache: KeyCache,
    credential: CredentialId,
    start: Timestamp,
}

fn credential() -> CredentialId {
    let ca = rcgen::generate_simple_self_signed(["kms".to_owned()]).unwrap().cert.pem();
    let client = Client::builder(["kms"]).ca_pem(ca).build().unwrap();
    client.credential_id(client.credential_digest())
}

fn key(name: &str) -> CachedKey {
    let cipher = EnvelopeCipher::new(&DataKey::new(vec![0; 32].into()).unwrap());
    CachedKey { cipher, wrapped: vec![*name.as_bytes().last().unwrap(); 60], key_name: name.into() }
}

impl Fixture {
    fn new(max_uses: u32, max_entries: usize) -> Self {
        let cache = KeyCache::new(CacheLimits { max_age: MAX_AGE, max_uses, max_entries });
        Self { cache, credential: credential(), start: Timestamp::now() }
    }

    fn at(&self, seconds: u64) -> Timestamp {
        let elapsed = Duration::from_secs(seconds);
        Timestamp { monotonic: self.start.monotonic + elapsed, wall: self.start.wall + elapsed }
    }

    fn request<'a>(&self, key: &'a str) -> KeyRequest<'a> {
        KeyRequest {
            credential: self.credential,
            namespace: "default".into(),
            key: key.into(),
            aad: Cow::default(),
            context: Cow::default(),
            wrapped: None,
            accept_compromised: false,
        }
    }

    fn reserve(&self, keys: &[&str], seconds: u64) -> Reservation {
        let requests: Vec<_> = keys.iter().map(|key| self.request(key)).collect();
        self.cache.reserve(&Vec::from_iter(&requests), self.at(seconds))
    }

    fn fill(&self, keys: &[&str], seconds: u64) {
        for entry in self.reserve(keys, seconds).missing {
            self.cache.complete(&entry, Ok(key(&entry.request.key)));
        }
    }

    fn has(&self, key: &str, seconds: u64) -> bool {
        self.cache.hit(&self.request(key), self.at(seconds)).is_some()
    }

    fn refuse(&self, key: &str, problem: Problem) {
        let mut refusals = Refusals::new("default", self.credential);
        refusals.add(key, None, &problem.into());
        refusals.evict_from(&self.cache);
    }
}

#[test]
fn limits_are_checked() {
    let valid = CacheLimits::new(MAX_AGE);
    assert!(valid.checked().is_ok());
    for (limits, name) in [
        (CacheLimits::new(Duration::ZERO), "max_age"),
        (CacheLimits { max_uses: 0, ..valid }, "max_uses"),
        (CacheLimits { max_uses: USES_MAX + 1, ..valid }, "max_uses"),
        (CacheLimits { max_entries: 0, ..valid }, "max_entries"),
    ] {
        assert!(limits.checked().unwrap_err().to_string().starts_with(name));
    }
}

#[test]
fn age_counts_from_the_request_on_either_clock() {
    let fixture = Fixture::new(10, 10);
    fixture.fill(&["a"], 0);
    let entry = fixture.reserve(&["a"], 0).entries.remove(0);
    assert!(fixture.cache.is_fresh(&entry, fixture.at(99)));
    let late = fixture.at(100);
    let suspended = Timestamp { wall: late.wall, ..fixture.start };
    let set_back = Timestamp { wall: fixture.start.wall - MAX_AGE, ..late };
    for now in [late, suspended, set_back] {
        assert!(!fixture.cache.is_fresh(&entry, now));
        assert!(fixture.cache.hit(&entry.request, now).is_none());
    }
}

#[test]
fn a_steady_caller_never_waits() {
    let fixture = Fixture::new(1000, 10);
    fixture.fill(&["a"], 0);
    let mut in_flight: Vec<Arc<Entry>> = Vec::new();
    let mut renewals = 0;
    for second in (0..1000).step_by(5) {
        // A response takes three steps.
        if let Some(entry) = in_flight.pop_if(|entry| entry.requested_at == fixture.at(second - 15))
        {
            fixture.cache.complete(&entry, Ok(key("a")));
        }
        let reservation = fixture.reserve(&["a"], second);
        assert!(reservation.entries[0].key().is_some(), "at {second}");
        renewals += reservation.renewals.len();
        in_flight.extend(reservation.renewals);
    }
    assert_eq!(renewals, 1000 / 75);
}

#[test]
fn a_late_renewal_is_shared_and_a_failed_one_is_not_repeated() {
    let fixture = Fixture::new(10, 10);
    fixture.fill(&["a", "b"], 0);
    let renewals = fixture.reserve(&["a", "b"], 80).renewals;
    fixture.cache.complete(&renewals[1], Err(Error::Local("down".into())));
    let during_outage = fixture.reserve(&["b"], 90);
    assert!(during_outage.renewals.is_empty() && during_outage.entries[0].key().is_some());
    let expired = fixture.reserve(&["a", "b"], 100);
    assert!(Arc::ptr_eq(&expired.entries[0], &renewals[0]));
    assert!(matches!(&expired.missing[..], [only] if only.request.key == "b"));
}

#[test]
fn a_page_larger_than_the_cache_asks_once_for_each_key() {
    let fixture = Fixture::new(10, 2);
    let page = fixture.reserve(&["a", "b", "c", "a", "b", "c"], 0);
    assert_eq!(page.missing.len(), 3);
    for entry in page.missing {
        fixture.cache.complete(&entry, Ok(key("a")));
    }
    assert_eq!(["a", "b", "c"].map(|key| fixture.has(key, 1)), [false, true, true]);
}

#[test]
fn a_refusal_evicts_its_key_under_both_forms() {
    let by_id = format!("id:{}", "61".repeat(16));
    for refused in ["a", &by_id] {
        for has_arrived in [false, true] {
            let fixture = Fixture::new(10, 10);
            fixture.fill(&["b"], 0);
            let entries = fixture.reserve(&["a", &by_id], 0).missing;
            let complete =
                || entries.iter().for_each(|entry| fixture.cache.complete(entry, Ok(key("a"))));
            if has_arrived {
                complete();
            }
            fixture.refuse(refused, Problem::new(Code::WrongState));
            complete();
            assert_eq!(["a", &by_id, "b"].map(|key| fixture.has(key, 1)), [false, false, true]);
            assert!(!fixture.cache.is_fresh(&entries[0], fixture.at(1)));
        }
    }
}

#[test]
fn the_error_decides_what_is_evicted() {
    // Whether the key, another key, and the key's name in another namespace stay.
    for (problem, expected) in [
        (Problem::new(Code::RateLimited), [true, true, true]),
        (Problem::new(Code::InvalidArgument), [true, true, true]),
        (Problem::new(Code::NoLeader), [true, true, true]),
        (Problem::new(Code::Forbidden), [false, true, true]),
        (Problem::new(Code::CryptographicFailure), [true, true, true]),
        (Problem::new(Code::Frozen), [false, false, true]),
        (Problem::new(Code::Unauthenticated), [false, false, false]),
    ] {
        let fixture = Fixture::new(10, 10);
        fixture.fill(&["a", "b"], 0);
        let elsewhere = KeyRequest { namespace: "shop".into(), ..fixture.request("a") };
        let entry = fixture.cache.reserve(&[&elsewhere], fixture.start).missing.remove(0);
        fixture.cache.complete(&entry, Ok(key("a")));
        let renewal = fixture.reserve(&["a"], 80).renewals.remove(0);
        fixture.refuse("a", problem.clone());
        fixture.cache.complete(&renewal, Ok(key("a")));
        let is_elsewhere = fixture.cache.hit(&elsewhere, fixture.start).is_some();
        assert_eq!(
            [fixture.has("a", 81), fixture.has("b", 1), is_elsewhere],
            expected,
            "{problem}"
        );
    }
}

#[test]
fn a_damaged_ciphertext_evicts_the_decryption_keys() {
    let fixture = Fixture::new(10, 10);
    let request = KeyRequest { wrapped: Some(key("a").wrapped.into()), ..fixture.request("a") };
    let entry = fixture.cache.reserve(&[&request], fixture.start).missing.remove(0);
    fixture.cache.complete(&entry, Ok(key("a")));
    assert!(fixture.cache.hit(&request, fixture.start).is_some());
    fixture.refuse("a", Problem::new(Code::CryptographicFailure));
    assert!(fixture.cache.hit(&request, fixture.start).is_none());
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn no_order_of_events_exceeds_a_limit(
        events in prop::collection::vec((0..6_u8, 0..4_usize, 0..25_u64), 1..120),
    ) {
        let fixture = Fixture::new(3, 3);
        let names = ["a", "b", "c", "d"];
        let mut in_flight = Vec::new();
        let mut uses = HashMap::<u64, u32>::new();
        let mut refused_before = [0; 4];
        let mut second = 0;
        for (kind, index, pause) in events {
            second += pause;
            let name = names[index];
            let used = match kind {
                0 | 1 => {
                    let reservation = fixture.reserve(&[name, name], second);
                    in_flight.extend(reservation.missing.into_iter().chain(reservation.renewals));
                    reservation.entries
                }
                2 => Vec::from_iter(fixture.cache.hit(&fixture.request(name), fixture.at(second))),
                3 | 4 if !in_flight.is_empty() => {
                    let entry = in_flight.remove(index % in_flight.len());
                    let result = Ok(key(&entry.request.key));
                    let failure = Err(Error::Local("down".into()));
                    fixture.cache.complete(&entry, if pause % 5 == 0 { failure } else { result });
                    Vec::new()
                }
                _ => {
                    fixture.refuse(name, Problem::new(Code::Forbidden));
                    refused_before[index] = fixture.cache.state().next_sequence;
                    Vec::new()
                }
            };
            for entry in used {
                let count = uses.entry(entry.sequence).or_default();
                *count += 1;
                prop_assert!(*count <= 3 && !entry.has_failed());
                prop_assert!(fixture.at(second).since(entry.requested_at) < MAX_AGE);
                prop_assert!(entry.request.key == name && entry.sequence > refused_before[index]);
            }
            let state = fixture.cache.state();
            prop_assert!(state.by_age.len() <= 3 && state.sequences.len() == state.by_age.len());
        }
    }
}
