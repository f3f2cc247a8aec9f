//! Tests of approvals, which state format 5 added.

mod revocation;

use model_types::{
    Action, ApprovalId, ApprovalState, AuthMethod, Revision, Scope, Span, Time, TokenRole,
};

use super::access_changes::{name, token_id, with_access};
use super::replica::Replica;
use crate::{
    ApprovalRequest, ApprovalRule, ApprovalSubject, ApprovalTarget, ApprovalVote, CastVote, Change,
    CloseApproval, Command, CreateAdministrator, DeleteApprovalRule, Destination, EncryptAuditUrl,
    FORMAT_8, Principal, PutApprovalRule, Quorum, RedactApproval, Reject, RequestApproval,
    SwitchFormat, view,
};

fn put_rule(id: &str, approvals: u8) -> Change {
    let quorum = Quorum {
        approvals,
        group: None,
        role: Some(TokenRole::Officer),
        method: None,
        mfa: true,
        expires_after: Quorum::EXPIRY_DEFAULT,
    };
    let exempt = vec![(Principal::Token(token_id(7)), vec![Scope::Cluster])];
    let rule = ApprovalRule {
        revision: Revision(0),
        id: name(id),
        operations: vec!["export_keys".into()],
        quorum,
        exempt,
    };
    PutApprovalRule { scope: Scope::Cluster, rule, expected: None }.into()
}

fn request(number: u8, now: Time) -> Change {
    let request = ApprovalRequest {
        id: ApprovalId([number; 16]),
        action: Action::CreateSink,
        requester: Principal::Token(token_id(7)),
        subject: ApprovalSubject {
            uses: vec![("put_audit_sink".into(), Scope::Cluster)],
            ..ApprovalSubject::default()
        },
        targets: vec![(ApprovalTarget::Sink("siem".into()), Revision(0))],
        fingerprint: [number; 16],
        hash: [number; 32],
        needed: 1,
        created_at: now,
        expires_at: now.plus(Span(10_000)),
    };
    RequestApproval { request, description: "{}".into() }.into()
}

fn vote(number: u8, at: Time) -> Change {
    let vote = ApprovalVote {
        principal: Principal::Token(token_id(8)),
        groups: Vec::new(),
        method: AuthMethod::Token,
        mfa: true,
        source: None,
        at,
        comment: "fine".into(),
    };
    CastVote { id: ApprovalId([number; 16]), namespace: None, vote }.into()
}

/// Uses each command once, for the golden files.
pub(super) fn history() -> (Replica, Vec<Command>) {
    let mut replica = with_access();
    let now = view::now(&replica.records).unwrap();
    let number = view::access(&replica.records).unwrap().unwrap().recoveries + 1;
    let changes = [
        SwitchFormat { to: 5 }.into(),
        CreateAdministrator { number, name: name("ann"), id: token_id(7), digest: [7; 32] }.into(),
        put_rule("export", 2),
        put_rule("other", 1),
        DeleteApprovalRule { scope: Scope::Cluster, id: name("other"), expected: None }.into(),
        request(1, now),
        vote(1, now),
        request(2, now),
        CloseApproval {
            id: ApprovalId([2; 16]),
            namespace: None,
            state: ApprovalState::Rejected,
            comment: "no".into(),
        }
        .into(),
        crate::NameOperators {
            names: [(
                view::cluster(&replica.records).unwrap().unwrap().operators.keys[0],
                name("ann"),
            )]
            .into(),
        }
        .into(),
    ];
    let commands = changes.map(|change| {
        let command = replica.command(change);
        replica.run(&command).unwrap();
        command
    });
    (replica, commands.into())
}

#[test]
fn a_rule_needs_format_5_and_at_least_one_approval() {
    assert!(with_access().expect_rejection(put_rule("export", 1)).to_string().contains("format 5"));
    assert!(matches!(history().0.expect_rejection(put_rule("export", 0)), Reject::Invalid(_)));
}

#[test]
fn a_request_closes_at_its_expiry_and_is_deleted_later() {
    let (mut replica, _) = history();
    let now = view::now(&replica.records).unwrap();
    assert!(matches!(replica.expect_rejection(vote(2, now)), Reject::Superseded(_)));
    replica.advance_time(Span(20_000));
    assert!(matches!(replica.expect_rejection(vote(1, now)), Reject::Superseded(_)));
    assert_eq!(view::current_approvals(&replica.records).unwrap(), []);
    assert_eq!(view::approvals(&replica.records, None, 9).unwrap().len(), 2);
    replica.advance_time(Span::from_hours(91 * 24));
    assert_eq!(view::approvals(&replica.records, None, 9).unwrap(), []);
    assert_eq!(view::approval_votes(&replica.records, ApprovalId([1; 16])).unwrap(), []);
}

/// The changes that remove the plaintext secrets of earlier releases.
pub(super) fn redaction_history() -> (Replica, Vec<Command>) {
    use sha2::{Digest, Sha256};
    let (mut replica, _) = history();
    let mut sink = super::sinks::file("siem");
    sink.destination = Destination::Otlp { url: "https://a/credential".into(), ca: None };
    replica.expect_ok(sink);
    replica.expect_ok(SwitchFormat { to: FORMAT_8 });
    let plaintext_sha256 = Sha256::digest("https://a/credential").into();
    let changes: [Change; 2] = [
        EncryptAuditUrl { plaintext_sha256, encrypted: "https://a/... AAAA".into() }.into(),
        RedactApproval { id: ApprovalId([1; 16]), description: "{}".into() }.into(),
    ];
    let commands = changes.map(|change| {
        let command = replica.command(change);
        replica.run(&command).unwrap();
        command
    });
    (replica, commands.into())
}

#[test]
fn the_plaintext_secrets_of_earlier_releases_are_replaced() {
    let (replica, _) = redaction_history();
    let mut sink = view::sink(&replica.records, "siem").unwrap().unwrap();
    assert_eq!(sink.destination.url_mut().unwrap(), "https://a/... AAAA");
    assert_eq!(view::approval_description(&replica.records, ApprovalId([1; 16])).unwrap(), b"{}");
}
