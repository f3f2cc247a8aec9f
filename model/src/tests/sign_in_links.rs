//! Tests of sign-in links, which state format 5 added.

use super::access_changes::{issue, token_id, with_access};
use super::replica::Replica;
use crate::{AccessChange, Change, Command, RedeemLink, Reject, SwitchFormat, view};

fn redeem(link: u8, session: u8) -> Change {
    let Change::Access(AccessChange::IssueToken(session)) = issue(session, |_| ()) else {
        panic!("`issue` issues a token")
    };
    RedeemLink { link: token_id(link), session: *session }.into()
}

/// Redeems a link, for the golden files.
pub(super) fn history() -> (Replica, Vec<Command>) {
    let mut replica = with_access();
    let commands = [SwitchFormat { to: 5 }.into(), issue(7, |_| ()), redeem(7, 8)].map(|change| {
        let command = replica.command(change);
        replica.run(&command).unwrap();
        command
    });
    (replica, commands.into())
}

#[test]
fn a_link_works_once_and_needs_format_5() {
    let (mut replica, _) = history();
    assert_eq!(replica.expect_rejection(redeem(7, 9)), Reject::Revoked);
    let exists = [7, 8, 9].map(|it| view::token(&replica.records, token_id(it)).unwrap().is_some());
    assert_eq!(exists, [false, true, false]);
    assert!(with_access().expect_rejection(redeem(7, 8)).to_string().contains("format 5"));
}
