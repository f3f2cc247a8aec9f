//! Tests of what state format 6 changed about login sessions and tokens.

use model_types::limits::PRINCIPAL_SESSIONS_MAX;
use model_types::{Span, TokenId};

use super::access_changes::{JOB, issue, login, machine, secret, token_id, with_access};
use super::aws::create_access_key;
use super::changes::*;
use super::replica::*;
use crate::*;

const SECRET: u8 = 5;

fn with_machine() -> Replica {
    let mut replica = with_access();
    replica.expect_ok(machine(JOB, "job"));
    replica.expect_ok(secret(SECRET, None));
    replica
}

/// Applies each of these changes, for the golden files.
pub(super) fn history() -> (Replica, Vec<Command>) {
    let mut replica = with_machine();
    let holder = CredentialHolder::Existing(Principal::Token(token_id(8)));
    let Change::Access(AccessChange::CreateAccessKey(access_key)) = create_access_key(9, holder)
    else {
        panic!("expected a CreateAccessKey change")
    };
    let changes: [Change; 5] = [
        SwitchFormat { to: 6 }.into(),
        issue(7, |_| ()),
        SetTokenLifetime(RenewToken { id: token_id(7), ttl: MINUTE }).into(),
        login(8, SECRET),
        CreateSessionAccessKey(CreateAccessKey::clone(&access_key)).into(),
    ];
    let commands = changes.map(|change| {
        let command = replica.command(change);
        replica.run(&command).unwrap();
        command
    });
    (replica, commands.into())
}

#[test]
fn a_renewal_can_shorten_a_lifetime() {
    let token = view::token(&history().0.records, token_id(7)).unwrap().unwrap();
    assert!(token.expires_at.unwrap() < token.created_at.plus(Span(2 * MINUTE.0)));
}

#[test]
fn an_access_key_acts_as_its_session_and_ends_with_it() {
    let mut replica = history().0;
    let find = |replica: &Replica| view::access_key(&replica.records, token_id(9).into()).unwrap();
    let principal = find(&replica).unwrap().acting_principal(&replica.records).unwrap();
    assert_eq!(principal, Principal::Machine(JOB));
    replica.expect_ok(RevokeToken { id: token_id(8) });
    assert_eq!(find(&replica), None);
}

#[test]
fn a_login_at_the_limit_ends_the_oldest_session() {
    let session = |number: u32| {
        let id = TokenId(id(1_000 + u64::from(number)));
        let digest = [id.0; 2].concat().try_into().unwrap();
        let change = login(8, SECRET);
        (id, Change::from(IssueToken { id, digest, ..change.issued_token().unwrap().clone() }))
    };
    let mut replica = with_machine();
    for number in 0..PRINCIPAL_SESSIONS_MAX {
        let command = replica.command(session(number).1);
        replica.run_unchecked(&command).unwrap();
    }
    let one_more = || session(PRINCIPAL_SESSIONS_MAX).1;
    assert!(matches!(replica.expect_rejection(one_more()), Reject::QuotaExceeded(_)));
    replica.expect_ok(SwitchFormat { to: 6 });
    replica.expect_ok(one_more());
    let exists = |number| view::token(&replica.records, session(number).0).unwrap().is_some();
    assert_eq!([0, 1, PRINCIPAL_SESSIONS_MAX].map(exists), [false, true, true]);
}
