//! What the record of a batch keeps, and what a filter by key shows of it.

use std::collections::BTreeSet;

use gateway::{DecryptItem, ReencryptItem, requests};
use model_types::Version;
use model_types::limits::BATCH_MAX;
use serde_json::json;
use service_fixture::{encrypt_item, key_name, new_key, single};
use values::AuditEntry;

use super::Fixture;
use crate::AuditQuery;

impl Fixture {
    fn encrypted(&self, key: &str, aad: &str) -> DecryptItem {
        let items = vec![encrypt_item(aad.as_bytes())];
        let encrypted = self.node.root().send(&requests::Encrypt { name: key_name(key), items });
        let ciphertext = single(encrypted).unwrap().bytes;
        DecryptItem { ciphertext, aad: aad.into(), ..DecryptItem::default() }
    }

    /// Creates the keys `cust-0.`, `cust-1.` and so on, and returns their ids and a ciphertext of each.
    fn customers(&self, count: usize) -> (Vec<String>, Vec<DecryptItem>) {
        let customer = |number| {
            let name = format!("cust-{number}.");
            let id = self.node.root().create_key(new_key(&name)).unwrap().key.id;
            (id.to_string(), self.encrypted(&name, &format!("row {number}")))
        };
        (0..count).map(customer).unzip()
    }

    fn decrypt_any(&self, items: Vec<DecryptItem>) -> AuditEntry {
        self.node.root().send(&requests::DecryptAny { items, recipients: Vec::new() }).unwrap();
        self.newest_entry()
    }

    fn newest_entry(&self) -> AuditEntry {
        self.node.block_on(self.reader().entry(self.size() - 1)).unwrap()
    }

    fn search_record(&self, leaf: u64, key: &str) -> AuditEntry {
        let query = AuditQuery { keys: vec![key.into()], ..AuditQuery::all(leaf..leaf + 1, 1) };
        self.node.block_on(self.reader().search(query)).unwrap().entries.remove(0)
    }
}

fn tags(entry: &AuditEntry) -> BTreeSet<&str> {
    entry.details["more_aad"].split(',').chain(entry.aad.as_deref()).collect()
}

#[test]
fn a_filter_by_key_shows_nothing_of_the_other_keys_of_a_batch() {
    let fixture = Fixture::start();
    assert!(fixture.node.block_on(fixture.service.load_tag_key()).unwrap());
    let (ids, items) = fixture.customers(70);
    fixture.create_file_sink(None, &json!({"key": "cust-1."}));
    let disable = requests::DisableKey { name: key_name("cust-0.") };
    fixture.node.root().send(&disable).unwrap();
    // The first item of each batch fails. The last batch has too many keys for their names.
    let wholes = [2, 5, 70].map(|count| fixture.decrypt_any(items[..count].to_vec()));
    assert_eq!(wholes[2].details["omitted_key_names"], "69");
    fixture.decrypt_any(items[2..].to_vec());

    let delivered = fixture.deliver();
    assert_eq!(delivered.len(), wholes.len());
    for (whole, delivered) in wholes.iter().zip(delivered) {
        assert_eq!(whole.details["failed_without_key"], "1");
        assert_eq!(tags(whole).len(), whole.keys.len() + 1);
        let found = fixture.search_record(whole.leaf, "cust-1.");
        assert_eq!(found, fixture.search_record(whole.leaf, &ids[1]));
        assert_eq!(json!(found), delivered);
        let own = json!({"name": "cust-1.", "id": ids[1], "version": 1, "items": 1, "failed": 0});
        assert_eq!(delivered["keys"], json!([own]));
        assert_eq!(delivered["details"], json!({"partial": "true"}));
        assert_eq!((found.aad, found.bytes.0), (None, Vec::new()));
        let text = delivered.to_string();
        assert_eq!(ids.iter().filter(|id| text.contains(*id)).count(), 1, "{text}");
    }

    let own = fixture.decrypt_any(vec![items[1].clone(); 2]);
    assert_eq!(fixture.search_record(own.leaf, "cust-1."), own);
}

#[test]
fn a_record_has_the_tag_of_every_aad_or_counts_the_rest() {
    let fixture = Fixture::start();
    let root = fixture.node.root();
    assert!(fixture.node.block_on(fixture.service.load_tag_key()).unwrap());
    let aad = |number| format!("row {number}");
    let items = (0..BATCH_MAX).map(|number| encrypt_item(aad(number).as_bytes())).collect();
    let results = root.send(&requests::Encrypt { name: key_name("k"), items }).unwrap();
    let encrypted = fixture.newest_entry();
    let recorded = tags(&encrypted);
    let reader = fixture.reader();
    for number in 0..BATCH_MAX {
        assert!(recorded.contains(reader.tags(&aad(number)).unwrap()[0].as_str()), "{number}");
    }
    assert!(!encrypted.details.contains_key("omitted_aad"));

    let item = |(number, result): (usize, Result<gateway::OperationResult, _>)| ReencryptItem {
        from: DecryptItem {
            ciphertext: result.unwrap().bytes,
            aad: aad(number).into(),
            ..DecryptItem::default()
        },
        to_key: None,
        to_aad: Some(aad(BATCH_MAX + number).into()),
        to_context: Vec::new(),
        to_version: Some(Version(1)),
        to_scheme: None,
    };
    let items = results.into_iter().enumerate().map(item).collect();
    root.send(&requests::Reencrypt { name: key_name("k"), items }).unwrap();
    let reencrypted = fixture.newest_entry();
    let omitted: usize = reencrypted.details["omitted_aad"].parse().unwrap();
    assert_eq!(tags(&reencrypted).len() + omitted, 2 * BATCH_MAX);
    assert!(omitted < 300, "{omitted}");
}

#[test]
fn a_record_counts_the_missing_keys_that_it_does_not_list() {
    let fixture = Fixture::start();
    let item = fixture.encrypted("k", "");
    let header = crypto::Header::parse(&item.ciphertext).unwrap();
    let foreign = |number| {
        let header = crypto::Header { key: [number; 16], ..header };
        DecryptItem { ciphertext: [&header.bytes()[..], &[0; 64]].concat(), ..item.clone() }
    };
    let entry = fixture.decrypt_any((1..=40).map(foreign).collect());
    assert_eq!(entry.details["omitted_rests_on"], "8");
}
