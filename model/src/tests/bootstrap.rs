//! Tests of the first admin token of an auto-bootstrapped cluster.

use model_types::TokenId;

use super::changes::id;
use super::replica::Replica;
use crate::{
    Change, ClaimFirstToken, Principal, Receipt, RecordFounding, Reject, ReplaceFirstToken,
    RevokeToken, SwitchFormat, Token, view,
};

fn founded() -> Replica {
    let mut replica = Replica::of_one();
    replica.ok(SwitchFormat { to: 4 });
    replica.by = Principal::Cluster;
    let first_token = tokens(&replica)[0].id;
    replica.ok(RecordFounding { first_token });
    replica
}

fn tokens(replica: &Replica) -> Vec<Token> {
    view::tokens(&replica.records).unwrap()
}

fn another(number: u64) -> Change {
    Change::from(ReplaceFirstToken {
        id: TokenId(id(number)),
        digest: [u8::try_from(number).unwrap(); 32],
    })
}

#[test]
fn the_first_token_is_made_anew_until_it_was_used() {
    let mut replica = founded();
    for number in [70, 71] {
        let Receipt::Token(made) = replica.ok(another(number)) else { panic!("not a token") };
        assert_eq!(made.id, TokenId(id(number)));
        let left = tokens(&replica);
        assert_eq!(left.len(), 1, "the one before is revoked");
        assert_eq!((left[0].id, left[0].roles.len()), (made.id, 4));
    }
    replica.ok(ClaimFirstToken);
    let refused = replica.no(another(72));
    assert!(matches!(refused, Reject::WrongState(why) if why.contains("was used")));
    assert_eq!(tokens(&replica)[0].id, TokenId(id(71)));
}

#[test]
fn a_first_token_that_was_revoked_does_not_come_back() {
    let mut replica = founded();
    let first = tokens(&replica)[0].id;
    replica.ok(RevokeToken { id: first });
    assert!(matches!(replica.no(another(70)), Reject::WrongState(_)));
    assert!(tokens(&replica).is_empty());
}

#[test]
fn a_cluster_that_a_person_founded_hands_out_nothing() {
    let mut replica = Replica::of_one();
    replica.ok(SwitchFormat { to: 4 });
    replica.by = Principal::Cluster;
    for change in [another(70), Change::from(ClaimFirstToken)] {
        assert!(matches!(replica.no(change), Reject::WrongState(_)));
    }
    assert_eq!(tokens(&replica).len(), 1);
}
