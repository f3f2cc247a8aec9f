//! Tests of the credentials that a restore suspends, and of the tombstones that revoke them.

use model_types::{BindingId, Namespace};
use proptest::prelude::*;

use super::access_changes::{
    JOB, bind, child, in_team, issue, issuer_keys, login, machine, name, put_issuer,
    revoke_machine, secret, team, token_id, with_access,
};
use super::aws::{create_access_key, put_grant, revoke_grant};
use super::changes::*;
use super::kmip::register;
use super::replica::{Replica, plan};
use crate::machine::tables;
use crate::*;

/// A cluster in format 5 with a credential of every kind.
fn with_credentials() -> Replica {
    let mut replica = with_access();
    let job = || CredentialHolder::Existing(Principal::Machine(JOB));
    for change in [
        SwitchFormat { to: 5 }.into(),
        create("a", |_| {}),
        issue(10, |_| {}),
        child(11, &[10]),
        child(12, &[10, 11]),
        machine(JOB, "job"),
        bind(40, &format!("machine:{JOB}")),
        secret(20, None),
        register(30, 30, job()),
        put_grant(1, None),
        put_grant(2, Some(1)),
        put_issuer("kms", Some(issuer_keys(1))),
        // A restore never keeps the rest.
        secret(21, Some(5)),
        login(22, 20),
        child(23, &[22]),
        create_access_key(24, job()),
        RecoverAccess { number: 1, id: token_id(25), digest: [25; 32], ttl: DAY }.into(),
    ] {
        replica.expect_ok(change);
    }
    replica
}

fn restored(backup: &Replica, tombstones: Option<AccessTombstones>) -> Replica {
    let mut replica = backup.clone();
    let bootstrap = Box::new(Token { id: token_id(99), digest: [99; 32], ..initialise().token });
    replica.by = Principal::Token(bootstrap.id);
    let credentials = CredentialHandling::Suspended { bootstrap };
    let tombstones =
        tombstones.map(|access| Tombstones { access: Some(access), ..backup.tombstone_list() });
    let plan = SuccessionPlan { credentials, tombstones, at: backup.now, ..plan(backup) };
    replica.create_successor(&plan).unwrap();
    replica
}

/// Makes the bootstrap token an ordinary one, which a restore keeps.
fn rename_bootstrap_token(replica: &mut Replica) {
    let id = initialise().token.id;
    let token =
        Token { name: "first".into(), ..view::token(&replica.records, id).unwrap().unwrap() };
    replica.records.insert(at::token(id), trust::encode(&token));
}

/// The suspended credentials, each as its kind and the start of its id.
fn suspended(replica: &Replica) -> Vec<String> {
    let all = view::suspended_credentials(&replica.records, None, usize::MAX).unwrap();
    let ids = all.iter().map(|credential| credential.id.to_string());
    ids.map(|id| id[..id.find(':').unwrap() + 3].to_owned()).collect()
}

fn count(replica: &Replica, tables: &[u8]) -> usize {
    replica.records.keys().filter(|key| tables.contains(&key[0])).count()
}

/// Asserts that every credential but the new bootstrap token is suspended, and nothing else is.
fn assert_all_suspended(replica: &Replica) {
    use tables::{ACCESS_KEY, CLIENT_CERTIFICATE, ISSUER, KEY_GRANT, SECRET, TOKEN};
    let all = count(replica, &[TOKEN, SECRET, CLIENT_CERTIFICATE, KEY_GRANT, ISSUER, ACCESS_KEY]);
    assert_eq!(suspended(replica).len(), all - 1);
}

fn tombstones(replica: &Replica, page_size: usize) -> AccessTombstones {
    let (mut all, mut next) = view::access_tombstones(&replica.records, None, page_size).unwrap();
    while let Some(after) = next {
        let page;
        (page, next) = view::access_tombstones(&replica.records, Some(&after), page_size).unwrap();
        all.valid.extend(page.valid);
        all.revoked_principals.extend(page.revoked_principals);
        all.denied_credentials.extend(page.denied_credentials);
        all.public_key_hashes.extend(page.public_key_hashes);
        all.rules.as_mut().unwrap().extend(page.rules.unwrap());
    }
    all
}

fn revocations() -> Vec<Change> {
    let principal = |principal| RevokePrincipal { principal, not_before: None, may_shorten: false };
    vec![
        RevokeToken { id: token_id(10) }.into(),
        RevokeToken { id: token_id(11) }.into(),
        RevokeSecret { machine: JOB, id: token_id(20) }.into(),
        RevokeCertificate { namespace: Namespace::default(), id: token_id(30) }.into(),
        revoke_machine("job"),
        revoke_grant(1),
        revoke_grant(2),
        DeleteIssuer { name: name("idp"), expected: None }.into(),
        DeleteBinding { scope: in_team(), id: BindingId(id(40)), expected: None }.into(),
        principal(Principal::Token(token_id(11))).into(),
        principal(Principal::Machine(JOB)).into(),
        principal(Principal::User(name("idp"), "ann".into())).into(),
        RefuseCredential { digest: [9; 32], until: START_TIME.plus(DAY) }.into(),
    ]
}

fn resume_tokens<const N: usize>(numbers: [u8; N]) -> Change {
    ResumeCredentials::Listed(numbers.map(token_id).map(CredentialId::Token).into()).into()
}

pub(super) fn history() -> (Replica, Vec<Command>) {
    let mut replica = restored(&with_credentials(), None);
    let changes = [resume_tokens([10]), ResumeCredentials::InNamespace(team()).into()];
    let commands = changes.map(|change| {
        let command = replica.command(change);
        replica.run(&command).unwrap();
        command
    });
    (replica, commands.into())
}

#[test]
fn only_long_lived_credentials_are_kept() {
    let replica = restored(&with_credentials(), None);
    let expected = "certificate:1e grant:01 grant:02 issuer:id secret:14 token:0a token:0b \
         token:0c token:a5";
    assert_eq!(suspended(&replica).join(" "), expected);
    assert_all_suspended(&replica);
    assert_eq!(view::cluster(&replica.records).unwrap().unwrap().format, 6);
}

#[test]
fn a_backup_in_the_first_format_keeps_its_tokens() {
    let mut backup = Replica::three_nodes();
    assert!(suspended(&restored(&backup, None)).is_empty(), "the bootstrap token returned");
    rename_bootstrap_token(&mut backup);
    let replica = restored(&backup, None);
    assert_eq!(suspended(&replica), ["token:a5"]);
    let holder = RoleHolder::Principal(Principal::Token(initialise().token.id));
    assert_ne!(view::bindings_of(&replica.records, &holder).unwrap(), []);
}

#[test]
fn credentials_are_resumed_singly_by_namespace_or_all_at_once() {
    let mut replica = restored(&with_credentials(), None);
    let rejection = replica.expect_rejection(resume_tokens([10, 22]));
    assert!(matches!(rejection, Reject::NotFound(_)), "{rejection}");
    replica.assert_results([
        (resume_tokens([10]), "resumed 1"),
        (ResumeCredentials::InNamespace(team()).into(), "resumed 3"),
        (ResumeCredentials::All.into(), "resumed 5"),
        (ResumeCredentials::All.into(), "resumed 0"),
    ]);
}

#[test]
fn a_credential_that_is_created_again_is_not_suspended() {
    let mut replica = restored(&with_credentials(), None);
    replica.expect_ok(put_issuer("kms", None));
    replica.expect_ok(put_grant(2, Some(1)));
    replica.expect_ok(register(31, 30, CredentialHolder::Existing(Principal::Machine(JOB))));
    assert_eq!(suspended(&replica)[..2], ["grant:01", "secret:14"]);
}

#[test]
fn suspended_credentials_expire() {
    let mut replica = restored(&with_credentials(), None);
    let node = view::members(&replica.records).unwrap()[0].node;
    replica.now = replica.now.plus(DAY);
    replica.expect_ok(Tick { readings: [(node, replica.now)].into() });
    replica.expect_ok(Tick { readings: [(node, replica.now)].into() });
    // The grants end with the token that made them.
    assert_eq!(suspended(&replica).join(" "), "certificate:1e issuer:id");
    assert_all_suspended(&replica);
}

#[test]
fn a_later_restore_without_the_option_drops_suspended_credentials() {
    let mut replica = restored(&with_credentials(), None);
    let credentials = super::succession::dropped();
    let cluster = model_types::ClusterId([9; 16]);
    replica.create_successor(&SuccessionPlan { cluster, credentials, ..plan(&replica) }).unwrap();
    assert_eq!(count(&replica, &[tables::SUSPENDED_CREDENTIAL, tables::TOKEN]), 1);
}

#[test]
fn a_changed_issuer_counts_as_revoked_but_new_keys_and_renewals_do_not() {
    let backup = with_credentials();
    let mut live = backup.clone();
    let kept = |live: &Replica| suspended(&restored(&backup, Some(tombstones(live, 100))));
    live.expect_ok(put_issuer("kms", Some(issuer_keys(2))));
    live.expect_ok(register(31, 30, CredentialHolder::Existing(Principal::Machine(JOB))));
    live.expect_ok(RenewToken { id: token_id(11), ttl: DAY });
    assert_eq!(kept(&live), suspended(&restored(&backup, None)));
    live.expect_ok(put_issuer("another audience", None));
    assert!(!kept(&live).contains(&"issuer:id".into()));
}

#[test]
fn fingerprints_never_change() {
    use sha2::{Digest, Sha256};
    let mut replica = with_credentials();
    rename_bootstrap_token(&mut replica);
    let all = Vec::from_iter(tombstones(&replica, 100).valid).concat();
    assert_eq!(hex::encode(&Sha256::digest(all)[..8]), "8b5524a36382bd2e");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn tombstones_give_an_old_backup_the_revocations_of_a_new_one(
        chosen in prop::collection::vec(prop::sample::select(revocations()), 1..5),
        page_size in 1..20_usize,
    ) {
        let backup = with_credentials();
        let mut live = backup.clone();
        let mut revoked_later = restored(&backup, None);
        for change in chosen {
            // An earlier revocation may have deleted the target of this one.
            let is_applied = live.submit(change.clone()).is_ok();
            assert_eq!(revoked_later.submit(change).is_ok(), is_applied);
            assert_all_suspended(&revoked_later);
        }
        let expected = restored(&live, None);
        let actual = restored(&backup, Some(tombstones(&live, page_size)));
        assert_all_suspended(&actual);
        assert_eq!(suspended(&actual), suspended(&expected));
        for table in [tables::BINDING, tables::DENIED_CREDENTIAL] {
            assert_eq!(count(&actual, &[table]), count(&expected, &[table]), "table {table}");
        }
        let ann = Principal::User(name("idp"), "ann".into());
        let cutoff = |replica: &Replica| view::account(&replica.records, &ann).unwrap().not_before;
        assert_eq!(cutoff(&actual), cutoff(&expected));
    }
}
