//! Builders for the access control changes that tests use.

use std::collections::BTreeSet;

use model_types::issuer::{
    CertificateRules, IssuerKind, JwtAlgorithm, JwtKey, JwtRules, SubjectSource, SubjectType,
};
use model_types::{
    Action, AuthMethod, BindingId, MachineId, Minting, Name, Namespace, Revision, Scope, TokenId,
    TokenRole,
};

use super::audit::{attribution, audited, caller};
use super::changes::*;
use super::replica::Replica;
use crate::*;

pub(super) const JOB: MachineId = MachineId([6; 16]);

/// Returns a test replica with a `team` namespace and a caller that is subject to quotas.
pub(super) fn with_access() -> Replica {
    let mut replica = audited();
    replica.expect_ok(BeginAccess { minting: Minting::Within });
    replica.by = Principal::Token(TokenId(id(1)));
    replica.expect_ok(create_namespace("team", Quotas::default()));
    replica
}

pub(super) fn name(text: &str) -> Name {
    Name::new(text).unwrap()
}

pub(super) fn team() -> Namespace {
    Namespace::new("team").unwrap()
}

pub(super) fn in_team() -> Scope {
    Scope::Namespace(team())
}

pub(super) fn create_namespace(name: &str, quotas: Quotas) -> Change {
    let labels = [(label("tier"), label("1"))].into();
    CreateNamespace { name: Namespace::new(name).unwrap(), labels, quotas }.into()
}

pub(super) fn set_quotas(quotas: Quotas) -> Change {
    UpdateNamespace { name: team(), labels: [].into(), quotas, expected: None }.into()
}

pub(super) fn issue(number: u8, with: impl FnOnce(&mut IssueToken)) -> Change {
    let mut new = IssueToken {
        id: token_id(number),
        name: format!("t{number}"),
        digest: [number; 32],
        details: TokenDetails { namespace: team(), ttl: Some(DAY), ..TokenDetails::default() },
        until: None,
        roles: [(in_team(), TokenRole::User)].into(),
    };
    with(&mut new);
    new.into()
}

pub(super) fn token_id(number: u8) -> TokenId {
    TokenId([number; 16])
}

pub(super) fn child(number: u8, parents: &[u8]) -> Change {
    issue(number, |new| {
        (new.details.parents, new.details.ttl) =
            (parents.iter().copied().map(token_id).collect(), Some(HOUR));
    })
}

/// Builds the change that creates a session for the test machine `JOB`.
pub(super) fn login(number: u8, secret: u8) -> Change {
    let session = Session {
        principal: Principal::Machine(JOB),
        groups: Vec::new(),
        method: AuthMethod::Machine,
        mfa: false,
        vouched: None,
        secret: Some(token_id(secret)),
    };
    issue(number, |new| {
        (new.details.session, new.details.ttl, new.roles) = (Some(session), Some(HOUR), [].into());
    })
}

pub(super) fn bind(number: u64, holder: &str) -> Change {
    let holder = RoleHolder::parse(holder).unwrap();
    let role = TokenRole::Officer;
    CreateBinding { id: BindingId(id(number)), holder, role, scope: in_team() }.into()
}

pub(super) fn machine(id: MachineId, named: &str) -> Change {
    let source = vec!["10.0.0.0/8".parse().unwrap()];
    let persons = [caller()].into();
    CreateMachine { id, namespace: team(), name: name(named), session_ttl: HOUR, source, persons }
        .into()
}

pub(super) fn revoke_machine(named: &str) -> Change {
    RevokeMachine { namespace: team(), name: name(named), expected: None }.into()
}

pub(super) fn secret(number: u8, uses: Option<u32>) -> Change {
    let (id, digest, (source, expected)) = (token_id(number), [number; 32], Default::default());
    let persons = [Principal::Token(id)].into();
    CreateSecret { id, machine: JOB, digest, ttl: DAY, uses, source, persons, expected }.into()
}

pub(super) fn put_policy(scope: Scope, id: &str) -> Change {
    let text = format!(r#"permit (principal == Service::"machine/{JOB}", action, resource);"#);
    let id = name(id);
    let description = "for the job".into();
    PutPolicy {
        scope,
        id,
        text,
        description,
        only_forbids: false,
        singles_out: true,
        expected: None,
    }
    .into()
}

pub(super) fn issuer_keys(number: u8) -> Vec<JwtKey> {
    let kid = Some("a".into());
    let algorithm = JwtAlgorithm::Rs256;
    vec![JwtKey { kid, algorithm, public: vec![number; 8], exponent: vec![1, 0, 1] }]
}

pub(super) fn put_issuer(audience: &str, keys: Option<Vec<JwtKey>>) -> Change {
    let rules = JwtRules {
        url: "https://idp.example".into(),
        audiences: [audience.into()].into(),
        algorithms: [JwtAlgorithm::Rs256].into(),
        max_age: HOUR,
        subject_claim: "sub".into(),
        groups_claim: Some("groups".into()),
        mfa_amr: ["otp".into()].into(),
        mfa_acr: BTreeSet::new(),
    };
    let fetching = Some(JwksFetchConfig { jwks_url: None, refresh: HOUR, stale_for: DAY });
    let login = Some(("cli".into(), vec!["openid".into()]));
    let jwts = JwtIssuer { rules, fetching, ca_pem: None, review: false, login };
    let config = IssuerConfig {
        kind: IssuerKind::Jwt,
        subject_type: SubjectType::User,
        patterns: [("*@example.org".into(), "staff".into())].into(),
        vouches: CredentialRules::Jwts(Box::new(jwts)),
    };
    let fetch =
        Some(JwksFetchAttempt { by: N1, error: keys.is_none().then(|| "no answer".into()) });
    PutIssuer { name: name("idp"), config, keys, fetch, expected: None }.into()
}

fn put_certificates(named: &str) -> Change {
    let rules = CertificateRules {
        roots: vec![vec![0x30, 0]],
        subject_from: SubjectSource::Uri,
        trust_domain: Some("example.org".into()),
    };
    let config = IssuerConfig {
        kind: IssuerKind::Certificate,
        subject_type: SubjectType::Service,
        patterns: [].into(),
        vouches: CredentialRules::Certificates(rules),
    };
    PutIssuer { name: name(named), config, keys: None, fetch: None, expected: None }.into()
}

/// Applies every type of access control change, for the golden files.
pub(super) fn history() -> (Replica, Vec<Command>) {
    let mut replica = audited();
    let user = Principal::User(name("idp"), "u1".into());
    let expected = None;
    let origin = SessionOrigin {
        issuer: name("idp"),
        configured: Revision(replica.index + 2),
        key: Some([1; 16]),
        digests: vec![[2; 32]],
        issued_at: START_TIME,
    };
    let session = Session {
        principal: user.clone(),
        groups: vec!["ops".into()],
        method: AuthMethod::Jwt,
        mfa: true,
        vouched: Some(origin.clone()),
        secret: None,
    };
    let (settings, kek, safeguards, audit, keys) = Default::default();
    let others =
        PatchAuditSettings { others: PatchSafeguards { settings, kek, safeguards }, audit };
    let keys_noted = Some(issuer_keys(2));
    let fetch = JwksFetchAttempt { by: N2, error: None };
    let changes = [
        BeginAccess { minting: Minting::Open }.into(),
        put_issuer("kms", Some(issuer_keys(1))),
        NoteKeys { name: name("idp"), configured: origin.configured, keys: keys_noted, fetch }
            .into(),
        put_certificates("mesh"),
        put_certificates("old"),
        DeleteIssuer { name: name("old"), expected }.into(),
        PatchMinting { others: PatchKeySettings { others, keys }, minting: Minting::Within }.into(),
        CountKeys.into(),
        create_namespace("team", Quotas::default()),
        set_quotas(Quotas { keys: Some(9), uses_per_second: Some(100), ..Quotas::default() }),
        create_namespace("gone", Quotas::default()),
        DeleteNamespace { name: Namespace::new("gone").unwrap(), expected }.into(),
        issue(10, |new| {
            (new.details.owner, new.details.persons) = (Some(caller()), [caller()].into());
        }),
        child(11, &[10]),
        issue(12, |new| {
            let session = Some(session);
            let ttl = Some(HOUR);
            new.details = TokenDetails { session, ttl, is_of_cluster: true, ..Default::default() };
            new.roles.clear();
        }),
        RenewToken { id: token_id(11), ttl: DAY }.into(),
        RecoverAccess { number: 1, id: token_id(13), digest: [13; 32], ttl: HOUR }.into(),
        bind(1, "group:idp/ops"),
        bind(2, "user:idp/u1"),
        DeleteBinding { scope: in_team(), id: BindingId(id(2)), expected }.into(),
        RevokePrincipal {
            principal: user.clone(),
            not_before: Some(START_TIME),
            may_shorten: true,
        }
        .into(),
        RefuseCredential { digest: [3; 32], until: START_TIME.plus(HOUR) }.into(),
        NoteGroups(vec![(user, vec!["ops".into()])]).into(),
        machine(JOB, "job"),
        machine(MachineId([7; 16]), "old"),
        revoke_machine("old"),
        secret(20, Some(2)),
        secret(21, None),
        login(22, 20),
        RevokeSecret { machine: JOB, id: token_id(21) }.into(),
        put_policy(Scope::Cluster, "old"),
        put_policy(Scope::Key(Namespace::default(), key_name("k")), "job"),
        DeletePolicy { scope: Scope::Cluster, id: name("old"), expected }.into(),
        FreezeNamespace { name: team(), is_frozen: true, expected }.into(),
    ];
    let by = caller();
    let mut commands = changes.map(|it| Command { by: by.clone(), ..replica.command(it) }).to_vec();
    let record = at::access();
    let revision = Revision(replica.index + 33);
    let namespace = Namespace::default();
    let name = "k".into();
    let entries = vec![
        ReadSetEntry::Revised { record, revision },
        ReadSetEntry::KeyRules { namespace, name, revision: Some(Revision(replica.index + 32)) },
    ];
    let read_set = Some(Box::new(ReadSet {
        key: None,
        by,
        roles: [TokenRole::Admin].into_iter().collect(),
        namespace: Some(team()),
        policies: vec!["cluster/p".into()],
        anchors: entries,
        valid_until: Some(START_TIME.plus(DAY)),
    }));
    commands.last_mut().unwrap().attribution =
        Some(Attribution { basis: read_set, ..attribution(Action::FreezeNamespace) }.into());
    for command in &commands {
        replica.run(command).unwrap_or_else(|reject| panic!("{reject}: {command:?}"));
    }
    (replica, commands)
}
