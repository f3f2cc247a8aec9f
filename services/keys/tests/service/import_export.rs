//! How key material enters and leaves the cluster: import, export and key backups.

use crypto::seal::seal;
use gateway::{
    ExportItem, ImportItem, KeyDetails, NewKey, OperationResult, Recipient, SecretOutput, requests,
};
use model_types::TokenRole::{Admin, User};
use model_types::{Algorithm, Export, Operation, Origin, Purpose, Scheme, Span, State, Version};
use pipeline::{Error, RequestTarget};
use service_fixture::{Caller, Outcome, TestNode, key_name, new_key, plaintext_of};

use crate::support::{DAY, HOUR, KeyRequests, start_node};

/// Creates a caller who may export keys. No role allows that, and admins cannot grant it to their
/// own tokens, so a second admin writes the policy.
pub(crate) fn exporter(node: &TestNode) -> Caller<'_> {
    let [admin, exporter] = [Admin, User].map(|role| node.root().create_token(&[role]).unwrap());
    let id = exporter.id();
    let text = format!(
        r#"permit(principal == Token::"{id}", action in Action::"export_keys", resource);"#
    );
    admin.put_policy(RequestTarget::Namespace, "export", &text).unwrap();
    exporter
}

pub(crate) fn create(root: &Caller<'_>, name: &str, origin: Origin, export: Export) {
    let mut new = new_key(name);
    (new.traits.origin, new.traits.export) = (origin, export);
    root.create_key(new).unwrap();
}

/// Fetches import parameters for the key `k`, and seals the material to them.
fn prepare_import(root: &Caller<'_>, material: &[u8]) -> requests::ImportKey {
    let request = requests::MakeImportParameters {
        name: key_name("k"),
        scheme: Scheme::HpkeX25519,
        options: None,
    };
    let parameters = root.send(&request).unwrap().value;
    let sealed = seal(&parameters.public_key, &parameters.info, material).unwrap();
    let item = ImportItem {
        id: parameters.id,
        sealed,
        expires_at: None,
        is_new_version: false,
        reports_wrong_material: false,
    };
    requests::ImportKey { name: key_name("k"), item }
}

pub(crate) fn import(root: &Caller<'_>, material: &[u8]) -> Result<KeyDetails, Error> {
    root.send(&prepare_import(root, material)).map(|imported| imported.value)
}

pub(crate) fn export_request(key: &str, version: Option<Version>) -> requests::ExportKey {
    let item =
        ExportItem { version, format: None, accept_compromised: false, is_transit_mac_key: false };
    requests::ExportKey { name: key_name(key), item, recipient: None, under: None }
}

#[test]
fn an_external_key_is_usable_after_an_import_and_gets_versions_only_by_import() {
    let node = start_node();
    let root = node.root();
    let exporter = exporter(&node);
    create(&root, "k", Origin::External, Export::Plaintext);
    assert_eq!(root.state("k"), State::PendingImport);
    root.encrypt("k").assert_code("wrong_state");
    import(&root, &[1; 31]).assert_code("cryptographic_failure");
    assert_eq!(import(&root, &[1; 32]).unwrap().key.state.kind(), State::Enabled);
    let ciphertext = root.encrypt("k").unwrap().bytes;

    root.rotate("k").assert_code("unsupported_for_key");
    import(&root, &[2; 32]).assert_code("cryptographic_failure");
    let mut request = prepare_import(&root, &[2; 32]);
    request.item.is_new_version = true;
    assert_eq!(root.send(&request).unwrap().value.key.primary, Version(2));
    root.decrypt("k", &ciphertext).unwrap();
    for (version, material) in [(Some(Version(1)), [1; 32]), (None, [2; 32])] {
        assert_eq!(plaintext_of(&exporter.send(&export_request("k", version)).unwrap()), material);
    }

    root.create_key(new_key("generated")).unwrap();
    root.send(&requests::MakeImportParameters {
        name: key_name("generated"),
        scheme: Scheme::HpkeX25519,
        options: None,
    })
    .assert_code("unsupported_for_key");
}

#[test]
fn expired_material_can_only_be_replaced_by_the_same_material() {
    let node = start_node();
    let root = node.root();
    create(&root, "k", Origin::External, Export::None);
    let mut request = prepare_import(&root, &[1; 32]);
    request.item.expires_at = Some(node.now().plus(HOUR));
    root.send(&request).unwrap();
    node.advance(Span(HOUR.0 - 1));
    let ciphertext = root.encrypt("k").unwrap().bytes;

    node.advance(Span(1));
    assert_eq!(root.state("k"), State::PendingImport);
    root.decrypt("k", &ciphertext).assert_code("wrong_state");
    import(&root, &[2; 32]).assert_code("cryptographic_failure");
    import(&root, &[1; 32]).unwrap();
    root.decrypt("k", &ciphertext).unwrap();
}

#[test]
fn import_parameters_are_valid_for_one_import_and_for_one_day() {
    let node = start_node();
    let root = node.root();
    create(&root, "k", Origin::External, Export::None);
    let expired = prepare_import(&root, &[1; 32]);
    node.advance(DAY);
    root.send(&expired).assert_code("cryptographic_failure");

    let request = prepare_import(&root, &[1; 32]);
    node.advance(Span(DAY.0 - 1));
    root.send(&request).unwrap();
    root.send(&request).assert_code("cryptographic_failure");
}

#[test]
fn material_leaves_only_in_the_forms_that_the_export_setting_allows() {
    const NO: &str = "unsupported_for_key";
    let node = start_node();
    let root = node.root();
    let exporter = exporter(&node);
    root.create_key(NewKey::plain(key_name("w"), Algorithm::Aes256Kwp, Purpose::Wrap)).unwrap();
    let public = crypto::seal::Recipient::generate().unwrap().public();
    let recipient = || Some(Recipient::new(public.to_vec(), &[]));
    for (export, expected) in [
        // Each row has a key's `export` setting and the expected results of five requests: export
        // in plaintext, export encrypted to a public key, export wrapped under another key, backup
        // for another cluster, and backup for this cluster.
        (Export::None, [NO, NO, NO, NO, "ok"]),
        (Export::Sealed, [NO, "ok", "ok", "ok", "ok"]),
        (Export::Plaintext, ["ok"; 5]),
    ] {
        let name = export.as_str();
        create(&root, name, Origin::Generated, export);
        let request = || export_request(name, None);
        let sealed = exporter.send(&requests::ExportKey { recipient: recipient(), ..request() });
        let wrapped =
            exporter.send(&requests::ExportKey { under: Some((key_name("w"), None)), ..request() });
        let back_up = |recipient| {
            exporter.send(&requests::BackUpKey { name: key_name(name), recipient }).code()
        };
        let plaintext = exporter.send(&request());
        let codes =
            [plaintext.code(), sealed.code(), wrapped.code(), back_up(recipient()), back_up(None)];
        assert_eq!(codes, expected, "{export}");
        for result in [sealed, wrapped] {
            assert!(!matches!(
                result,
                Ok(OperationResult { secret: Some(SecretOutput::Plain(_)), .. })
            ));
        }
    }
    let entries = root.audit_entries();
    let exports = entries.iter().filter(|it| it.action == "export_key" && it.outcome == "released");
    assert_eq!(exports.count(), 5, "a wrapped key must be recorded as an export");
}

#[test]
fn a_backup_restores_all_versions_and_counters_only_for_its_recipient() {
    let source = start_node();
    let target = start_node();
    let source_root = source.root();
    let target_root = target.root();
    let exporter = exporter(&source);
    create(&source_root, "k", Origin::Generated, Export::Sealed);
    let first = source_root.encrypt("k").unwrap();
    source_root.rotate("k").unwrap();
    let second = source_root.encrypt("k").unwrap();
    let back_up =
        |recipient| exporter.send(&requests::BackUpKey { name: key_name("k"), recipient }).unwrap();
    let restore = |root: &Caller<'_>, backup: &[u8]| {
        root.send(&requests::RestoreKey { backup: backup.to_vec(), name: None, must_be_new: false })
    };
    let public = target_root.send(&requests::ShowBackupRecipient {}).unwrap().value;
    let local = back_up(None);
    let remote = back_up(Some(Recipient::new(public, &[])));

    restore(&target_root, &local).assert_code("cryptographic_failure");
    restore(&source_root, &remote).assert_code("cryptographic_failure");
    let mut damaged = remote.clone();
    *damaged.last_mut().unwrap() ^= 1;
    restore(&target_root, &damaged).assert_code("cryptographic_failure");
    assert_eq!(restore(&target_root, &remote).unwrap().value.usage.all.uses, 2);
    for output in [first, second] {
        assert_eq!(target_root.decrypt("k", &output.bytes).unwrap().version, output.version);
    }

    // Restoring a key backup must not bring back a key that was destroyed.
    source_root.transition("k", Operation::ScheduleDestruction).unwrap();
    source.advance(DAY);
    restore(&source_root, &local).assert_code("wrong_state");
}
