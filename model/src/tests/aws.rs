//! Tests of access keys, grants, aliases, tags and key policy documents.

use model_types::{AuthMethod, GrantId, GrantOperation, Minting, Namespace, Revision, Scope, Time};

use super::access_changes::{JOB, name, token_id};
use super::audit::{audited, caller};
use super::changes::*;
use super::kmip::new_machine;
use super::replica::*;
use crate::*;

pub(super) fn create_access_key(number: u8, holder: CredentialHolder) -> Change {
    let id = token_id(number);
    let (key_id, name) = AccessKey::secret_key(id);
    CreateAccessKey {
        id,
        namespace: Namespace::default(),
        name: "app".into(),
        holder,
        session_digest: None,
        expires_at: None,
        persons: [caller()].into(),
        secret: CreateKey { id: key_id, namespace: Namespace::system(), name, ..new_key("secret") },
        region: format!("region-{number}"),
    }
    .into()
}

fn revoke_access_key(number: u8) -> Change {
    RevokeAccessKey { namespace: Namespace::default(), handle: token_id(number).into() }.into()
}

fn grant_id(number: u8) -> GrantId {
    GrantId([number; 32])
}

pub(super) fn put_grant(number: u8, parent: Option<u8>) -> Change {
    let principal = parent.map_or(caller(), |_| Principal::Machine(JOB));
    let grantor = Grantor { principal, groups: Vec::new(), method: AuthMethod::Token, mfa: false };
    PutGrant(Grant {
        revision: Revision(0),
        id: grant_id(number),
        namespace: Namespace::default(),
        key: key_name("a"),
        key_id: new_key("a").id,
        name: None,
        grantee: Principal::Machine(JOB),
        retiring: None,
        grantor,
        parent: parent.map(grant_id),
        operations: [GrantOperation::Decrypt, GrantOperation::CreateGrant].into(),
        constraints: GrantConstraints::default(),
        not_before: None,
        expires_at: None,
        created_at: Time(1),
    })
    .into()
}

pub(super) fn revoke_grant(number: u8) -> Change {
    RevokeGrant { namespace: Namespace::default(), key: key_name("a"), id: grant_id(number) }.into()
}

fn put_alias(alias: &str, key: &str, previous: Option<&str>) -> Change {
    PutAlias { target: target(key), name: alias.into(), previous: previous.map(key_name) }.into()
}

fn put_document() -> Change {
    let document = PolicyDocument { text: "{}".into(), policies: Vec::new(), is_policy_only: true };
    let scope = Scope::Key(Namespace::default(), key_name("a"));
    PutPolicyDocument { scope, id: name("aws-key-policy"), document }.into()
}

/// Applies each of these changes, for the golden files.
pub(super) fn history() -> (Replica, Vec<Command>) {
    let mut replica = audited();
    let mut commands = Vec::new();
    let tags = |name: &str| [(name.to_owned(), "1".to_owned())].into();
    let changes: [Change; 16] = [
        SwitchFormat { to: 5 }.into(),
        BeginAccess { minting: Minting::Open }.into(),
        create_access_key(1, new_machine()),
        create_access_key(2, CredentialHolder::Existing(Principal::Machine(JOB))),
        revoke_access_key(1),
        CreateTaggedKey { key: new_key("a"), tags: tags("Old"), policy: None }.into(),
        SetTags { target: target("a"), set: tags("New"), remove: ["Old".into()].into() }.into(),
        put_alias("app/current", "k", None),
        put_alias("app/current", "a", Some("k")),
        put_alias("spare", "a", None),
        DeleteAlias { target: target("a"), name: "spare".into() }.into(),
        put_grant(1, None),
        put_grant(2, Some(1)),
        put_grant(3, None),
        revoke_grant(3),
        put_document(),
    ];
    for change in changes {
        let command = replica.command(change);
        replica.run(&command).unwrap();
        commands.push(command);
    }
    let generated = replica.command(DeleteMaterial { target: target("a") });
    assert!(replica.run(&generated).is_err(), "only imported material can be deleted");
    commands.push(generated);
    (replica, commands)
}

pub(super) fn grants(replica: &Replica) -> Vec<u8> {
    let exists = |number: &u8| {
        view::key_grant(&replica.records, &Namespace::default(), &key_name("a"), grant_id(*number))
            .unwrap()
            .is_some()
    };
    (1..=3).filter(exists).collect()
}

#[test]
fn format_4_rejects_these_changes() {
    for change in [
        create_access_key(1, new_machine()),
        put_grant(1, None),
        put_alias("x", "k", None),
        put_document(),
    ] {
        assert!(audited().expect_rejection(change).to_string().contains("format 5"));
    }
}

#[test]
fn the_first_access_key_fixes_the_region() {
    assert_eq!(view::aws_region(&history().0.records).unwrap().unwrap(), "region-1");
}

#[test]
fn a_grant_ends_with_its_parent_and_with_its_grantee() {
    for change in [revoke_grant(1), revoke_access_key(2)] {
        let (mut replica, _) = history();
        assert_eq!(grants(&replica), [1, 2]);
        replica.expect_ok(change);
        assert_eq!(grants(&replica), [0; 0]);
    }
}

#[test]
fn an_alias_is_unique_among_aliases_and_key_names() {
    let (mut replica, _) = history();
    for taken in ["app/current", "k"] {
        let rejection = replica.expect_rejection(put_alias(taken, "a", None));
        assert!(matches!(rejection, Reject::AlreadyExists(_)), "{rejection}");
    }
    assert_eq!(view::alias_names(&replica.records, replica.key("k").id).unwrap(), [""; 0]);
}

#[test]
fn a_restore_keeps_aliases_and_tags_but_no_access_keys() {
    let (mut replica, _) = history();
    let plan = SuccessionPlan { credentials: super::succession::dropped(), ..plan(&replica) };
    replica.create_successor(&plan).unwrap();
    let key = replica.key("a").id;
    assert_eq!(view::alias_names(&replica.records, key).unwrap(), ["app/current"]);
    assert_eq!(view::tags(&replica.records, key).unwrap(), [("New".into(), "1".into())].into());
    assert_eq!(view::access_key(&replica.records, token_id(2).into()).unwrap(), None);
}
