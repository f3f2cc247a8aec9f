//! Tests that `backup_before_use` keeps new material inside the cluster until it is backed up.

use std::thread;

use gateway::{ClusterSettingsPatch, FetchOptions, NewKey, SignItem, TransitConfig, requests};
use model_types::{Algorithm, Export, Namespace, Operation, Purpose, Version};
use service_fixture::{Outcome, TestNode, first_page, key_name, new_key};

use crate::import_export::{export_request, exporter};
use crate::staging::published_key;
use crate::support::KeyRequests;
use crate::uses::{process, protect, sign_item};

#[test]
fn a_change_waits_for_the_backup_and_shows_its_result() {
    let node = TestNode::start();
    node.require_backup_before_use();
    let root = node.root();
    let created = node.with_backup(|| root.create_key(new_key("k"))).unwrap();
    assert_eq!(created.backed_up, Some(true));
    let repeatable = root.if_match(created.key.revision.0).with_idempotency_key("once", "rotate");
    let rotated = node.with_backup(|| repeatable.rotate("k")).unwrap();
    assert_eq!((rotated.key.primary, rotated.backed_up), (Version(2), Some(true)));
    assert_eq!(root.encrypt("k").unwrap().version, Version(2));
    node.with_backup(|| root.if_match(rotated.key.revision.0).rotate("k")).unwrap();
    assert_eq!(repeatable.rotate("k").unwrap().key, rotated.key);
}

#[test]
fn a_late_key_of_any_purpose_does_nothing_until_it_is_backed_up() {
    let node = TestNode::start();
    let root = node.root();
    let exporter = exporter(&node);
    root.send(&requests::ShowBackupRecipient {}).unwrap();
    node.require_backup_before_use();
    let check = |key: &model::Key, code| {
        let name = || key.name.clone();
        protect(&root, key).assert_code(code);
        exporter.send(&export_request(&key.name, None)).assert_code(code);
        exporter.send(&requests::BackUpKey { name: name(), recipient: None }).assert_code(code);
        exporter
            .send(&requests::FetchObject { name: name(), options: FetchOptions::default() })
            .assert_code(code);
        if key.algorithm.has_public_key() {
            root.send(&requests::ShowPublicKey { name: name(), version: None }).assert_code(code);
        }
    };
    let create = |algorithm, purpose: Purpose| {
        let mut new = NewKey::plain(key_name(purpose.as_str()), algorithm, purpose);
        new.traits.export = Export::Plaintext;
        let created = root.create_key(new).unwrap();
        assert_eq!(created.backed_up, Some(false));
        protect(&root.dry_run(), &created.key).assert_code("not_backed_up");
        check(&created.key, "not_backed_up");
        created.key
    };
    let kinds = [
        (Algorithm::Aes256Gcm, Purpose::EncryptDecrypt),
        (Algorithm::Aes256Raw, Purpose::Raw),
        (Algorithm::Aes256Kwp, Purpose::Wrap),
        (Algorithm::Ed25519, Purpose::SignVerify),
        (Algorithm::HmacSha256, Purpose::Mac),
        (Algorithm::HmacSha256, Purpose::Derive),
        (Algorithm::X25519, Purpose::KeyAgreement),
        (Algorithm::MlKem768, Purpose::Encapsulate),
    ];
    // Each creation waits for two seconds.
    let keys = thread::scope(|scope| {
        kinds
            .map(|(algorithm, purpose)| scope.spawn(move || create(algorithm, purpose)))
            .map(|thread| thread.join().unwrap())
    });
    node.report_backup();
    for key in keys {
        check(&key, "ok");
    }
}

#[test]
fn a_late_rotation_leaves_the_other_versions_working() {
    let node = TestNode::start();
    let root = node.root();
    root.create_key(published_key()).unwrap();
    node.require_backup_before_use();
    let rotated = root.rotate("k").unwrap();
    assert_eq!((rotated.key.primary, rotated.backed_up), (Version(1), Some(false)));
    let signed = protect(&root, &rotated.key).unwrap();
    process(&root, &rotated.key, &signed, false).unwrap().unwrap();
    let items = [1, 2].map(|version| SignItem { version: Some(Version(version)), ..sign_item() });
    let results = root.send(&requests::Sign { name: key_name("k"), items: items.into() }).unwrap();
    assert_eq!([results[0].code(), results[1].code()], ["ok", "not_backed_up"]);
    let listed = root
        .send(&requests::ListVersions { name: key_name("k"), page: first_page(9) })
        .unwrap()
        .value
        .0;
    assert_eq!([listed[0].backed_up, listed[1].backed_up], [Some(true), Some(false)]);
    let published = || node.keys().published(&Namespace::default()).unwrap().len();
    assert_eq!(published(), 1);
    // This request creates the lineage key.
    root.send(&requests::ShowBackupRecipient {}).assert_code("not_backed_up");
    root.transition_version("k", 1, Operation::Suspend).unwrap();
    protect(&root, &rotated.key).assert_code("wrong_state");

    node.update_settings(ClusterSettingsPatch {
        backup_before_use: Some(false),
        ..ClusterSettingsPatch::default()
    });
    assert_eq!(protect(&root, &rotated.key).unwrap().version, Version(2));
    assert_eq!(root.show_key("k").unwrap().backed_up, None);
    assert_eq!(published(), 2);
}

#[test]
fn a_minimum_version_revokes_the_old_primary_without_a_backup() {
    let node = TestNode::start();
    let root = node.root();
    let key = root.create_key(new_key("k")).unwrap().key;
    let old = protect(&root, &key).unwrap();
    node.require_backup_before_use();
    root.rotate("k").unwrap();
    let require = |version| {
        let min_decryption_version = Some(Version(version));
        let config = TransitConfig { min_decryption_version, ..TransitConfig::default() };
        root.send(&requests::ConfigureTransitKey { name: key_name("k"), config })
    };
    require(3).assert_code("invalid_argument");
    require(2).unwrap();
    process(&root, &key, &old, false).unwrap().assert_code("wrong_state");
    protect(&root, &key).assert_code("not_backed_up");
    node.report_backup();
    assert_eq!(protect(&root, &key).unwrap().version, Version(2));
}
