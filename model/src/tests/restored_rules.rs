//! Tests what a restore does to policies, profiles, ACME accounts and other rules.

use model_types::{BindingId, KitId, MachineId, Namespace, Scope, TokenRole};
use sha2::{Digest, Sha256};

use super::access_changes::{
    JOB, bind, create_namespace, in_team, machine, name, put_policy, revoke_machine, team, token_id,
};
use super::certificates::{
    BINDING, binding, ca, format_7_history, intermediate, openid_key, profile, subject_profile,
};
use super::changes::*;
use super::replica::{Replica, plan};
use super::succession::dropped;
use crate::{RepeatedRevocation as Repeated, *};

const UNUSED_BINDING: MachineId = MachineId([3; 16]);

fn forbid(id: &str) -> PutPolicy {
    PutPolicy {
        scope: Scope::Cluster,
        id: name(id),
        text: format!("forbid (principal, action, resource); // {id}"),
        description: String::new(),
        only_forbids: true,
        singles_out: false,
        expected: None,
    }
}

fn on_key() -> Scope {
    Scope::Key(Namespace::default(), key_name("k"))
}

fn with_requesters(names: &[&str]) -> PutProfile {
    let requesters = names.iter().map(|group| RoleHolder::Group(name("corp"), (*group).into()));
    PutProfile { requesters: requesters.collect(), ..profile("shared") }
}

fn with_rules() -> Replica {
    let mut replica = super::certificates::history().0;
    for change in [
        create_namespace("team", Quotas::default()),
        machine(JOB, "job"),
        bind(40, "group:corp/officers"),
        put_policy(in_team(), "p"),
        put_policy(on_key(), "p"),
        forbid("never").into(),
        kit(1, |_| {}),
        with_requesters(&["a", "b"]).into(),
        binding(UNUSED_BINDING, "unused").into(),
    ] {
        replica.expect_ok(change);
    }
    replica
}

fn suspended() -> CredentialHandling {
    let bootstrap = Box::new(Token { id: token_id(99), digest: [99; 32], ..initialise().token });
    CredentialHandling::Suspended { bootstrap }
}

fn restore(
    backup: &Replica,
    tombstones: Option<Tombstones>,
    credentials: CredentialHandling,
) -> (Replica, Vec<SuccessionNote>) {
    let mut replica = backup.clone();
    let plan = SuccessionPlan { format: FORMAT_7, credentials, tombstones, ..plan(backup) };
    let notes = replica.create_successor(&plan).unwrap();
    (replica, notes)
}

/// The fingerprints of a cluster's rules and role bindings.
fn access(replica: &Replica) -> impl PartialEq + std::fmt::Debug + use<> {
    let AccessTombstones { valid, rules, .. } = replica.tombstone_list().access.unwrap();
    (valid, rules)
}

#[test]
fn a_newer_list_repeats_every_kind_of_revocation() {
    let backup = with_rules();
    let holder = |group: &str| RoleHolder::Group(name("corp"), group.into());
    let policy = |scope: Scope| {
        let text = view::policy(&backup.records, &scope, &name("p")).unwrap().unwrap().text;
        Repeated::Policy { scope, id: name("p"), text }
    };
    let ca_name = || format!("{}/{}", ca().namespace, ca().name);
    let revocations: [(Change, Repeated); _] = [
        (
            DeleteBinding { scope: in_team(), id: BindingId(id(40)), expected: None }.into(),
            Repeated::Binding {
                holder: holder("officers"),
                role: TokenRole::Officer,
                scope: in_team(),
            },
        ),
        (
            DeletePolicy { scope: in_team(), id: name("p"), expected: None }.into(),
            policy(in_team()),
        ),
        (DeletePolicy { scope: on_key(), id: name("p"), expected: None }.into(), policy(on_key())),
        (revoke_machine("job"), Repeated::Machine { namespace: team(), name: name("job") }),
        (
            FreezeNamespace { name: team(), is_frozen: true, expected: None }.into(),
            Repeated::FrozenNamespace(team()),
        ),
        (DropKit { id: KitId(id(1)) }.into(), Repeated::Kit { name: "kit-1".into() }),
        (
            DeleteProfile { ca: ca(), name: name("shared"), expected: None }.into(),
            Repeated::Profile { ca: ca_name(), name: name("shared") },
        ),
        (
            with_requesters(&["b"]).into(),
            Repeated::Requesters {
                ca: ca_name(),
                profile: name("shared"),
                holders: vec![holder("a")],
                acme_bindings: Vec::new(),
            },
        ),
        (
            DeleteAcmeBinding { id: BINDING }.into(),
            Repeated::Machine { namespace: Namespace::default(), name: name("kept") },
        ),
    ];
    for (revocation, expected) in revocations {
        let mut live = backup.clone();
        live.expect_ok(revocation);
        for credentials in [dropped(), suspended()] {
            let (actual, notes) =
                restore(&backup, Some(live.tombstone_list()), credentials.clone());
            assert_eq!(
                access(&actual),
                access(&restore(&live, None, credentials).0),
                "{expected:?}"
            );
            assert_eq!(
                notes.contains(&SuccessionNote::NoKitLeft),
                matches!(expected, Repeated::Kit { .. })
            );
            let notes: Vec<_> = notes
                .iter()
                .filter(|note| {
                    !matches!(note, SuccessionNote::Dropped(..) | SuccessionNote::NoKitLeft)
                })
                .collect();
            assert_eq!(notes, [&SuccessionNote::RevocationRepeated(expected.clone())]);
        }
    }
}

#[test]
fn an_older_list_or_one_without_rules_deletes_no_rule() {
    let backup = with_rules();
    let expected = access(&restore(&backup, None, suspended()).0);
    let older = super::certificates::history().0.tombstone_list();
    let mut without_rules = backup.tombstone_list();
    without_rules.access.as_mut().unwrap().rules = None;
    for (list, note) in [
        (older, SuccessionNote::AccessNotCovered),
        (without_rules, SuccessionNote::RulesNotCovered),
    ] {
        let (actual, notes) = restore(&backup, Some(list), suspended());
        assert_eq!(access(&actual), expected);
        assert!(notes.contains(&note), "{notes:?}");
    }
}

#[test]
fn a_later_list_of_an_ancestor_revokes_only_what_was_inherited() {
    let mut old = with_rules();
    let (mut first, _) = restore(&old, None, CredentialHandling::Kept);
    first.advance_time(MINUTE);
    for change in [
        create_namespace("shop", Quotas::default()),
        machine(MachineId([8; 16]), "new"),
        bind(41, "group:corp/new"),
        put_policy(Scope::Cluster, "new"),
        kit(2, |_| {}),
        profile("new").into(),
    ] {
        first.expect_ok(change);
    }
    old.advance_time(DAY);
    old.expect_ok(revoke_machine("job"));
    let (_, mut notes) = restore(&first, Some(old.tombstone_list()), CredentialHandling::Kept);
    notes.retain(|note| matches!(note, SuccessionNote::RevocationRepeated(_)));
    let machine = Repeated::Machine { namespace: team(), name: name("job") };
    assert_eq!(notes, [SuccessionNote::RevocationRepeated(machine)]);
}

#[test]
fn a_comment_does_not_keep_a_deleted_policy() {
    let mut backup = with_rules();
    let text = "// we forbid nothing\npermit (principal, action, resource);".into();
    backup.expect_ok(PutPolicy { text, ..forbid("all") });
    let mut live = backup.clone();
    live.expect_ok(DeletePolicy { scope: Scope::Cluster, id: name("all"), expected: None });
    let (actual, _) = restore(&backup, Some(live.tombstone_list()), dropped());
    assert_eq!(view::policy(&actual.records, &Scope::Cluster, &name("all")).unwrap(), None);
}

#[test]
fn a_changed_aws_key_policy_is_kept_whole_and_reported() {
    let put_document = |principals: &[&str]| {
        let translate = |(position, principal): (usize, &&str)| PutPolicy {
            scope: on_key(),
            id: PolicyDocument::policy_id(position),
            text: format!("permit (principal == {principal}, action, resource);"),
            ..forbid("unused")
        };
        let policies = principals.iter().enumerate().map(translate).collect();
        let document = PolicyDocument { text: principals.concat(), policies, is_policy_only: true };
        PutPolicyDocument { scope: on_key(), id: PolicyDocument::policy_id(0), document }
    };
    let mut backup = with_rules();
    backup.expect_ok(put_document(&["A", "B"]));
    let mut live = backup.clone();
    live.expect_ok(put_document(&["C"]));
    let (actual, notes) = restore(&backup, Some(live.tombstone_list()), dropped());
    assert_eq!(access(&actual), access(&restore(&backup, None, dropped()).0));
    let differing = SuccessionNote::RulesDiffer(["policies".into()].into());
    assert_eq!(notes[..2], [SuccessionNote::KeyPolicyKept(on_key()), differing]);
}

#[test]
fn a_narrowed_profile_loses_its_requesters() {
    let backup = with_rules();
    let mut live = backup.clone();
    live.expect_ok(PutProfile { max_ttl: HOUR, ..with_requesters(&["a", "b"]) });
    let (actual, _) = restore(&backup, Some(live.tombstone_list()), dropped());
    let restored = view::profile(&actual.records, actual.key("ca-a").id, &name("shared"));
    assert_eq!(restored.unwrap().unwrap().requesters, []);
}

#[test]
fn a_revoked_permit_does_not_return_with_the_forbid_beside_it() {
    let policy = |id: &str, text: &str| PutPolicy {
        scope: Scope::Cluster,
        id: name(id),
        text: text.into(),
        description: String::new(),
        only_forbids: false,
        singles_out: false,
        expected: None,
    };
    let mut backup = with_rules();
    backup.expect_ok(policy("mixed", "permit(a);\nforbid(b);"));
    let count = |replica: &Replica| {
        view::policies(&replica.records, &Scope::Cluster, None, 99).unwrap().len()
    };
    for number in count(&backup)..64 {
        backup.expect_ok(policy(&format!("p{number}"), "permit(d);"));
    }
    let mut live = backup.clone();
    live.expect_ok(policy("mixed", "forbid(c);"));
    let (actual, _) = restore(&backup, Some(live.tombstone_list()), dropped());
    let kept = view::policy(&actual.records, &Scope::Cluster, &name("mixed")).unwrap().unwrap();
    assert_eq!(kept.text, "forbid(b);");
    assert_eq!(count(&actual), 65, "the new `forbid` is added although the quota is full");
}

#[test]
fn restrictions_are_never_removed_and_missing_ones_are_reported() {
    let backup = with_rules();
    let mut live = backup.clone();
    live.expect_ok(DeletePolicy { scope: Scope::Cluster, id: name("never"), expected: None });
    live.expect_ok(forbid("added"));
    live.expect_ok(kit(2, |_| {}));
    live.expect_ok(PatchSettings(SettingsPatch {
        min_destruction_after: Some(HOUR),
        idempotency_window: None,
    }));
    let (actual, notes) = restore(&backup, Some(live.tombstone_list()), dropped());
    assert!(view::policy(&actual.records, &Scope::Cluster, &name("never")).unwrap().is_some());
    let kinds = ["policies", "recovery_kits", "settings"].map(String::from).into();
    let expected = [
        SuccessionNote::ForbidKept("never on cluster".into()),
        SuccessionNote::ForbidRestored {
            scope: Scope::Cluster,
            id: name("added"),
            listed_id: name("added"),
        },
        SuccessionNote::RulesDiffer(kinds),
    ];
    assert_eq!(notes[..3], expected);
}

#[test]
fn acme_accounts_are_suspended_and_unused_bindings_are_dropped() {
    let backup = with_rules();
    let account = CredentialId::AcmeAccount(BINDING);
    let (mut replica, notes) = restore(&backup, None, suspended());
    assert_eq!(notes, [SuccessionNote::Dropped(DroppedRecords::AcmeBindings, 1)]);
    assert!(view::is_suspended(&replica.records, &account).unwrap());
    assert_eq!(view::acme_binding(&replica.records, UNUSED_BINDING).unwrap(), None);
    assert_eq!(view::acme_orders(&replica.records, BINDING).unwrap(), []);
    assert_eq!(CredentialId::parse(&account.to_string()).as_ref(), Some(&account));
    assert_eq!(
        Change::from(ResumeCredentials::Listed([account.clone()].into())).format(),
        FORMAT_7
    );
    replica.expect_ok(DeleteAcmeBinding { id: BINDING });
    assert!(!view::is_suspended(&replica.records, &account).unwrap());

    let (_, notes) = restore(&backup, None, dropped());
    assert_eq!(notes, [SuccessionNote::Dropped(DroppedRecords::AcmeBindings, 2)]);
}

#[test]
fn a_restore_keeps_the_use_of_a_root_and_an_accounts_contacts() {
    let backup = format_7_history().0;
    let (mut replica, _) = restore(&backup, None, suspended());
    assert!(matches!(
        replica.expect_rejection(intermediate(RootId([1; 32]))),
        Reject::WrongState(_)
    ));
    assert_eq!(view::acme_contact(&replica.records, BINDING).unwrap(), ["mailto:a@example"]);
    let count = |replica: &Replica, table| {
        replica.records.keys().filter(|record| record[0] == table).count()
    };
    assert_eq!(count(&replica, tables::ACME_ORDER_DETAILS), 0);
    assert_eq!(count(&replica, tables::OPENID_KEY), 1);
    assert_eq!(count(&restore(&backup, None, dropped()).0, tables::ACME_CONTACT), 0);
}

#[test]
fn a_newer_list_withdraws_an_openid_key_and_the_requesters_of_a_changed_subject() {
    let backup = format_7_history().0;
    let mut live = backup.clone();
    live.expect_ok(openid_key(false));
    let mut narrowed = subject_profile(RootId([1; 32]));
    narrowed.profile.names.subject.organizations.clear();
    live.expect_ok(narrowed);
    let (actual, _) = restore(&backup, Some(live.tombstone_list()), dropped());
    assert_eq!(view::openid_keys(&actual.records, &Namespace::default()).unwrap(), []);
    let restored = view::profile(&actual.records, actual.key("ca-a").id, &name("people"));
    assert_eq!(restored.unwrap().unwrap().requesters, []);
}

#[test]
fn a_newer_list_ends_the_acme_accounts_of_a_narrowed_profile() {
    let backup = format_7_history().0;
    let mut live = backup.clone();
    let has_account = |live: &Replica| {
        let (actual, _) = restore(&backup, Some(live.tombstone_list()), suspended());
        view::acme_binding(&actual.records, BINDING).unwrap().is_some()
    };
    live.expect_ok(profile("web"));
    assert!(has_account(&live));
    let mut narrowed = profile("web");
    narrowed.names.dns_names.clear();
    live.expect_ok(narrowed);
    assert!(!has_account(&live));
}

#[test]
fn fingerprints_of_rules_never_change() {
    let rules = with_rules().tombstone_list().access.unwrap().rules.unwrap();
    assert_eq!(hex::encode(&Sha256::digest(String::from_iter(rules))[..8]), "a94178153ab1814d");
}
