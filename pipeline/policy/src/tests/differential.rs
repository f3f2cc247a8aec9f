//! A randomized test that compares optimized and cached decisions with Cedar's full authorizer
//! while the policies change.

use std::collections::BTreeMap;
use std::sync::Arc;

use model_types::{
    Algorithm, AuthMethod, Export, KeyId, KeyName, Label, Namespace, Protection, Purpose, Revision,
    Right, Roles, ScopeLevel, Time, TokenRole,
};

use super::case::{labels, only, policy};
use crate::{
    AccessQuery, Caller, Context, KeyFacts, NamespaceFacts, Policy, PrincipalKind, Resource, Rules,
    VerdictCache, decide, reference,
};

/// The number of decisions before the test generates a new random state.
const DECISIONS_PER_ROUND: u64 = 100;

const GROUPS: &[&str] = &["i/a", "i/b", "j/a"];
const RIGHTS: &[Right] = &[
    Right::Encrypt,
    Right::Encrypt,
    Right::Decrypt,
    Right::ExportKey,
    Right::DrawRandom,
    Right::CreateKey,
    Right::DisableKey,
    Right::RevokeGrant,
    Right::PutPolicy,
    Right::WhoCan,
    Right::ShowCluster,
];
const PRINCIPALS: &[&str] = &[
    r#"== User::"i/a""#,
    r#"in Service::"i/a""#,
    r#"in Group::"i/a""#,
    r#"in Group::"j/a""#,
    r#"== Group::"i/a""#,
    "is User",
    "is Token",
    r#"is User in Group::"i/b""#,
    r#"is User in User::"i/b""#,
    r#"is Token in User::"i/a""#,
    r#"== X::User::"i/a""#,
];
const ACTIONS: &[&str] = &[
    r#"== Action::"encrypt""#,
    r#"in Action::"decrypt""#,
    r#"in Action::"use_keys""#,
    r#"in Action::"any_encrypt""#,
    r#"== Action::"use_keys""#,
    r#"in [Action::"manage_keys", Action::"revoke_access", Action::"encrypt"]"#,
    r#"in [Action::"manage_access", Action::"read_access", Action::"export_keys"]"#,
    r#"in X::Action::"use_keys""#,
    "in []",
];
const RESOURCES: &[&str] = &[
    r#"in Cluster::"cluster""#,
    r#"== Cluster::"cluster""#,
    r#"in Cluster::"other""#,
    r#"in Namespace::"n0""#,
    r#"== Namespace::"n1""#,
    "is Key",
    "is Namespace",
    r#"is Key in Namespace::"n1""#,
    r#"is Cluster in Namespace::"n0""#,
    r#"== Key::"a0a0a0a0a0a0a0a0a0a0a0a0a0a0a0a0""#,
    r#"in Key::"a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1""#,
    r#"== Key::"A0A0A0A0A0A0A0A0A0A0A0A0A0A0A0A0""#,
    r#"== Key::"""#,
    r#"in Group::"i/a""#,
];
static AWS_CALLERS: std::sync::LazyLock<[model_types::AwsCaller; 2]> =
    std::sync::LazyLock::new(|| {
        ["s3", "ebs"]
            .map(|service| model_types::AwsCaller { service: service.into(), ..<_>::default() })
    });
static NEW_KEYS: std::sync::LazyLock<[model_types::NewKeyContext; 2]> =
    std::sync::LazyLock::new(|| {
        [("cust-1", "tier=gold"), ("root", "tier=free")].map(|(name, label)| {
            model_types::NewKeyContext { name: name.into(), labels: vec![label.into()] }
        })
    });
const CONDITIONS: &[&str] = &[
    "context.mfa",
    r#"context.method == "jwt""#,
    "context.forwarded",
    "!context.break_glass",
    r#"context.source.isInRange(ip("10.0.0.0/8"))"#,
    r#"context.now > datetime("1970-01-01T00:00:01Z")"#,
    "context has aad",
    r#"context has aad && context.aad like "a*""#,
    r#"context has aad_pairs && context.aad_pairs.contains("k=v")"#,
    r#"context has aad_sha256 && context.aad_sha256 like "e3*""#,
    "context has version && context.version + 9223372036854775806 > 0",
    "context has sealed && context.sealed",
    r#"context has aws && context.aws.service == "s3""#,
    r#"context has algorithm && context.algorithm == "ed25519""#,
    r#"context has key && context.key.name like "cust-*""#,
    r#"context has key && context.key.labels.contains("tier=free")"#,
    r#"context has purpose && context.purpose == "mac""#,
    r#"context has export && context.export == "none""#,
    r#"context has roles && context.roles.contains("user")"#,
    "{all: context}.all.forwarded",
    r#"resource.hasTag("env") && resource.getTag("env") == "prod""#,
    r#"resource.hasTag("env") && resource.getTag("env") == "test""#,
    "resource has frozen && resource.frozen",
    "resource has exportable && resource.exportable",
    r#"resource.name like "*0""#,
    r#"Namespace::"n0".hasTag("env")"#,
    r#"principal in Group::"i/b""#,
    r#"principal has name && principal.name == "a""#,
    r#"action in Action::"use_keys""#,
    r#"action in Action::"any_decrypt""#,
    r#"Action::"sign" in Action::"use_keys""#,
];

#[test]
fn optimized_and_cached_decisions_agree_with_cedar() {
    let number = |name, or| std::env::var(name).map_or(or, |text| text.parse().expect(name));
    let rounds = number("POLICY_DECISIONS", 3_000_u64).div_ceil(DECISIONS_PER_ROUND);
    let first = number("POLICY_SEED", 0);
    let mut allowed = 0;
    let mut hits = 0;
    let mut erred = 0;
    let mut permitted = 0;
    let mut forbidden = 0;
    for seed in first..first + rounds {
        let mut rng = TestRng(seed);
        let mut state = State::new(&mut rng);
        let cache = VerdictCache::default();
        let mut choices = [0; 17].map(|_| rng.below(1 << 16));
        for _ in 0..DECISIONS_PER_ROUND {
            // Change one input at a time, to detect inputs that are missing from the cache key.
            choices[rng.below(choices.len())] = rng.below(1 << 16);
            if rng.below(6) == 0 {
                state.change(&mut rng, choices[0] % 2, choices[0] % 4);
            }
            let caller = caller(&choices);
            let query = state.query(&caller, &choices);
            let sliced = decide(&query);
            let cached = cache.decide(&query);
            for verdict in [&sliced, &cached] {
                assert!(
                    reference::agrees(&query, verdict),
                    "POLICY_SEED={seed}: {verdict:?} for {query:#?}"
                );
            }
            assert_eq!((cached.erred, cached.mentions), (sliced.erred, sliced.mentions), "{seed}");
            allowed += u64::from(cached.is_allowed);
            hits += u64::from(cached.evaluated < sliced.evaluated);
            erred += u64::from(cached.erred > 0);
            permitted += u64::from(cached.permits().next().is_some());
            forbidden += u64::from(cached.forbids().next().is_some());
        }
    }
    let decisions = rounds * DECISIONS_PER_ROUND;
    println!("FIGURE policy_decisions = {decisions}");
    for (name, count, one_in) in [
        ("allowed", allowed, 4),
        ("denied", decisions - allowed, 4),
        ("hits", hits, 4),
        ("permitted", permitted, 4),
        ("forbidden", forbidden, 8),
        ("erred", erred, 50),
    ] {
        println!("FIGURE policy_{name} = {count}");
        assert!(
            count * one_in >= decisions,
            "too few decisions are {name} for the test to be meaningful"
        );
    }
}

fn caller(choices: &[usize; 17]) -> Caller {
    let groups = GROUPS.iter().enumerate().filter(|(bit, _)| choices[3] >> bit & 1 == 1);
    Caller::new(
        [PrincipalKind::User, PrincipalKind::Service, PrincipalKind::Token][choices[4] % 3],
        ["i/a", "i/b"][choices[4] / 3 % 2].into(),
        ["a", "b"][choices[5] % 2].into(),
        groups.map(|(_, group)| (*group).into()).collect(),
        [AuthMethod::Jwt, AuthMethod::Token][choices[5] / 2 % 2],
        choices[5] & 4 == 0,
    )
}

/// The cluster, two namespaces and four keys; the key `n` is in the namespace `n % 2`.
struct State {
    scopes: [Scope; 7],
    namespaces: [Namespace; 2],
    keys: [KeyName; 2],
    revision: u64,
}

struct Scope {
    level: ScopeLevel,
    rules: Rules,
    labels: BTreeMap<Label, Label>,
    /// For a namespace, whether it is frozen. For a key, whether it is exportable.
    flag: bool,
    is_policy_only: bool,
    revision: Revision,
}

impl State {
    fn new(rng: &mut TestRng) -> Self {
        use ScopeLevel::{Cluster, Key};
        let levels = [Cluster, ScopeLevel::Namespace, ScopeLevel::Namespace, Key, Key, Key, Key];
        let scopes = levels.map(|level| {
            let policies = (0..rng.below(6)).map(|_| rng.policy(level)).collect();
            let rules = Rules::new(Revision(0), policies, rng.groups());
            let labels = rng.labels();
            Scope {
                level,
                rules,
                labels,
                flag: false,
                is_policy_only: false,
                revision: Revision(0),
            }
        });
        let namespaces = ["n0", "n1"].map(|name| Namespace::new(name).unwrap());
        let keys = ["k0", "k1"].map(|name| KeyName::new(name).unwrap());
        Self { scopes, namespaces, keys, revision: 0 }
    }

    /// Randomly changes the policies or attributes of the cluster, the given namespace or the given
    /// key.
    fn change(&mut self, rng: &mut TestRng, namespace: usize, key: usize) {
        self.revision += 1;
        let scope = &mut self.scopes[rng.pick(&[0, 1 + namespace, 3 + key, 3 + key])];
        let mut policies = scope.rules.policies().to_vec();
        scope.revision = Revision(self.revision);
        match rng.below(5) {
            0 => policies.insert(rng.below(policies.len() + 1), rng.policy(scope.level)),
            1 if !policies.is_empty() => drop(policies.remove(rng.below(policies.len()))),
            _ => {
                scope.labels = rng.labels();
                (scope.flag, scope.is_policy_only) = (rng.below(4) == 0, rng.below(4) == 0);
                if scope.level == ScopeLevel::Key {
                    return;
                }
            }
        }
        scope.rules = Rules::new(scope.revision, policies, rng.groups());
    }

    fn query<'a>(&'a self, caller: &'a Caller, choices: &[usize; 17]) -> AccessQuery<'a> {
        let at = choices[0] % 4;
        let right = RIGHTS[choices[1] % RIGHTS.len()];
        let [cluster, space, own] = [0, 1 + at % 2, 3 + at].map(|at| &self.scopes[at]);
        let name = &self.namespaces[at % 2];
        let namespace = NamespaceFacts { name, is_frozen: space.flag, labels: &space.labels };
        let key = KeyFacts {
            former_name: None,
            id: KeyId([0xa0 + u8::try_from(at).unwrap(); 16]),
            name: &self.keys[at / 2],
            algorithm: Algorithm::Aes256Gcm,
            purpose: Purpose::EncryptDecrypt,
            is_exportable: own.flag,
            protection: Protection::Software,
            created_at: Time(0),
            labels: &own.labels,
            is_policy_only: own.is_policy_only,
            revision: own.revision,
        };
        let resource = match right.levels()[choices[2] % right.levels().len()] {
            ScopeLevel::Cluster => Resource::Cluster,
            ScopeLevel::Namespace => Resource::Namespace(namespace),
            ScopeLevel::Key if choices[2] % 10 == 9 => Resource::AbsentKey(namespace, key.name),
            ScopeLevel::Key => Resource::Key(namespace, key),
        };
        let role = |choice: usize| TokenRole::ALL.get(choice % 12).copied().into_iter().collect();
        let source =
            ["", "10.0.0.1", "::ffff:10.0.0.2", "192.0.2.1", "2001:db8::1"][choices[8] % 5];
        let aads: [&[u8]; 4] = [b"", b"a", b"\xff", br#"{"k":"v"}"#];
        let new_key = (
            [Algorithm::Ed25519, Algorithm::HmacSha256][choices[14] % 2],
            [Purpose::SignVerify, Purpose::Mac][choices[14] / 2 % 2],
            [Export::None, Export::Sealed][choices[15] % 2],
        );
        AccessQuery {
            caller,
            direct_roles: [role(choices[6]), role(choices[6] / 12)],
            is_recovery: choices[7] % 8 == 7,
            ownership: [
                crate::Ownership::Irrelevant,
                crate::Ownership::Owner,
                crate::Ownership::Other,
            ][choices[7] / 8 % 3],
            right,
            resource,
            rules: [cluster, space, own].map(|scope| Some(&scope.rules)),
            context: Context {
                source: source.parse().ok(),
                now: Time(choices[9] as u64 % 4_000),
                is_forwarded: choices[10] % 2 == 1,
                aad: aads[choices[11] % 4],
                version: [1, 1, 2][choices[12] % 3],
                is_sealed: choices[13] % 2 == 1,
                new_key: (!choices[15].is_multiple_of(5)).then_some(new_key),
                key: [None, Some(&NEW_KEYS[0]), Some(&NEW_KEYS[1])][choices[15] / 5 % 3],
                granted_roles: [Roles::default(), only(TokenRole::User)][choices[16] % 2],
                aws_action: None,
                aws_caller: [None, Some(&AWS_CALLERS[0]), Some(&AWS_CALLERS[1])]
                    [choices[12] / 3 % 3],
            },
        }
    }
}

/// A `SplitMix64` pseudo-random number generator.
struct TestRng(u64);

impl TestRng {
    fn below(&mut self, bound: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        usize::try_from((mixed ^ (mixed >> 31)) % bound as u64).unwrap()
    }

    fn pick<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.below(all.len())]
    }

    fn policy(&mut self, level: ScopeLevel) -> Arc<Policy> {
        if self.below(100) == 0 {
            return policy(level, 0, "unreadable");
        }
        let text: String = (0..=self.below(3)).map(|_| self.statement()).collect();
        let policy = policy(level, self.below(1_000), &text);
        assert!(policy.is_readable(), "{text}");
        policy
    }

    fn statement(&mut self) -> String {
        let effect = self.pick(&["permit", "permit", "permit", "forbid"]);
        let [principal, action, resource] = [PRINCIPALS, ACTIONS, RESOURCES]
            .map(|heads| if self.below(5) < 3 { "" } else { self.pick(heads) });
        let mut text =
            format!("{effect}(principal {principal}, action {action}, resource {resource})");
        for _ in 0..self.pick(&[0, 1, 1, 1, 2, 2]) {
            text.extend([self.pick(&["when {", "when {", "unless {"]), self.pick(CONDITIONS), "}"]);
        }
        text + ";"
    }

    fn groups(&mut self) -> Vec<(String, TokenRole)> {
        (0..self.below(3)).map(|_| (self.pick(GROUPS).into(), self.pick(TokenRole::ALL))).collect()
    }

    fn labels(&mut self) -> BTreeMap<Label, Label> {
        let (name, value) = self.pick(&[("env", "prod"), ("env", "test"), ("tier", "gold")]);
        labels(name, value)
    }
}
