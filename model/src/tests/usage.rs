//! Tests that usage counters are the same in every layout of their records.

use std::collections::BTreeMap;

use model_types::Version;
use proptest::prelude::*;

use super::audit::{audited, encrypt_batch};
use crate::machine::tables;
use crate::*;

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    #[test]
    fn counters_survive_the_switch_to_combined_records(
        batches in prop::collection::vec(prop::collection::vec(1..5_u32, 1..4), 1..8),
        switch_before in 0..8_usize,
    ) {
        let mut replica = audited();
        let id = replica.key("k").id;
        let mut expected = BTreeMap::from([1, 2, 3, 4].map(|version| (version, 0)));
        for (number, versions) in batches.iter().enumerate() {
            if number == switch_before {
                replica.expect_ok(SwitchFormat { to: FORMAT_7 });
            }
            let mut batch = encrypt_batch(&replica, &[]);
            let template = batch.uses.remove(0);
            for version in versions {
                let mut operation = template.clone();
                operation.versions[0].version = Version(*version);
                *expected.get_mut(version).unwrap() += u64::from(operation.versions[0].protected);
                batch.uses.push(operation);
            }
            replica.expect_ok(batch);
            for (version, uses) in &expected {
                let usage = view::usage(&replica.records, id, Version(*version)).unwrap();
                prop_assert_eq!(usage.protected.uses, *uses);
            }
            let total = view::key_usage(&replica.records, id).unwrap();
            prop_assert_eq!(total.protected.uses, expected.values().sum::<u64>());

            let is_counter = |record: &&Vec<u8>| [tables::USAGE, tables::COMBINED_USAGE].contains(&record[0]);
            let used_versions = expected.values().filter(|uses| **uses > 0).count();
            let records = replica.records.keys().filter(is_counter).count();
            prop_assert_eq!(records, used_versions + usize::from(number < switch_before));
        }
    }
}

#[test]
fn a_use_is_reported_from_either_record() {
    let mut replica = audited();
    let id = replica.key("k").id;
    for format in [FORMAT_7 - 1, FORMAT_7] {
        replica.expect_ok(SwitchFormat { to: format });
        replica.expect_ok(encrypt_batch(&replica, &[]));
        let uses: Vec<_> = replica
            .records
            .iter()
            .filter_map(|(record, value)| {
                match KeyNotification::from_record(record, Some(value))? {
                    KeyNotification::Used(key, at) => Some((key, at)),
                    KeyNotification::Key(_) | KeyNotification::Version(_) => None,
                }
            })
            .collect();
        assert_eq!(uses, [(id, replica.now)], "format {format}");
    }
}
