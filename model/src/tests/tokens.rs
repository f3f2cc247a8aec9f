//! Tests of bearer tokens and cluster settings.

use model_types::{Span, TokenId};

use super::changes::*;
use super::replica::*;
use crate::{
    Change, CreateToken, PatchSettings, Principal, Reject, RevokeToken, SettingsPatch,
    SwitchFormat, view,
};

#[test]
fn a_token_is_made_and_revoked() {
    let mut replica = Replica::of_one();
    replica.ok(token(20));
    let made = view::token_by_digest(&replica.records, &[20; 32]).unwrap().expect("it is found");
    assert_eq!((made.name.as_str(), made.expires_at), ("t20", Some(BEGIN.plus(DAY))));
    assert_eq!(view::tokens(&replica.records).unwrap().len(), 2, "and the bootstrap token");
    let revoke = Change::from(RevokeToken { id: TokenId(id(20)) });
    replica.ok(revoke.clone());
    assert_eq!(view::token_by_digest(&replica.records, &[20; 32]).unwrap(), None);
    assert_eq!(view::token(&replica.records, TokenId(id(20))).unwrap(), None);
    assert!(matches!(replica.no(revoke), Reject::NotFound(_)));
}

#[test]
fn what_a_token_asked_for_is_not_done_after_its_revocation() {
    let mut replica = Replica::of_one();
    replica.ok(token(20));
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

    let mut replica = Replica::of_one();
    replica.ok(token(20));
    replica.pass(DAY);
    let late = by_token(&mut replica, create("c", |_| {}));
    assert_eq!(replica.run(&late), Err(Reject::Revoked), "its time is over");
}

#[test]
fn no_token_takes_the_place_of_another() {
    let mut replica = Replica::of_one();
    let with = |number: u64, byte: u8| {
        Change::from(CreateToken {
            id: TokenId(id(number)),
            name: "t".into(),
            digest: [byte; 32],
            roles: [].into(),
            ttl: None,
        })
    };
    replica.ok(with(20, 20));
    assert!(matches!(replica.no(with(20, 21)), Reject::AlreadyExists(_)), "the same id");
    assert!(matches!(replica.no(with(21, 20)), Reject::AlreadyExists(_)), "the same digest");
    replica.ok(with(21, 21));
}

#[test]
fn settings_keep_their_bounds() {
    let mut replica = Replica::of_one();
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
        assert_eq!(text(&replica.tell(PatchSettings(patch.clone()))), expected, "{patch:?}");
    }
    let settings = view::settings(&replica.records).unwrap();
    assert_eq!(settings.min_destruction_after, Span::from_hours(24 * 365));
    assert_eq!(settings.idempotency_window, Span::from_hours(24 * 7));
}

#[test]
fn an_id_is_read_as_it_is_written() {
    let id = TokenId(id(20));
    assert_eq!(TokenId::parse(&id.to_string()), Some(id));
    for text in ["", "a5", "+5a5a5a5a5a5a5a50000000000000014", "ü5a5a5a5a5a5a5a5000000000000014"] {
        assert_eq!(TokenId::parse(text), None, "{text}");
    }
}

#[test]
fn from_format_4_on_nobody_unknown_asks_for_anything() {
    let mut replica = Replica::of_one();
    replica.ok(SwitchFormat { to: 3 });
    replica.ok(create("a", |_| {}));
    replica.ok(SwitchFormat { to: 4 });
    assert_eq!(replica.no(create("b", |_| {})), Reject::Revoked);
    replica.by = Principal::Token(TokenId(id(1)));
    replica.ok(create("b", |_| {}));
}
