//! An in-memory state with one caller of each kind, in which requests are committed without Raft.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use identity::Identity;
use model::*;
use model_types::issuer::{IssuerKind, JwtAlgorithm, JwtKey, JwtRules, SubjectType};
use model_types::{
    Algorithm, AuthMethod, BindingId, ClusterId, Epoch, KekId, KeyId, KeyName, Lineage, MachineId,
    MemberRole, Minting, Name, Namespace, NodeId, OperationId, Purpose, Scope, Span, Time, TokenId,
    TokenRole,
};

use crate::Credential;

/// The kinds of test callers. Each gets the roles `user` and `officer` in the namespace `team`.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) enum CallerKind {
    Token = 1,
    Child,
    /// A login session that gets its roles through a group.
    Session,
    /// A caller who presents an identity provider's credential directly, without logging in.
    External,
    Machine,
}

pub(super) const MACHINE: MachineId = MachineId([9; 16]);
pub(super) const SECRET: TokenId = TokenId([10; 16]);
/// The lifetime of every test credential.
pub(super) const CREDENTIAL_TTL: Span = Span(2_000);
const NODE: NodeId = NodeId(1);

#[derive(Clone)]
pub(super) struct World {
    pub(super) records: BTreeMap<Vec<u8>, Vec<u8>>,
    pub(super) index: u64,
    pub(super) now: Time,
}

impl CallerKind {
    pub(super) const ALL: [Self; 5] =
        [Self::Token, Self::Child, Self::Session, Self::External, Self::Machine];

    pub(super) fn token(self) -> TokenId {
        TokenId([self as u8; 16])
    }

    pub(super) fn digest(self) -> [u8; 32] {
        [self as u8; 32]
    }

    pub(super) fn principal(self) -> Principal {
        match self {
            Self::Token | Self::Child => Principal::Token(self.token()),
            Self::Session => Principal::User(name("idp"), "one".into()),
            Self::External => Principal::User(name("idp"), "two".into()),
            Self::Machine => Principal::Machine(MACHINE),
        }
    }
}

pub(super) fn name(text: &str) -> Name {
    Name::new(text).unwrap()
}

pub(super) fn namespace(text: &str) -> Namespace {
    Namespace::new(text).unwrap()
}

pub(super) fn target(key: &str) -> KeyChangeTarget {
    KeyChangeTarget {
        namespace: namespace("team"),
        name: KeyName::new(key).unwrap(),
        revision: None,
    }
}

pub(super) fn issuer_key(number: u8) -> JwtKey {
    let algorithm = JwtAlgorithm::EdDsa;
    JwtKey { kid: None, algorithm, public: vec![number; 32], exponent: Vec::new() }
}

impl World {
    pub(super) fn new() -> Self {
        let mut world = Self { records: BTreeMap::new(), index: 0, now: Time(1_700_000_000_000) };
        world.apply_ok(world.initialise());
        world.apply_ok(SwitchFormat { to: ACCESS_FORMAT });
        world.apply_ok(BeginAudit { name: "kms".into(), segment_level: 10 });
        world.apply_ok(BeginAccess { minting: Minting::Within });
        for it in ["team", "other"] {
            let (labels, quotas) = Default::default();
            world.apply_ok(CreateNamespace { name: namespace(it), labels, quotas });
        }
        world.apply_ok(key(target("k"), 1));
        world.apply_ok(key(target("second"), 2));
        world.apply_ok(issuer());
        world.make_callers();
        world
    }

    pub(super) fn run(
        &mut self,
        by: Principal,
        attribution: Option<Attribution>,
        change: Change,
    ) -> Result<Receipt, Reject> {
        let operation = OperationId(self.fresh_id());
        let attribution = attribution.map(Box::new);
        let command =
            Command { at: self.now, operation, by, idempotency: None, attribution, change };
        self.index += 1;
        let (effects, outcome) = apply(&self.records, (1, self.index), &command).unwrap();
        for (record, value) in effects.changes {
            match value {
                Some(value) => self.records.insert(record, value),
                None => self.records.remove(&record),
            };
        }
        outcome.map(|response| response.receipt)
    }

    pub(super) fn fresh_id(&self) -> [u8; 16] {
        u128::from(self.index).to_be_bytes()
    }

    pub(super) fn credential(&self, caller: CallerKind) -> Credential {
        let issuer = view::issuer(&self.records, &name("idp")).unwrap();
        let Some(issuer) = issuer.filter(|_| caller == CallerKind::External) else {
            return Credential::Bearer { digest: caller.digest() };
        };
        let created_at = view::token(&self.records, TokenId([99; 16])).unwrap().unwrap().created_at;
        let identity = Arc::new(Identity {
            lacks_groups_claim: false,
            subject: "two".into(),
            groups: Vec::new(),
            mfa: false,
            issued_at: created_at,
            valid_from: created_at,
            valid_until: created_at.plus(CREDENTIAL_TTL),
            session_until: created_at.plus(CREDENTIAL_TTL),
        });
        let Issuer { name: issuer, revision, .. } = issuer;
        Credential::Reviewed { issuer, revision, digests: vec![caller.digest()], identity }
    }

    pub(super) fn binding(
        &self,
        holder: RoleHolder,
        role: TokenRole,
        namespace_name: &str,
    ) -> Change {
        let id = BindingId(self.fresh_id());
        let scope = Scope::Namespace(namespace(namespace_name));
        CreateBinding { id, holder, role, scope }.into()
    }

    #[track_caller]
    fn apply_ok(&mut self, change: impl Into<Change>) {
        self.run(Principal::Cluster, None, change.into()).unwrap();
    }

    fn make_callers(&mut self) {
        let source = Vec::new();
        let persons = BTreeSet::new();
        self.apply_ok(CreateMachine {
            id: MACHINE,
            namespace: namespace("team"),
            name: name("job"),
            session_ttl: CREDENTIAL_TTL,
            source: source.clone(),
            persons: persons.clone(),
        });
        let id = SECRET;
        let machine = MACHINE;
        let digest = [10; 32];
        let ttl = CREDENTIAL_TTL;
        self.apply_ok(CreateSecret {
            id,
            machine,
            digest,
            ttl,
            uses: None,
            source,
            persons,
            expected: None,
        });
        let origin = SessionOrigin {
            issuer: name("idp"),
            configured: view::issuer(&self.records, &name("idp")).unwrap().unwrap().configured,
            key: Some(identity::fingerprint(&issuer_key(1))),
            digests: vec![CallerKind::Session.digest()],
            issued_at: self.now,
        };
        for caller in
            [CallerKind::Token, CallerKind::Child, CallerKind::Session, CallerKind::Machine]
        {
            let is_machine = caller == CallerKind::Machine;
            let session = (is_machine || caller == CallerKind::Session).then(|| Session {
                principal: caller.principal(),
                groups: vec!["ops".into()],
                method: if is_machine { AuthMethod::Machine } else { AuthMethod::Jwt },
                mfa: false,
                vouched: (!is_machine).then(|| origin.clone()),
                secret: is_machine.then_some(SECRET),
            });
            let parents = (caller == CallerKind::Child)
                .then_some(CallerKind::Token.token())
                .into_iter()
                .collect();
            let namespace = namespace("team");
            let ttl = Some(CREDENTIAL_TTL);
            let details = TokenDetails { namespace, parents, ttl, session, ..Default::default() };
            let id = caller.token();
            let digest = caller.digest();
            let roles = BTreeSet::new();
            self.apply_ok(IssueToken { id, name: "t".into(), digest, details, until: None, roles });
        }
        for caller in CallerKind::ALL {
            let holder = if caller == CallerKind::Session {
                RoleHolder::Group(name("idp"), "ops".into())
            } else {
                RoleHolder::Principal(caller.principal())
            };
            for role in [TokenRole::User, TokenRole::Officer] {
                self.apply_ok(self.binding(holder.clone(), role, "team"));
            }
        }
    }

    fn initialise(&self) -> Initialise {
        let (statement, signatures, api_address, peer_address, shares, canary) = Default::default();
        let authority = KeyChangeTarget { namespace: Namespace::system(), ..target("ca") };
        Initialise {
            cluster: ClusterId([1; 16]),
            lineage: Lineage([2; 16]),
            operators: trust::Operators { keys: vec![[9; 32]], threshold: 1 },
            member: Member {
                node: NODE,
                name: "n1".into(),
                statement,
                signatures,
                api_address,
                peer_address,
                zone: None,
                role: MemberRole::Voter,
                standing: MembershipState::Admitted,
                joined_at: self.now,
            },
            epoch: NewEpoch { epoch: Epoch(1), kek: KekId([3; 16]), shares, canary, made_by: NODE },
            token: Token {
                id: TokenId([99; 16]),
                name: "first".into(),
                digest: [99; 32],
                roles: BTreeSet::new(),
                created_at: self.now,
                expires_at: None,
            },
            authority: ClusterCa { certificate_pem: String::new(), key: authority.name.clone() },
            authority_key: key(authority, 3),
        }
    }
}

fn key(KeyChangeTarget { namespace, name, .. }: KeyChangeTarget, number: u8) -> CreateKey {
    let (description, labels, rotation_period, traits, deletion_protection) = Default::default();
    CreateKey {
        namespace,
        name,
        id: KeyId([number; 16]),
        algorithm: Algorithm::Aes256Gcm,
        purpose: Purpose::EncryptDecrypt,
        description,
        labels,
        rotation_period,
        traits,
        deletion_protection,
        wrapped: WrappedMaterial { epoch: Epoch(1), blob: vec![7; 60] },
    }
}

fn issuer() -> PutIssuer {
    let (url, audiences, algorithms, subject_claim, groups_claim, mfa_amr, mfa_acr) =
        Default::default();
    let max_age = CREDENTIAL_TTL;
    let rules = JwtRules {
        url,
        audiences,
        algorithms,
        max_age,
        subject_claim,
        groups_claim,
        mfa_amr,
        mfa_acr,
    };
    let jwts = JwtIssuer { rules, fetching: None, ca_pem: None, review: false, login: None };
    let config = IssuerConfig {
        kind: IssuerKind::Jwt,
        subject_type: SubjectType::User,
        patterns: BTreeMap::new(),
        vouches: CredentialRules::Jwts(Box::new(jwts)),
    };
    PutIssuer {
        name: name("idp"),
        config,
        keys: Some(vec![issuer_key(1)]),
        fetch: None,
        expected: None,
    }
}
