//! Chooses the tests of the slow tier that CI runs for a commit.

use std::collections::BTreeSet;

use super::table::Table;
use super::tier::Tier;

/// The most CPU seconds that one commit's share may cost.
pub(super) const SHARE_SECONDS: f64 = 300.0;

/// Shuffles the slow tier by the commit id, and takes each test that still fits into the share.
pub(super) fn choose(table: &Table, commit: &str) -> BTreeSet<String> {
    let mut candidates: Vec<_> = table.iter().filter(|(_, row)| row.tier == Tier::Slow).collect();
    candidates.sort_by_cached_key(|(test, _)| hash(&format!("{test} {commit}")));
    let mut remaining = SHARE_SECONDS;
    let mut share = BTreeSet::new();
    for (test, row) in candidates {
        let cost = row.cost.unwrap_or(0.0);
        if cost <= remaining {
            remaining -= cost;
            share.insert(test.clone());
        }
    }
    share
}

/// FNV-1a. The standard library's hash may change with the Rust version, and so would the share.
fn hash(text: &str) -> u64 {
    text.bytes().fold(0xcbf2_9ce4_8422_2325, |state, byte| {
        (state ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
    })
}

#[cfg(test)]
mod tests {
    use super::super::table::Row;
    use super::*;

    #[test]
    fn shares_are_repeatable_fit_the_budget_and_reach_every_slow_test() {
        let mut table = Table::new();
        for tier in Tier::ALL {
            for number in 0..40 {
                let row = Row { tier, cost: Some(f64::from(number) * 3.0), ..Row::default() };
                table.insert(format!("bin {tier}_{number}"), row);
            }
        }
        let mut reached = BTreeSet::new();
        for number in 0..200 {
            let commit = format!("{:040x}", hash(&number.to_string()));
            let share = choose(&table, &commit);
            assert_eq!(share, choose(&table, &commit));
            let cost: f64 = share.iter().filter_map(|test| table[test].cost).sum();
            assert!((0.9 * SHARE_SECONDS..=SHARE_SECONDS).contains(&cost), "{commit}: {cost}");
            reached.extend(share);
        }
        table.retain(|_, row| row.tier == Tier::Slow);
        assert_eq!(reached, table.into_keys().collect());
    }
}
