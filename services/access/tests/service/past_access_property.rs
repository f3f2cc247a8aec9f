//! Makes random access changes, sends a real request as every principal after each one, and compares
//! the results with what `who-can` says about past periods.

use std::cell::RefCell;
use std::collections::BTreeSet;

use access_service::TranslatedPolicy;
use access_service::messages::{AccessPeriod, Binding, WhoCould};
use gateway::requests;
use model::{Edit, KeyPatch, LifecyclePatch};
use model_types::TokenRole::{Admin, Auditor, Officer, User};
use model_types::{Algorithm, GrantId, Label, Purpose, Span};
use pipeline::{Error, RequestTarget};
use serde_json::json;
use service_fixture::{Caller, Random, TestNode, for_each_seed, key_name, name, new_key};
use values::Time;

use crate::issuer::TestIssuer;
use crate::machines::log_in;
use crate::support::{AccessRequests, on_key, parse, statement, token_id};

const STEPS: usize = 60;
const USERS: [(&str, &[&str]); 3] =
    [("ann", &["staff"]), ("bob", &["staff", "night"]), ("cy", &[])];
const GROUPS: [&str; 2] = ["group:corp/staff", "group:corp/night"];
const CONDITIONS: [&str; 8] = [
    "when { context.mfa }",
    r#"when { context.source.isInRange(ip("192.0.2.0/24")) }"#,
    r#"unless { context.source.isInRange(ip("192.0.2.0/24")) }"#,
    r#"when { resource is Key && resource.hasTag("tier") }"#,
    r#"when { resource is Key && resource.name == "k" }"#,
    r#"unless { principal in Group::"corp/staff" }"#,
    r#"when { principal is Token && principal.name == "even" }"#,
    "when { 9223372036854775807 + 1 > 0 }",
];

type Change = fn(&mut World<'_>, &mut Random) -> Result<(), Error>;

/// Each kind of change, and how often it is chosen.
const CHANGES: [(&str, usize, Change); 15] = [
    ("create a token", 3, create_token),
    ("create a machine", 1, create_machine),
    ("revoke", 1, revoke),
    ("renew", 1, renew),
    ("bind", 4, bind),
    ("unbind", 2, unbind),
    ("put a policy", 5, put_policy),
    ("delete a policy", 3, delete_policy),
    ("grant", 7, grant),
    ("revoke a grant", 2, revoke_grant),
    ("put an AWS policy", 2, put_key_policy),
    ("update the key", 2, update_key),
    ("rename the key", 1, rename_key),
    ("interrupt", 1, interrupt),
    ("rotate", 1, |world, _| world.root.rotate(&world.key).map(drop)),
];

struct World<'n> {
    node: &'n TestNode,
    issuer: TestIssuer<'n>,
    root: Caller<'n>,
    /// The key's present name.
    key: String,
    tokens: Vec<Caller<'n>>,
    machines: Vec<(String, Caller<'n>)>,
    bindings: Vec<(RequestTarget, Binding)>,
    policies: Vec<(usize, String)>,
    grants: Vec<values::Grant>,
    attempts: Vec<Attempt>,
}

#[derive(Debug)]
struct Attempt {
    at: Time,
    principal: String,
    is_authenticated: bool,
    succeeded: bool,
}

impl<'n> World<'n> {
    fn callers(&self, random: &mut Random) -> Vec<Caller<'n>> {
        let users = USERS.map(|(user, groups)| {
            self.issuer.user(user, json!({"groups": groups, "amr": [random.pick(&["mfa", "pwd"])]}))
        });
        let sessions = self.machines.iter().map(|(_, session)| session);
        let all = users.iter().chain(&self.tokens).chain(sessions).chain([&self.root]);
        all.map(|caller| caller.in_namespace("a")).collect()
    }

    fn caller(&self, random: &mut Random) -> Caller<'n> {
        let all = self.callers(random);
        random.pick(&all[..all.len() - 1]).clone()
    }

    fn subject(&self, random: &mut Random) -> String {
        if random.one_in(4) {
            (*random.pick(&GROUPS)).into()
        } else {
            self.caller(random).principal
        }
    }

    fn target(&self, level: usize) -> RequestTarget {
        [RequestTarget::Cluster, RequestTarget::Namespace, on_key(&self.key)][level].clone()
    }

    /// Changes happen on whole seconds, and requests between them.
    fn try_as_everyone(&mut self, random: &mut Random) {
        self.node.advance(Span(1_500));
        for caller in self.callers(random) {
            let source = *random.pick(&["192.0.2.9", "127.0.0.1"]);
            let result = caller.with_source(source).encrypt(&self.key);
            self.attempts.push(Attempt {
                at: Time(self.node.now().0),
                principal: caller.principal,
                is_authenticated: result.as_ref().err().and_then(Error::reason)
                    != Some("unauthenticated"),
                succeeded: result.is_ok(),
            });
        }
        self.node.advance(Span(1_500));
    }
}

fn create_token(world: &mut World<'_>, random: &mut Random) -> Result<(), Error> {
    let parent = random.one_in(2).then(|| random.pick(&world.tokens).clone());
    let roles = if random.one_in(3) { &[][..] } else { &[User] };
    let token = parent.as_ref().unwrap_or(&world.root).create_token_with(roles, |request| {
        request.new.name = (*random.pick(&["even", "odd"])).into();
        request.new.parent = parse(json!(parent.as_ref().map(|_| "self")));
        request.new.ttl = random.one_in(2).then_some(values::Span(60_000));
        request.new.source =
            parse(if random.one_in(5) { json!(["192.0.2.0/24"]) } else { json!([]) });
    })?;
    world.tokens.push(token);
    Ok(())
}

fn create_machine(world: &mut World<'_>, _: &mut Random) -> Result<(), Error> {
    let machine = format!("m{}", world.machines.len());
    world.root.create_machine(&machine)?;
    let (_, secret) = world.root.create_secret(&machine, json!({}))?;
    world.machines.push((machine, log_in(&world.root, &secret)?));
    Ok(())
}

fn revoke(world: &mut World<'_>, random: &mut Random) -> Result<(), Error> {
    let token = random.pick(&world.tokens);
    match random.below(3) {
        0 => world.root.revoke_token(token),
        1 => world.root.revoke_machine(&random.pick(&world.machines).0),
        _ => {
            let principal = *random.pick(&[&token.principal, "user:corp/cy"]);
            let not_before = random.one_in(2).then(|| Time(world.node.now().0 + 9_000));
            let asked = parse(json!({"principal": principal, "not_before": not_before}));
            world.root.send(&requests::RevokePrincipal { asked }).map(drop)
        }
    }
}

fn renew(world: &mut World<'_>, random: &mut Random) -> Result<(), Error> {
    let ttl = Some(values::Span(*random.pick(&[6_000, 60_000])));
    let mut expiring = world.tokens.clone();
    expiring.retain(|token| token.show_self().is_ok_and(|own| own.expires_at.is_some()));
    let id = token_id(&take(&mut expiring, random)?);
    world.root.send(&requests::RenewToken { id, ttl, may_shorten: true }).map(drop)
}

fn bind(world: &mut World<'_>, random: &mut Random) -> Result<(), Error> {
    let target = world.target(random.index(2));
    let binding = world.root.bind(
        target.clone(),
        &world.subject(random),
        *random.pick(&[User, User, Officer]),
    )?;
    world.bindings.push((target, binding));
    Ok(())
}

fn take<T>(items: &mut Vec<T>, random: &mut Random) -> Result<T, Error> {
    if items.is_empty() {
        return Err(Error::NotFound("a candidate".into()));
    }
    Ok(items.swap_remove(random.index(items.len())))
}

fn unbind(world: &mut World<'_>, random: &mut Random) -> Result<(), Error> {
    let (target, binding) = take(&mut world.bindings, random)?;
    world.root.unbind(target, &binding)
}

fn put_policy(world: &mut World<'_>, random: &mut Random) -> Result<(), Error> {
    let mut text = Vec::new();
    for _ in 0..=random.below(2) {
        let effect = *random.pick(&["permit", "permit", "forbid"]);
        let action = *random.pick(&["encrypt", "encrypt", "use_keys", "sign"]);
        let condition = if random.one_in(2) { "" } else { *random.pick(&CONDITIONS) };
        text.push(if random.one_in(4) {
            let kind = random.pick(&["", "is Token", "is User", "is Service"]);
            format!(
                r#"{effect}(principal {kind}, action in Action::"{action}", resource) {condition};"#
            )
        } else {
            statement(effect, &world.subject(random), action, condition)
        });
    }
    let level = random.index(3);
    let id = format!("p{}", "0".repeat(random.index(2)));
    world.root.put_policy(world.target(level), &id, &text.concat())?;
    world.policies.push((level, id));
    Ok(())
}

fn delete_policy(world: &mut World<'_>, random: &mut Random) -> Result<(), Error> {
    let (level, id) = take(&mut world.policies, random)?;
    world.root.delete_policy(world.target(level), &id)
}

fn grant(world: &mut World<'_>, random: &mut Random) -> Result<(), Error> {
    let parent = world.grants.last().filter(|_| random.one_in(2));
    let holder = world
        .callers(random)
        .into_iter()
        .find(|caller| parent.is_some_and(|grant| grant.grantee == caller.principal));
    let now = world.node.now().0;
    let new = parse(json!({
        "grantee": world.caller(random).principal,
        "operations": [random.pick(&["encrypt", "encrypt", "encrypt", "encrypt", "encrypt", "decrypt"]), "create_grant"],
        "parent": parent.map(|grant| &grant.id),
        "not_before": random.one_in(5).then_some(Time(now + 6_000)),
        "expires_at": random.one_in(4).then_some(Time(now + 30_000)),
        "constraints": random.one_in(5).then(|| json!({"source": ["192.0.2.0/24"]})),
    }));
    // Most principals have nothing to grant, so choose among those whose last request succeeded.
    let mut able = world.callers(random);
    able.retain(|caller| {
        world
            .attempts
            .iter()
            .rfind(|attempt| attempt.principal == caller.principal)
            .is_none_or(|last| last.succeeded)
    });
    let grantor = holder.map_or_else(|| take(&mut able, random), Ok)?;
    world
        .grants
        .push(grantor.send(&requests::CreateGrant { name: key_name(&world.key), new })?.value);
    Ok(())
}

fn revoke_grant(world: &mut World<'_>, random: &mut Random) -> Result<(), Error> {
    let id = GrantId::parse(&take(&mut world.grants, random)?.id).unwrap();
    world.root.send(&requests::RevokeGrant { name: key_name(&world.key), id }).map(drop)
}

fn put_key_policy(world: &mut World<'_>, random: &mut Random) -> Result<(), Error> {
    const ROOT: &str = "arn:aws:iam::111122223333:root";
    let arn = |caller: &Caller<'_>| format!("arn:aws:iam::111122223333:user/{}", caller.principal);
    let rule = |effect: &str, principal: &str, action: &str| json!({"Effect": effect, "Principal": {"AWS": principal}, "Action": action, "Resource": "*"});
    let mut statements = vec![rule(
        "Allow",
        &if random.one_in(3) { arn(&world.root) } else { ROOT.into() },
        "kms:*",
    )];
    for _ in 0..random.below(3) {
        let named = arn(&world.caller(random));
        let effect = *random.pick(&["Allow", "Allow", "Deny"]);
        let principal = *random.pick(&[&named, &named, "*", ROOT]);
        let mut statement = rule(effect, principal, "kms:Encrypt");
        match random.below(5) {
            0 => statement["Condition"] = json!({"IpAddress": {"aws:SourceIp": "192.0.2.0/24"}}),
            1 => statement["Condition"] = json!({"StringEquals": {"aws:PrincipalArn": named}}),
            2 => statement["Condition"] = json!({"StringNotEquals": {"aws:PrincipalArn": named}}),
            _ => {}
        }
        statements.push(statement);
    }
    let document = json!({"Version": "2012-10-17", "Statement": statements}).to_string();
    let parsed =
        policy::Document::parse(&document, (Algorithm::Aes256Gcm, Purpose::EncryptDecrypt), None);
    let policy::Translation { policies, is_policy_only } = parsed.unwrap().translate().unwrap();
    let policy = TranslatedPolicy { document, policies, is_policy_only };
    world.root.send(&requests::PutPolicyDocument { name: key_name(&world.key), policy }).map(drop)
}

fn update_key(world: &mut World<'_>, random: &mut Random) -> Result<(), Error> {
    let tier = Label::name("tier").unwrap();
    let patch = KeyPatch {
        labels: [(tier.clone(), random.one_in(2).then_some(tier))].into(),
        ..KeyPatch::default()
    };
    let mut life = LifecyclePatch::default();
    if random.one_in(2) {
        life.policy_only = Edit::Set(random.one_in(3));
    }
    world
        .root
        .send(&requests::UpdateKey {
            name: key_name(&world.key),
            patch,
            life,
            accept_exposure: None,
        })
        .map(drop)
}

/// Lets a new key with a permissive policy take the name, and then enables the old key again.
fn rename_key(world: &mut World<'_>, _: &mut Random) -> Result<(), Error> {
    let root = &world.root;
    let old = root.show_key("k")?.key;
    if world.key != "k" {
        return Err(Error::WrongState("the key is renamed already".into()));
    }
    root.send(&requests::ScheduleKeyDestruction {
        name: old.name.clone(),
        after: None,
        force: true,
    })?;
    root.send(&requests::ReleaseKeyName { name: old.name.clone() })?;
    root.create_key(new_key("k"))?;
    world.key = old.generated_name().to_string();
    root.send(&requests::CancelKeyDestruction { name: old.generated_name() })?;
    root.send(&requests::EnableKey { name: old.generated_name() })?;
    root.put_policy(on_key("k"), "p", &statement("permit", "user:corp/cy", "encrypt", "")).map(drop)
}

/// Stops many principals at once for a short time.
fn interrupt(world: &mut World<'_>, random: &mut Random) -> Result<(), Error> {
    let root = world.root.clone();
    let key = key_name(&world.key);
    match random.below(3) {
        0 => {
            root.send(&requests::FreezeNamespace {})?;
            world.try_as_everyone(random);
            root.send(&requests::ThawNamespace {}).map(drop)
        }
        1 => {
            root.send(&requests::DisableKey { name: key.clone() })?;
            world.try_as_everyone(random);
            root.send(&requests::EnableKey { name: key }).map(drop)
        }
        _ => {
            root.send(&requests::DeleteIssuer { name: name("corp") })?;
            world.try_as_everyone(random);
            world.issuer.put(&json!({})).map(drop)
        }
    }
}

impl Attempt {
    fn is_in(&self, period: &AccessPeriod) -> bool {
        (period.from..=period.to).contains(&self.at)
    }

    /// Whether `subject` is the principal itself or one of its groups.
    fn is_named_by(&self, subject: &str) -> bool {
        let own = USERS.iter().filter(|(user, _)| self.principal == format!("user:corp/{user}"));
        subject == self.principal
            || (self.is_authenticated
                && own
                    .flat_map(|(_, groups)| *groups)
                    .any(|group| subject == format!("group:corp/{group}")))
    }

    fn is_covered_by(&self, subject: &str) -> bool {
        let principal = self.principal.replace("machine:", "service:");
        self.is_named_by(subject)
            || subject.strip_suffix('*').is_some_and(|kind| principal.starts_with(kind))
    }
}

#[test]
fn past_periods_agree_with_real_requests() {
    let seeds = std::env::var("PAST_ACCESS_SEEDS").map_or(6, |count| count.parse().unwrap());
    let applied = RefCell::new(BTreeSet::new());
    let certain = RefCell::new(BTreeSet::new());
    for_each_seed(seeds, &|random| {
        let node = TestNode::start();
        node.advance(Span(1_000 - node.now().0 % 1_000));
        let root = node.root().namespace_with_key("a");
        // An admin cannot read the audit log, so the answers cannot simply repeat what succeeded.
        let admin = root.cluster_token(&[Admin]).in_namespace("a");
        let auditor = root.create_token(&[Auditor]).unwrap();
        let mut world = World {
            node: &node,
            issuer: TestIssuer::register(&node),
            key: "k".into(),
            tokens: vec![root.create_token(&[User]).unwrap()],
            root,
            machines: Vec::new(),
            bindings: Vec::new(),
            policies: Vec::new(),
            grants: Vec::new(),
            attempts: Vec::new(),
        };
        create_machine(&mut world, random).unwrap();
        let weighted: Vec<_> =
            CHANGES.iter().flat_map(|change| std::iter::repeat_n(change, change.1)).collect();
        for _ in 0..STEPS {
            let (kind, _, change) = random.pick(&weighted);
            let result = change(&mut world, random);
            println!("{}: {kind}: {result:?}", Time(node.now().0));
            applied.borrow_mut().extend(result.ok().map(|()| *kind));
            world.try_as_everyone(random);
        }

        for round in 0..10 {
            let mut bounds = [(); 2].map(|()| random.pick(&world.attempts).at);
            bounds.sort();
            let [from, to] = if round == 0 { [Time(0), Time::MAX] } else { bounds };
            let question = WhoCould {
                action: "encrypt".into(),
                key: world.key.clone(),
                from: Some(from),
                to: Some(to),
            };
            let periods = admin.who_could(&question).unwrap().periods;
            assert!(
                periods.iter().all(|period| from <= period.from
                    && period.from <= period.to
                    && period.to <= to)
            );
            for attempt in world.attempts.iter().filter(|attempt| (from..=to).contains(&attempt.at))
            {
                let listed: Vec<_> = periods
                    .iter()
                    .filter(|period| {
                        attempt.is_in(period) && attempt.is_covered_by(&period.principal)
                    })
                    .collect();
                assert!(!attempt.succeeded || !listed.is_empty(), "{attempt:?} is missing");
                for period in listed
                    .iter()
                    .filter(|period| !period.conditional && attempt.is_named_by(&period.principal))
                {
                    assert!(attempt.succeeded, "{attempt:?} failed during {period:?}");
                    certain
                        .borrow_mut()
                        .insert(period.through.split(' ').next().unwrap().to_owned());
                }
            }
            for period in auditor.who_could(&question).unwrap().periods {
                let was_used = world.attempts.iter().any(|attempt| {
                    attempt.succeeded
                        && attempt.is_in(&period)
                        && attempt.is_covered_by(&period.principal)
                });
                let is_collective =
                    period.principal.starts_with("group:") || period.principal.ends_with('*');
                assert!(period.used.map_or(is_collective, |used| used == was_used), "{period:?}");
            }
        }
    });
    if std::env::var("TEST_SEED").is_err() {
        assert_eq!(applied.into_inner(), CHANGES.map(|(kind, ..)| kind).into());
        assert_eq!(Vec::from_iter(certain.into_inner()), ["AWS", "grant", "policy", "role"]);
    }
}
