//! Tests of bearer tokens and cluster settings.

use model_types::{Span, TokenId};

use super::changes::*;
use super::replica::*;
use crate::{
    Change, CreateToken, PatchSettings, Principal, Reject, RevokeToken, SettingsPatch,
    SwitchFormat, view,
};

#[test]
fn token_is_created_and_revoked() {
    let mut replica = Replica::single_node();
    replica.expect_ok(token(20));
    let created = view::token_by_digest(&replica.records, &[20; 32]).unwrap().expect("it is found");
    assert_eq!((created.name.as_str(), created.expires_at), ("t20", Some(START_TIME.plus(DAY))));
    assert_eq!(view::tokens(&replica.records).unwrap().len(), 2, "and the bootstrap token");
    let revoke = Change::from(RevokeToken { id: TokenId(id(20)) });
    replica.expect_ok(revoke.clone());
    assert_eq!(view::token_by_digest(&replica.records, &[20; 32]).unwrap(), None);
    assert_eq!(view::token(&replica.records, TokenId(id(20))).unwrap(), None);
    assert!(matches!(replica.expect_rejection(revoke), Reject::NotFound(_)));
}

#[test]
fn commands_of_a_revoked_token_are_rejected() {
    let mut replica = Replica::single_node();
    replica.expect_ok(token(20));
    let by_token = |replica: &mut Replica, change| {
        let mut command = replica.command(change);
        command.by = Principal::Token(TokenId(id(20)));
        command
    };
    let before = by_token(&mut replica, create("a", |_| {}));
    assert!(replica.run(&before).is_ok());
    let decided = by_token(&mut replica, create("b", |_| {}));
    let itself = by_token(&mut replica, Change::from(RevokeToken { id: TokenId(id(20)) }));
    assert!(replica.run(&itself).is_ok());
    assert_eq!(replica.run(&decided), Err(Reject::Revoked));
    assert!(
        replica.run(&itself).is_ok() && replica.run(&before).is_ok(),
        "retries return the stored results"
    );

    let mut replica = Replica::single_node();
    replica.expect_ok(token(20));
    replica.advance_time(DAY);
    let late = by_token(&mut replica, create("c", |_| {}));
    assert_eq!(replica.run(&late), Err(Reject::Revoked), "the token has expired");
}

#[test]
fn token_ids_and_digests_are_unique() {
    let mut replica = Replica::single_node();
    let with = |number: u64, byte: u8| {
        Change::from(CreateToken {
            id: TokenId(id(number)),
            name: "t".into(),
            digest: [byte; 32],
            roles: [].into(),
            ttl: None,
        })
    };
    replica.expect_ok(with(20, 20));
    assert!(
        matches!(replica.expect_rejection(with(20, 21)), Reject::AlreadyExists(_)),
        "the same id"
    );
    assert!(
        matches!(replica.expect_rejection(with(21, 20)), Reject::AlreadyExists(_)),
        "the same digest"
    );
    replica.expect_ok(with(21, 21));
}

#[test]
fn settings_are_range_checked() {
    let mut replica = Replica::single_node();
    let destruction =
        |span| SettingsPatch { min_destruction_after: Some(span), ..SettingsPatch::default() };
    let window =
        |span| SettingsPatch { idempotency_window: Some(span), ..SettingsPatch::default() };
    for (patch, expected) in [
        (SettingsPatch::default(), "settings"),
        (destruction(Span(0)), "settings"),
        (destruction(Span::from_hours(24 * 365)), "settings"),
        (
            destruction(Span::from_hours(24 * 366)),
            "`min_destruction_after` must be from 0s to 31536000s",
        ),
        (window(HOUR), "settings"),
        (window(Span(HOUR.0 - 1)), "`idempotency_window` must be from 3600s to 604800s"),
        (window(Span::from_hours(24 * 7)), "settings"),
        (window(Span::from_hours(24 * 8)), "`idempotency_window` must be from 3600s to 604800s"),
    ] {
        assert_eq!(summarize(&replica.submit(PatchSettings(patch.clone()))), expected, "{patch:?}");
    }
    let settings = view::settings(&replica.records).unwrap();
    assert_eq!(settings.min_destruction_after, Span::from_hours(24 * 365));
    assert_eq!(settings.idempotency_window, Span::from_hours(24 * 7));
}

#[test]
fn id_text_round_trips() {
    let id = TokenId(id(20));
    assert_eq!(TokenId::parse(&id.to_string()), Some(id));
    for text in ["", "a5", "+5a5a5a5a5a5a5a50000000000000014", "ü5a5a5a5a5a5a5a5000000000000014"] {
        assert_eq!(TokenId::parse(text), None, "{text}");
    }
}

#[test]
fn format_4_rejects_unknown_principals() {
    let mut replica = Replica::single_node();
    replica.expect_ok(SwitchFormat { to: 3 });
    replica.expect_ok(create("a", |_| {}));
    replica.expect_ok(SwitchFormat { to: 4 });
    assert_eq!(replica.expect_rejection(create("b", |_| {})), Reject::Revoked);
    replica.by = Principal::Token(TokenId(id(1)));
    replica.expect_ok(create("b", |_| {}));
}
