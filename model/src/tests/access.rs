//! Tests of tokens, role bindings, machines, namespaces and issuers, and the invariants of their
//! records.

use model_types::{BindingId, MachineId, Minting, Namespace, Scope, Span, TokenId, TokenRole};
use proptest::prelude::*;

use super::access_changes::*;
use super::audit::audited;
use super::changes::*;
use super::replica::{Map, Replica, plan};
use crate::machine::records::table;
use crate::machine::tables;
use crate::*;

/// Asserts that the stored counts match the records, and that no index entry is dangling.
pub(super) fn check(records: &Map) {
    if view::access(records).unwrap().is_none() {
        let is_allowed = |table| {
            table < tables::ACCESS
                || [
                    tables::STAGED,
                    tables::ACCEPTANCE,
                    tables::AUTOMATIC_VERSION,
                    tables::ERASURE_HOLD,
                    tables::COMBINED_USAGE,
                    tables::KEY_LINK,
                    tables::PUBLIC_KEY_HASH,
                ]
                .contains(&table)
        };
        assert!(
            records.keys().all(|record| is_allowed(record[0])),
            "access control records must not exist before initialization"
        );
        return;
    }
    let size = |table: u8| records.keys().filter(|record| record[0] == table).count();
    let tokens: Vec<TokenDetails> = table(records, tables::TOKEN_DETAILS).unwrap();
    let bindings: Vec<Binding> = table(records, tables::BINDING).unwrap();
    let machines: Vec<Machine> = table(records, tables::MACHINE).unwrap();
    let group_bindings =
        bindings.iter().filter(|it| matches!(it.holder, RoleHolder::Group(..))).count();
    let descendants = tokens.iter().filter(|it| it.session.is_some() || !it.parents.is_empty());
    for (index, expected) in [
        (tables::TOKEN, tokens.len()),
        (tables::TOKEN_NAME, tokens.len()),
        (tables::DESCENDANT, descendants.count()),
        (tables::BINDING_OF, bindings.len()),
        (tables::GROUP_BINDING, group_bindings),
        (tables::MACHINE_NAME, machines.len()),
        (tables::SECRET_DIGEST, size(tables::SECRET)),
    ] {
        assert_eq!(size(index), expected, "table {index}");
    }
    for Binding { holder, .. } in &bindings {
        if let RoleHolder::Principal(Principal::Token(id)) = holder {
            assert!(
                view::token(records, *id).unwrap().is_some(),
                "{holder} was deleted but still has a binding"
            );
        }
    }
    let keys = view::all_keys(records, None, usize::MAX).unwrap();
    for NamespaceRecord { name, .. } in view::namespaces(records, None, usize::MAX).unwrap() {
        let scope = Scope::Namespace(name.clone());
        let counts = view::counts(records, &scope).unwrap();
        let is_live = |key: &&Key| key.namespace == name && key.state.destroyed_at().is_none();
        let is_explicit = |it: &&Binding| it.scope == scope && it.origin == BindingOrigin::Made;
        let in_namespace = || tokens.iter().filter(|it| it.namespace == name && !it.is_of_cluster);
        let actual = [
            keys.iter().filter(is_live).count(),
            in_namespace().filter(|it| it.session.is_none()).count(),
            in_namespace().filter(|it| it.session.is_some()).count(),
            machines.iter().filter(|it| it.namespace == name).count(),
            bindings.iter().filter(is_explicit).count(),
        ];
        let counted =
            [counts.keys, counts.tokens, counts.sessions, counts.machines, counts.bindings];
        assert_eq!(counted.map(|count| count as usize), actual, "{name}");
    }
    let sessions = tokens.iter().filter(|it| it.is_of_cluster).count();
    assert_eq!(view::counts(records, &Scope::Cluster).unwrap().sessions as usize, sessions);
}

fn existing_tokens(replica: &Replica, tokens: &[u8]) -> Vec<u8> {
    let exists = |it: &u8| view::token(&replica.records, token_id(*it)).unwrap().is_some();
    tokens.iter().copied().filter(exists).collect()
}

fn key_of_team(name: &str) -> Change {
    create(name, |key| key.namespace = team())
}

fn delete_team() -> Change {
    DeleteNamespace { name: team(), expected: None }.into()
}

#[test]
fn legacy_tokens_keep_their_permissions() {
    let mut replica = audited();
    let roles = [TokenRole::Operator, TokenRole::User].into();
    replica.expect_ok(CreateToken {
        id: token_id(5),
        name: "ops".into(),
        digest: [5; 32],
        roles,
        ttl: None,
    });
    replica.expect_ok(BeginAccess { minting: Minting::Open });
    let stored = |id: TokenId| -> Vec<String> {
        let all = view::bindings_of(&replica.records, &RoleHolder::Principal(Principal::Token(id)));
        all.unwrap().iter().map(|it| format!("{} {} {:?}", it.role, it.scope, it.origin)).collect()
    };
    let expected = [
        "operator cluster WithToken",
        "admin cluster Inherited",
        "user namespace:default WithToken",
    ];
    assert_eq!(stored(token_id(5)), expected);
    assert_eq!(stored(TokenId(id(1))).len(), TokenRole::ALL.len(), "the bootstrap token");
    let before = view::access(&replica.records).unwrap();
    replica.expect_ok(BeginAccess { minting: Minting::Within });
    assert_eq!(view::access(&replica.records).unwrap(), before, "initialization is idempotent");
}

#[test]
fn a_child_ends_with_its_parent_and_never_outlives_it() {
    let mut replica = with_access();
    for change in [issue(10, |_| {}), child(11, &[10]), child(12, &[10, 11]), child(13, &[10])] {
        replica.expect_ok(change);
    }
    replica.expect_ok(RevokeToken { id: token_id(11) });
    assert_eq!(existing_tokens(&replica, &[10, 11, 12, 13]), [10, 13]);
    replica.expect_ok(RenewToken { id: token_id(13), ttl: Span::from_hours(100) });
    let renewed = view::token(&replica.records, token_id(13)).unwrap().unwrap();
    assert_eq!(renewed.expires_at, Some(START_TIME.plus(DAY)));
    replica.expect_ok(RevokeToken { id: token_id(10) });
    assert!(existing_tokens(&replica, &[10, 13]).is_empty());
}

#[test]
fn machine_secret_limits_logins_and_revokes_sessions() {
    let mut replica = with_access();
    replica.assert_results([(machine(JOB, "job"), "machine job"), (secret(20, Some(2)), "secret")]);
    for change in [secret(21, None), login(30, 20), login(31, 20), login(32, 21)] {
        replica.expect_ok(change);
    }
    assert_eq!(replica.expect_rejection(login(33, 20)), Reject::Revoked);
    replica.expect_ok(RevokeSecret { machine: JOB, id: token_id(20) });
    assert_eq!(
        existing_tokens(&replica, &[30, 31, 32]),
        [32],
        "revoking a used-up secret must end its sessions"
    );
    replica.advance_time(DAY);
    assert!(existing_tokens(&replica, &[32]).is_empty(), "an expired session must be deleted");
    assert_eq!(view::secrets(&replica.records, JOB).unwrap(), []);
}

#[test]
fn creators_of_expired_secrets_are_pruned() {
    let mut replica = with_access();
    replica.expect_ok(machine(JOB, "job"));
    for number in 20..150 {
        replica.expect_ok(secret(number, None));
        replica.advance_time(DAY);
    }
    let keepers = view::machine(&replica.records, JOB).unwrap().unwrap().keepers.into_keys();
    assert!(
        keepers.eq([148, 149].map(|it| Principal::Token(token_id(it)))),
        "a secret's creator is kept while its sessions can be valid"
    );
}

#[test]
fn expired_token_does_not_block_namespace_deletion() {
    let mut replica = with_access();
    replica.expect_ok(issue(10, |_| {}));
    replica.advance_time(DAY);
    replica.expect_ok(delete_team());
}

#[test]
fn revocation_cutoff_cannot_move_into_the_past() {
    let mut replica = with_access();
    let principal = Principal::User(name("idp"), "u1".into());
    let mut revoke = |not_before, may_shorten| {
        replica.expect_ok(RevokePrincipal {
            principal: principal.clone(),
            not_before,
            may_shorten,
        });
        view::account(&replica.records, &principal).unwrap().not_before
    };
    assert_eq!(revoke(Some(START_TIME.plus(DAY)), true), START_TIME.plus(DAY));
    assert_eq!(revoke(None, false), START_TIME.plus(DAY));
    assert_eq!(revoke(Some(model_types::Time(0)), true), START_TIME.plus(Span(1)));
}

#[test]
fn quotas_limit_additions_but_not_removals() {
    let mut replica = with_access();
    let one = Some(1);
    let quotas = Quotas {
        keys: one,
        tokens: one,
        machines: one,
        policies: one,
        bindings: one,
        ..Quotas::default()
    };
    replica.expect_ok(set_quotas(quotas));
    for (first, second, kind) in [
        (key_of_team("a"), key_of_team("b"), "keys"),
        (issue(10, |_| {}), issue(11, |_| {}), "tokens"),
        (machine(JOB, "job"), machine(MachineId([7; 16]), "more"), "machines"),
        (
            put_policy(in_team(), "p"),
            put_policy(Scope::Key(team(), key_name("a")), "p"),
            "policies",
        ),
        (bind(1, "user:idp/u1"), bind(2, "group:idp/ops"), "bindings"),
    ] {
        replica.expect_ok(first);
        assert_eq!(
            replica.expect_rejection(second).to_string(),
            format!("{kind} of namespace:team: at most 1")
        );
    }
    replica.expect_ok(set_quotas(Quotas { tokens: Some(0), policies: Some(0), ..quotas }));
    replica.assert_results([
        (put_policy(in_team(), "p"), "replaced"),
        (RevokeToken { id: token_id(10) }.into(), "done"),
    ]);
}

#[test]
fn only_empty_namespaces_are_deleted_and_names_stay_reserved() {
    let mut replica = with_access();
    for change in [machine(JOB, "job"), bind(1, "group:idp/ops"), put_policy(in_team(), "p")] {
        replica.expect_ok(change);
    }
    assert!(replica.expect_rejection(delete_team()).to_string().contains("machines: 1"));
    replica.assert_results([(revoke_machine("job"), "done"), (delete_team(), "done")]);
    let left =
        [tables::POLICY, tables::MACHINE_POLICY, tables::TARGETED_FORBID, tables::GROUP_BINDING];
    assert!(!replica.records.keys().any(|record| left.contains(&record[0])));
    assert!(matches!(
        replica.expect_rejection(create_namespace("team", Quotas::default())),
        Reject::AlreadyExists(_)
    ));
    let default = DeleteNamespace { name: Namespace::default(), expected: None };
    assert!(matches!(replica.expect_rejection(default), Reject::WrongState(_)));
}

#[test]
fn only_a_new_configuration_of_an_issuer_ends_its_sessions() {
    let mut replica = with_access();
    let mut put = |audience, keys| {
        replica.expect_ok(put_issuer(audience, keys));
        let issuer = view::issuer(&replica.records, &name("idp")).unwrap().unwrap();
        let keys = view::issuer_body(&replica.records, &issuer).unwrap().keys;
        (issuer.configured, issuer.revision, keys)
    };
    let first = put("kms", Some(issuer_keys(1)));
    assert_eq!(put("kms", Some(issuer_keys(1))), first, "the same again");
    assert_eq!(put("kms", None), first, "a fetch that failed");
    let rotated = put("kms", Some(issuer_keys(2)));
    assert!(rotated.0 == first.0 && rotated.1 > first.1);
    let other = put("other", None);
    assert!(other.0 > rotated.1 && other.2.is_empty(), "a new configuration drops the old keys");
}

#[test]
fn access_recovery_statement_is_single_use() {
    let mut replica = with_access();
    let recover = |number, token| RecoverAccess {
        number,
        id: token_id(token),
        digest: [token; 32],
        ttl: HOUR,
    };
    let used = "the state does not allow that: the statement was used already: sign a new one";
    replica.assert_results([
        (recover(2, 10).into(), used),
        (recover(1, 10).into(), "token recovery"),
        (recover(1, 11).into(), used),
    ]);
}

#[test]
fn restore_drops_all_credentials() {
    let (mut replica, _) = history();
    let bootstrap = Token { id: token_id(50), digest: [50; 32], ..initialise().token };
    let credentials = CredentialHandling::Dropped { bootstrap: bootstrap.clone().into() };
    replica.create_successor(&SuccessionPlan { credentials, ..plan(&replica) }).unwrap();
    let records = &replica.records;
    assert_eq!(view::tokens(records).unwrap(), [bootstrap]);
    assert_eq!(
        (view::issuers(records).unwrap(), view::secrets(records, JOB).unwrap()),
        (vec![], vec![])
    );
    assert_eq!(
        view::group_bindings(records, &in_team()).unwrap().len(),
        1,
        "role bindings must survive a restore"
    );
    assert!(
        view::denied_credential(records, &[3; 32]).unwrap().is_some(),
        "the deny list must survive a restore"
    );
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    /// Applies random changes. The test replica verifies counts and indexes with [`check`] after
    /// each one.
    #[test]
    fn counts_and_indexes_survive_random_changes(dice in prop::collection::vec((0..14u8, 0..4u8), 60)) {
        let mut replica = with_access();
        for (kind, die) in dice {
            let token = 10 + die;
            let key = ["a", "b"][usize::from(die % 2)];
            let change = match kind {
                0 => issue(token, |_| {}),
                1 if existing_tokens(&replica, &[token]).is_empty() => continue,
                1 => child(20 + die, &[token]),
                2 => RevokeToken { id: token_id(token) }.into(),
                3 => machine(JOB, "job"),
                4 => revoke_machine("job"),
                5 if view::secret_by_digest(&replica.records, &[30 + die; 32]).unwrap().is_some() => continue,
                5 => secret(30 + die, Some(die.into())),
                6 => login(40 + die, 30 + die),
                7 => bind(replica.index, ["group:idp/a", "user:idp/a"][usize::from(die % 2)]),
                8 => {
                    let all = view::bindings(&replica.records, &in_team(), None, 9).unwrap();
                    let id = all.get(usize::from(die)).map_or(BindingId([0; 16]), |it| it.id);
                    DeleteBinding { scope: in_team(), id, expected: None }.into()
                }
                9 => key_of_team(key),
                10 => {
                    let target = KeyChangeTarget { namespace: team(), ..target(key) };
                    ScheduleKeyDestruction { target, after: Some(DAY) }.into()
                }
                11 => set_quotas(Quotas { tokens: Some(die.into()), ..Quotas::default() }),
                12 => RevokeSecret { machine: JOB, id: token_id(30 + die) }.into(),
                _ => {
                    replica.advance_time(Span::from_hours(9 * u64::from(die)));
                    continue;
                }
            };
            drop(replica.submit(change));
        }
    }
}
