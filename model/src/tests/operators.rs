//! Tests of replacing the set of operators.

use model_types::Lineage;
use trust::{KitStatement, MemberStatement, Operators, OperatorsLink, OperatorsStatement};

use super::changes::*;
use super::replica::*;
use crate::{Change, RotateOperators, SwitchFormat, view};

pub(super) fn hand_over(
    replica: &Replica,
    number: u32,
    with: impl FnOnce(&mut OperatorsStatement),
) -> Change {
    let records = &replica.records;
    let members = view::present_members(records).unwrap().into_iter();
    let kits = view::kits(records).unwrap();
    let kits = kits.iter().map(|kit| {
        OperatorsStatement::endorsement_digest(KitStatement::ENDORSEMENT_LABEL, &kit.statement)
    });
    let mut statement = OperatorsStatement {
        lineage: Lineage(id(2)),
        number,
        before: view::cluster(records).unwrap().unwrap().operators,
        after: Operators { keys: vec![[20; 32], [21; 32], [22; 32]], threshold: 2 },
        vouched: members
            .map(|member| {
                OperatorsStatement::endorsement_digest(
                    MemberStatement::ENDORSEMENT_LABEL,
                    &member.statement,
                )
            })
            .chain(kits)
            .collect(),
    };
    with(&mut statement);
    let link = OperatorsLink { statement: statement.to_bytes(), signatures: vec![signature(); 4] };
    Change::from(RotateOperators { link })
}

#[test]
fn new_operators_must_endorse_all_members_and_kits() {
    let mut replica = Replica::three_nodes();
    replica.expect_ok(SwitchFormat { to: 3 });
    replica.expect_ok(kit(40, |_| {}));
    replica.expect_ok(grant(1, |_| {}));
    let outdated = "the state does not allow that: the operators have changed in the meantime: prepare the \
         change again";
    let skipped = |number| {
        let node = format!("node {number} is not in the statement: prepare it again");
        format!("the state does not allow that: {node}")
    };
    let change = |replica: &Replica, with: fn(&mut OperatorsStatement)| hand_over(replica, 1, with);
    for (with, expected) in [
        (
            (|statement| statement.lineage = Lineage(id(9))) as fn(&mut OperatorsStatement),
            "the statement is for another lineage".to_owned(),
        ),
        (|statement| statement.number = 2, outdated.into()),
        (|statement| statement.before.threshold = 2, outdated.into()),
        (|statement| statement.after.threshold = 4, "the threshold must be from 1 to the number of operator keys, got 4 of 3".into()),
        (|statement| statement.vouched.clear(), skipped(1)),
        (|statement| statement.vouched[2] = [0; 32], skipped(3)),
        (
            |statement| statement.vouched.truncate(3),
            "the state does not allow that: a recovery kit is not in the statement: prepare it again"
                .into(),
        ),
    ] {
        let rotation = change(&replica, with);
        assert_eq!(summarize(&replica.submit(rotation)), expected);
    }
    replica.expect_ok(hand_over(&replica, 1, |_| {}));
    let cluster = view::cluster(&replica.records).unwrap().unwrap();
    assert_eq!((cluster.operators.threshold, cluster.revision.0), (2, replica.index));
    assert!(view::grant(&replica.records, model_types::TokenId(id(1))).unwrap().is_none());
    let retry = hand_over(&replica, 1, |_| {});
    assert_eq!(summarize(&replica.submit(retry)), outdated);
    replica.expect_ok(hand_over(&replica, 2, |statement| statement.after.threshold = 3));
    assert_eq!(view::operators_links(&replica.records).unwrap().len(), 2);
}
