//! Tests of the first admin token of an auto-bootstrapped cluster.

use model_types::TokenId;

use super::changes::id;
use super::replica::Replica;
use crate::{
    Change, ClaimFirstToken, Principal, Receipt, RecordFounding, Reject, ReplaceFirstToken,
    RevokeToken, SwitchFormat, Token, view,
};

fn auto_bootstrapped() -> Replica {
    let mut replica = Replica::single_node();
    replica.expect_ok(SwitchFormat { to: 4 });
    replica.by = Principal::Cluster;
    let first_token = tokens(&replica)[0].id;
    replica.expect_ok(RecordFounding { first_token });
    replica
}

fn tokens(replica: &Replica) -> Vec<Token> {
    view::tokens(&replica.records).unwrap()
}

fn replace_first_token(number: u64) -> Change {
    Change::from(ReplaceFirstToken {
        id: TokenId(id(number)),
        digest: [u8::try_from(number).unwrap(); 32],
    })
}

#[test]
fn first_token_is_replaceable_until_used() {
    let mut replica = auto_bootstrapped();
    for number in [70, 71] {
        let Receipt::Token(created) = replica.expect_ok(replace_first_token(number)) else {
            panic!("not a token")
        };
        assert_eq!(created.id, TokenId(id(number)));
        let left = tokens(&replica);
        assert_eq!(left.len(), 1, "the one before is revoked");
        assert_eq!((left[0].id, left[0].roles.len()), (created.id, 4));
    }
    replica.expect_ok(ClaimFirstToken);
    let rejection = replica.expect_rejection(replace_first_token(72));
    assert!(matches!(rejection, Reject::WrongState(message) if message.contains("was used")));
    assert_eq!(tokens(&replica)[0].id, TokenId(id(71)));
}

#[test]
fn revoked_first_token_cannot_be_replaced() {
    let mut replica = auto_bootstrapped();
    let first = tokens(&replica)[0].id;
    replica.expect_ok(RevokeToken { id: first });
    assert!(matches!(replica.expect_rejection(replace_first_token(70)), Reject::WrongState(_)));
    assert!(tokens(&replica).is_empty());
}

#[test]
fn manually_bootstrapped_cluster_issues_no_first_token() {
    let mut replica = Replica::single_node();
    replica.expect_ok(SwitchFormat { to: 4 });
    replica.by = Principal::Cluster;
    for change in [replace_first_token(70), Change::from(ClaimFirstToken)] {
        assert!(matches!(replica.expect_rejection(change), Reject::WrongState(_)));
    }
    assert_eq!(tokens(&replica).len(), 1);
}
