//! `who-can`, past access and `explain` know who can get and revoke certificates.

use gateway::requests;
use model_types::{Span, TokenRole};
use pipeline::RequestTarget;
use serde_json::json;
use service_fixture::{Caller, Options, Outcome, TestNode, key_name, name};
use values::Time;
use values::access::{PastAccess, WhoCould};
use values::certificates::{CreateCa, RollOverCa};

use crate::acme_client::Account;
use crate::issuing::{create_ca, put, rules, sign_one};

fn on_key() -> RequestTarget {
    RequestTarget::Key(key_name("ca-a"))
}

fn who_could(caller: &Caller<'_>, action: &str) -> PastAccess {
    let question = WhoCould { action: action.into(), key: "ca-a".into(), ..WhoCould::default() };
    caller.who_could(&question).unwrap()
}

/// Returns `<subject> <via> <by>` for each row, sorted.
fn who_can(caller: &Caller<'_>, action: &str) -> Vec<String> {
    let asked = serde_json::from_value(json!({"action": action})).unwrap();
    let found = caller.send(&requests::WhoCan { place: on_key(), asked }).unwrap().value.subjects;
    let mut rows: Vec<_> =
        found.iter().map(|row| format!("{} {} {}", row.subject, row.via, row.by)).collect();
    rows.sort();
    rows
}

#[test]
fn past_access_has_requesters_and_accounts_after_their_profile_is_deleted() {
    let node = TestNode::start();
    node.advance(Span(1));
    let root = create_ca(&node);
    let requester = root.create_token(&[]).unwrap();
    let user = root.create_token(&[TokenRole::User]).unwrap();
    let next_hour = || {
        node.advance(Span::from_hours(1));
        Time(node.now().0)
    };
    let from = next_hour();
    put(&root, rules(&requester)).unwrap();
    let account = Account::register(&node, "*.shop.example");
    sign_one(&requester).unwrap();
    account.issue("www.shop.example").unwrap();
    let to = next_hour();
    root.send(&requests::DeleteProfile { ca: name("a"), profile: name("web") }).unwrap();
    next_hour();

    for action in ["issue_certificate", "sign_certificate", "any_sign"] {
        let answer = who_could(&root, action);
        assert_eq!(answer.warnings, [""; 0]);
        let mut rows = answer.periods;
        // `any_sign` also covers permissions that a CA's key does not support.
        rows.retain(|row| {
            row.actions.is_empty() || row.actions.contains(&"sign_certificate".into())
        });
        let of = |principal: &str| -> Vec<_> {
            let own = rows.iter().filter(|row| row.principal == principal);
            own.map(|row| (row.from, row.to, &*row.through, row.conditional, row.used)).collect()
        };
        assert_eq!(of(&requester.principal), [(from, to, "profile web", false, Some(true))]);
        assert_eq!(of(&account.principal()), [(from, to, "ACME binding web/b", false, Some(true))]);
        assert_eq!(of(&user.principal), []);
    }
    let revoking = who_could(&root, "revoke_issued").periods;
    let through = |principal: &str| {
        let row = revoking.iter().find(|row| row.principal == principal).unwrap();
        (&*row.through, row.used)
    };
    assert_eq!(through(&account.principal()), ("ACME binding web/b", Some(false)));
    assert_eq!(through("*"), ("the certificate's private key", None));
}

#[test]
fn the_history_of_profiles_is_complete_only_from_format_7() {
    let node = TestNode::start_with(Options { format: model::FORMAT_6, ..Options::default() });
    let root = create_ca(&node);
    let start = who_could(&root, "disable_key").complete_from;
    node.advance(Span::from_hours(1));
    let answer = who_could(&root, "issue_certificate");
    assert_eq!((answer.complete_from, answer.warnings.len()), (Time(node.now().0), 1));
    assert_eq!(answer.periods[0].through, "profile web");
    assert_eq!(who_could(&root, "disable_key").complete_from, start);
}

#[test]
fn who_can_and_explain_agree_with_issuing() {
    let node = TestNode::start();
    let root = create_ca(&node);
    let requester = root.create_token(&[]).unwrap();
    put(&root, rules(&requester)).unwrap();
    let account = Account::register(&node, "*.shop.example");
    let explain = |principal: &str| {
        let asked = json!({"action": "issue_certificate", "principal": principal});
        let request =
            requests::Explain { place: on_key(), asked: serde_json::from_value(asked).unwrap() };
        let explanation = root.send(&request).unwrap().value;
        let reasons: Vec<_> = explanation.by.iter().map(|reason| &*reason.id).collect();
        format!("{} {}", explanation.decision, reasons.join(" "))
    };
    let through_acme = format!("{} acme_binding web/b", account.principal());
    let through_profile = format!("{} profile web", requester.principal);
    assert_eq!(who_can(&root, "issue_certificate"), [&*through_acme, &through_profile]);
    assert_eq!(who_can(&root, "revoke_issued")[..2], ["* certified_key ", &through_acme]);
    assert_eq!(
        [&requester.principal, &account.principal(), &root.principal].map(|id| explain(id)),
        ["allow web", "allow web/b", "deny "]
    );
    sign_one(&root).assert_code("forbidden");
    for (caller, is_restricted) in [(&requester, true), (&root, false)] {
        let asked = json!({"action": "revoke_issued", "principal": caller.principal});
        let request =
            requests::Explain { place: on_key(), asked: serde_json::from_value(asked).unwrap() };
        let explanation = root.send(&request).unwrap().value;
        assert_eq!(explanation.decision, "allow");
        assert_eq!(explanation.note.is_some(), is_restricted);
    }

    let text = format!(r#"forbid(principal == Token::"{}", action, resource);"#, requester.id());
    root.put_policy(on_key(), "no", &text).unwrap();
    assert_eq!(who_can(&root, "issue_certificate"), [through_acme]);
    assert_eq!(explain(&requester.principal), "deny no");
    assert!(sign_one(&requester).unwrap_err().is_denial());

    let asked = serde_json::from_value(json!({"action": "issue_certificate"})).unwrap();
    root.send(&requests::WhoCan { place: RequestTarget::Namespace, asked })
        .assert_code("invalid_argument");
}

#[test]
fn a_new_ca_with_the_parents_name_does_not_sign_the_rollover() {
    let node = TestNode::start();
    let root = create_ca(&node);
    let parent = Some("a".into());
    let new = CreateCa { name: "b".into(), subject: "CN=B".into(), parent, ..CreateCa::default() };
    root.send(&requests::CreateCa { new, link: None }).unwrap();
    let roll_over = || {
        root.send(&requests::RollOverCa {
            ca: name("b"),
            options: RollOverCa { ttl: None },
            keeps_subject: false,
            link: None,
        })
    };
    roll_over().unwrap();
    let name = key_name("ca-a");
    let after = Some(Span::from_hours(24));
    root.send(&requests::ScheduleKeyDestruction { name: name.clone(), after, force: true })
        .unwrap();
    node.advance(Span::from_hours(25));
    root.send(&requests::ReleaseKeyName { name }).unwrap();
    create_ca(&node);
    roll_over().assert_code("wrong_state");
}

#[test]
fn a_question_about_revoking_needs_no_ca() {
    let node = TestNode::start();
    let asked = serde_json::from_value(json!({"action": "revoke_issued"})).unwrap();
    let question = requests::WhoCan { place: RequestTarget::Namespace, asked };
    let root = node.root();
    let found = root.send(&question).unwrap().value.subjects;
    assert!(found.iter().any(|row| row.subject == root.principal));
}
