//! Usage counters, and the limits that depend on them.

use gateway::{EncryptItem, NewTransitKey, TransitConfig, requests};
use model::{Edit, LifecyclePatch};
use model_types::{Export, Operation, Origin, Span, Version};
use pipeline::Error;
use service_fixture::{Outcome, encrypt_item, for_each_seed, key_name, new_key, secret};

use crate::import_export::{create, import};
use crate::support::{HOUR, KeyRequests, start_node};

#[test]
fn a_batch_succeeds_only_if_all_of_it_fits_both_limits() {
    let node = start_node();
    let root = node.root();
    for_each_seed(10, &|random| {
        let name = format!("k{}", random.seed());
        let uses_max = 5 + random.below(15);
        let bytes_max = 20 + random.below(60);
        let lifecycle = LifecyclePatch {
            uses_max: Edit::Set(uses_max),
            bytes_max: Edit::Set(bytes_max),
            ..LifecyclePatch::default()
        };
        root.create_with(&name, lifecycle).unwrap();
        let mut uses = 0;
        let mut bytes = 0;
        for _ in 0..15 {
            let count = 1 + random.below(4);
            let length = random.index(8);
            let item = |_| EncryptItem { plaintext: secret(&vec![0; length]), ..encrypt_item(b"") };
            let request =
                requests::Encrypt { name: key_name(&name), items: (0..count).map(item).collect() };
            let after = (uses + count, bytes + count * length as u64);
            let fits = after.0 <= uses_max && after.1 <= bytes_max;
            root.dry_run().send(&request).assert_code(if fits {
                "dry_run"
            } else {
                "limit_reached"
            });
            root.send(&request).assert_code(if fits { "ok" } else { "limit_reached" });
            if fits {
                (uses, bytes) = after;
            }
            let counted = root.show_key(&name).unwrap().usage.protected;
            assert_eq!((counted.uses, counted.bytes), (uses, bytes));
            // Rotate the key now and then, to check that its usage limits apply to the total over
            // all its versions.
            if random.one_in(5) {
                root.rotate(&name).unwrap();
            }
        }
    });
}

#[test]
fn concurrent_callers_stop_exactly_at_the_limit_and_can_still_decrypt() {
    let node = start_node();
    let root = node.root();
    let limit = |uses| LifecyclePatch { uses_max: Edit::Set(uses), ..LifecyclePatch::default() };
    root.create_with("k", limit(50)).unwrap();
    let results = std::thread::scope(|scope| {
        let callers = [(); 8].map(|()| scope.spawn(|| [(); 10].map(|()| root.encrypt("k"))));
        callers.map(|caller| caller.join().unwrap())
    });
    let (served, rejected): (Vec<_>, Vec<_>) =
        results.into_iter().flatten().partition(Result::is_ok);
    assert_eq!(served.len(), 50);
    assert!(rejected.iter().all(|result| result.error() == Some(&Error::LimitReached)));

    root.decrypt("k", &served[0].as_ref().unwrap().bytes).unwrap();
    let usage = root.show_key("k").unwrap().usage;
    assert_eq!((usage.protected.uses, usage.all.uses), (50, 51));
    root.update("k", limit(51)).unwrap();
    assert_eq!([(); 2].map(|()| root.encrypt("k").code()), ["ok", "limit_reached"]);
}

#[test]
fn a_recently_used_key_is_destroyed_only_with_force() {
    let node = start_node();
    let root = node.root();
    let lifecycle =
        LifecyclePatch { destruction_unused_for: Edit::Set(HOUR), ..LifecyclePatch::default() };
    for name in ["waited", "forced"] {
        root.create_with(name, lifecycle).unwrap();
        root.encrypt(name).unwrap();
    }
    let in_use = Err(Error::InUse { last_used_at: node.now() });
    node.advance(Span(HOUR.0 - 1));
    assert_eq!(root.transition("waited", Operation::ScheduleDestruction), in_use);
    assert_eq!(root.transition_version("waited", 1, Operation::ScheduleDestruction), in_use);
    root.send(&requests::ScheduleKeyDestruction {
        name: key_name("forced"),
        after: None,
        force: true,
    })
    .unwrap();
    node.advance(Span(1));
    root.transition("waited", Operation::ScheduleDestruction).unwrap();
}

#[test]
fn no_other_route_destroys_recently_used_material() {
    let node = start_node();
    let root = node.root();
    create(&root, "k", Origin::External, Export::None);
    import(&root, &[7; 32]).unwrap();
    let transit = model::TransitProperties::default();
    let new = NewTransitKey { key: new_key("transit"), transit, import: None };
    root.send(&requests::CreateTransitKey { new }).unwrap();
    let safeguard =
        LifecyclePatch { destruction_unused_for: Edit::Set(HOUR), ..LifecyclePatch::default() };
    for name in ["k", "transit"] {
        root.update(name, safeguard).unwrap();
        root.encrypt(name).unwrap();
    }
    root.rotate("transit").unwrap();
    let name = || key_name("transit");
    let config = TransitConfig {
        min_decryption_version: Some(Version(2)),
        min_encryption_version: Edit::Set(Version(2)),
        deletion_allowed: Some(true),
        ..TransitConfig::default()
    };
    root.send(&requests::ConfigureTransitKey { name: name(), config }).unwrap();

    let trim =
        || root.send(&requests::TrimTransitKey { name: name(), first_kept: Version(2) }).err();
    let delete = || root.send(&requests::DeleteKeyMaterial { name: key_name("k") }).err();
    // Without deletion protection, an expiry destroys the key.
    let expire = |name: &str, after| {
        let life = LifecyclePatch { expires_at: Edit::Set(node.now().plus(after)), ..safeguard };
        root.create_key(gateway::NewKey { deletion_protection: true, life, ..new_key(name) })
            .unwrap();
        root.encrypt(name).unwrap();
        let patch =
            model::KeyPatch { deletion_protection: Some(false), ..model::KeyPatch::default() };
        let life = LifecyclePatch::default();
        root.send(&requests::UpdateKey { name: key_name(name), patch, life, accept_exposure: None })
            .err()
    };
    let in_use = Some(Error::InUse { last_used_at: node.now() });
    assert_eq!(trim(), in_use);
    assert_eq!(delete(), in_use);
    assert_eq!(root.send(&requests::DeleteTransitKey { name: name() }).err(), in_use);
    assert_eq!(expire("soon", Span(HOUR.0 - 1)), in_use);
    assert_eq!(expire("late", Span(HOUR.0 * 48)), None);
    node.advance(HOUR);
    assert_eq!([trim(), delete()], [None, None]);
}
