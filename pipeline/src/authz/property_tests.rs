//! Tests that a concurrent change invalidates an authorization decision exactly when it affects it.
//!
//! The real pipeline builds the read set and the real state machine validates it. The expected
//! result comes from an independent model that does not use read sets.

mod world;

use std::sync::Arc;

use model::*;
use model_types::{Action, Label, NodeId, OperationId, Scope, Span, TokenRole, Version};
use proptest::prelude::*;
use proptest::test_runner::{Config, RngSeed, TestRunner};
use tokio::time::Instant;

use self::world::{LIFE, MACHINE, SECRET, Who, World, issuer_key, name, namespace, target};
use crate::authn::authenticator::{Authenticating, Source};
use crate::authz::tracking_view::{Noted, Noting};
use crate::cache::Derived;
use crate::{Invocation, Sight};

#[derive(Clone, Copy, Debug)]
enum Event {
    /// Adds a policy. The index selects the scope: the cluster, the request's namespace, the
    /// request's key, another namespace or another key.
    Policy(usize),
    GroupBinding(&'static str),
    Binding(Who),
    Unbinding(Who),
    Freeze(&'static str),
    Relabel(&'static str),
    PolicyOnly(&'static str),
    Disable(&'static str),
    RevokeToken(Who),
    RevokePrincipal(Who),
    RefuseCredential(Who),
    RevokeMachine,
    RevokeSecret,
    IssuerKeys {
        are_new: bool,
    },
    DeleteIssuer,
    Renew(Who),
    Time {
        is_over: bool,
    },
}

/// The request whose authorization decision is under test.
#[derive(Clone, Copy, Debug)]
struct Asked {
    who: Who,
    is_use: bool,
    has_policies: bool,
}

impl Event {
    fn all() -> Vec<Self> {
        let mut all = vec![Self::RevokeMachine, Self::RevokeSecret, Self::DeleteIssuer];
        all.extend((0..5).map(Self::Policy));
        all.extend(
            ["team", "other"].iter().flat_map(|it| [Self::GroupBinding(it), Self::Freeze(it)]),
        );
        for key in ["k", "second"] {
            all.extend([Self::Relabel(key), Self::PolicyOnly(key), Self::Disable(key)]);
        }
        for flag in [false, true] {
            all.extend([Self::IssuerKeys { are_new: flag }, Self::Time { is_over: flag }]);
        }
        let of_callers = [
            Self::Binding,
            Self::Unbinding,
            Self::RevokeToken,
            Self::RevokePrincipal,
            Self::RefuseCredential,
            Self::Renew,
        ];
        all.extend(of_callers.iter().flat_map(|event| Who::ALL.map(event)));
        all
    }

    fn bears_on(self, Asked { who, is_use, has_policies }: Asked) -> bool {
        let is_in_line = |it| it == who || (it, who) == (Who::Token, Who::Child);
        let has_issuer = matches!(who, Who::Session | Who::Vouched);
        match self {
            Self::Policy(scope) => scope < 3,
            Self::GroupBinding(namespace) | Self::Freeze(namespace) => namespace == "team",
            Self::Binding(it)
            | Self::Unbinding(it)
            | Self::RevokeToken(it)
            | Self::RevokePrincipal(it) => is_in_line(it),
            Self::RefuseCredential(it) => it == who && has_issuer,
            // A change checks its key's state when it is applied, so only policy inputs are in its
            // read set.
            Self::Relabel(key) => key == "k" && (is_use || has_policies),
            Self::Disable(key) => key == "k" && is_use,
            Self::PolicyOnly(key) => key == "k",
            Self::RevokeMachine | Self::RevokeSecret => who == Who::Machine,
            Self::IssuerKeys { are_new } => are_new && has_issuer,
            Self::DeleteIssuer => has_issuer,
            Self::Renew(_) => false,
            Self::Time { is_over } => is_over,
        }
    }

    /// Applies the event to the state. Returns `false` if the event is impossible or is rejected.
    fn happen(self, world: &mut World) -> bool {
        let change = self.change(world);
        change.is_some_and(|change| world.run(Principal::Cluster, None, change).is_ok())
    }

    fn change(self, world: &mut World) -> Option<Change> {
        let label = Label::value(world.index.to_string()).unwrap();
        let amend = |key, patch, life| AmendKey { target: target(key), patch, life }.into();
        let expected = None;
        Some(match self {
            Self::Policy(scope) => policy(scope),
            Self::GroupBinding(namespace) => world.binding(
                Holder::Group(name("idp"), label.as_str().into()),
                TokenRole::User,
                namespace,
            ),
            Self::Binding(who) => {
                world.binding(Holder::Principal(who.principal()), TokenRole::Auditor, "team")
            }
            Self::Unbinding(who) => {
                let holder = Holder::Principal(who.principal());
                let Binding { scope, id, .. } =
                    view::bindings_of(&world.records, &holder).unwrap().pop()?;
                DeleteBinding { scope, id, expected }.into()
            }
            Self::Freeze(it) => {
                FreezeNamespace { name: namespace(it), is_frozen: true, expected }.into()
            }
            Self::Relabel(key) => {
                let labels = [(label.clone(), Some(label))].into();
                amend(key, KeyPatch { labels, ..KeyPatch::default() }, LifePatch::default())
            }
            Self::PolicyOnly(key) => {
                let life = LifePatch { policy_only: Edit::Set(true), ..LifePatch::default() };
                amend(key, KeyPatch::default(), life)
            }
            Self::Disable(key) => DisableKey { target: target(key) }.into(),
            Self::RevokeToken(who) => RevokeToken { id: who.token() }.into(),
            Self::RevokePrincipal(who) => {
                RevokePrincipal { principal: who.principal(), not_before: None, may_shorten: false }
                    .into()
            }
            Self::RefuseCredential(who) => {
                RefuseCredential { digest: who.digest(), until: world.now.plus(LIFE) }.into()
            }
            Self::RevokeMachine => {
                RevokeMachine { namespace: namespace("team"), name: name("job"), expected }.into()
            }
            Self::RevokeSecret => RevokeSecret { machine: MACHINE, id: SECRET }.into(),
            Self::IssuerKeys { are_new } => {
                let Issuer { name, configured, .. } =
                    view::issuer(&world.records, &name("idp")).unwrap()?;
                let (keys, by) = (are_new.then(|| vec![issuer_key(2)]), NodeId(1));
                NoteKeys { name, configured, keys, fetch: Fetch { by, error: None } }.into()
            }
            Self::DeleteIssuer => DeleteIssuer { name: name("idp"), expected }.into(),
            Self::Renew(who) => RenewToken { id: who.token(), ttl: Span(LIFE.0 + 500) }.into(),
            Self::Time { is_over } => {
                world.now = world.now.plus(if is_over { LIFE } else { Span(1) });
                NoteGroups(Vec::new()).into()
            }
        })
    }
}

fn policy(scope: usize) -> Change {
    let of_key = |key| Scope::Key(namespace("team"), target(key).name);
    let [team, other] = ["team", "other"].map(|it| Scope::Namespace(namespace(it)));
    let scope = [Scope::Cluster, team, of_key("k"), other, of_key("second")][scope].clone();
    let text = r#"forbid (principal, action == Action::"sign", resource);"#.into();
    let (id, description) = (name("p"), String::new());
    PutPolicy {
        scope,
        id,
        text,
        description,
        only_forbids: true,
        singles_out: false,
        expected: None,
    }
    .into()
}

fn invocation(world: &World, asked: Asked) -> Invocation {
    let (progress, request_id, precondition, origin) = Default::default();
    Invocation {
        action: if asked.is_use { Action::Encrypt } else { Action::UpdateKey },
        about: (&target("k").name).into(),
        attempt: 1,
        progress,
        credential: world.credential(asked.who),
        request_id,
        operation: OperationId(world.fresh_id()),
        namespace: namespace("team"),
        deadline: Instant::now(),
        dry_run: false,
        precondition,
        idempotency: None,
        stale: false,
        origin,
    }
}

/// Authorizes the request and returns its read set, or `None` if the request is denied.
fn decide(world: &World, derived: &Derived, asked: Asked) -> Option<Basis> {
    let invocation = invocation(world, asked);
    let noted = if asked.is_use { Noted::ForUse } else { Noted::ForChange };
    let view = &Noting::new(&world.records, noted, world.now);
    let authenticating = Authenticating { derived, view, source: Source::At(None) };
    let caller = Arc::new(authenticating.caller(&invocation.credential).ok()?);
    let mut sight = Sight::new(derived, view, &invocation, caller).unwrap();
    let look = |sight: &Sight<'_>| {
        let key = sight.key(&target("k").name)?.expect("it is there");
        sight.version(key.id, Version::FIRST)
    };
    sight.admit(&[], look).ok()?;
    Some(sight.basis().unwrap())
}

/// Commits the request and returns whether the state machine accepted its read set.
fn commit(world: &mut World, asked: Asked, basis: Basis, decided_at: model_types::Time) -> bool {
    let invocation = invocation(world, asked);
    let attribution = invocation.attribution(Vec::new());
    if asked.is_use {
        let one = Use {
            operation: invocation.operation,
            attribution,
            basis: 0,
            decided_at: Some(decided_at),
            intent: Intent::Release,
            versions: Vec::new(),
            aad: None,
            again: None,
        };
        let uses = Uses { bases: vec![basis], uses: vec![one], ..Uses::default() };
        let Ok(Receipt::Verdicts(verdicts)) = world.run(Principal::Cluster, None, uses.into())
        else {
            panic!("a batch is answered with verdicts")
        };
        return verdicts.each == [Verdict::Stands];
    }
    let patch = KeyPatch { description: Some("changed".into()), ..KeyPatch::default() };
    let (by, change) = (basis.by.clone(), UpdateKey { target: target("k"), patch });
    let attribution = Attribution { basis: Some(Box::new(basis)), ..attribution };
    match world.run(by, Some(attribution), change.into()) {
        Ok(_) => true,
        Err(Reject::Superseded(_) | Reject::Revoked) => false,
        Err(other) => panic!("{other}"),
    }
}

/// Runs test cases that share one authorization cache. The cache is keyed by revision, so each case
/// must use different revisions.
struct Rounds {
    first: World,
    derived: Derived,
    superseded: u32,
    released: u32,
}

impl Rounds {
    fn play(&mut self, asked: Asked, events: &[Event]) {
        let mut world = self.first.clone();
        self.first.index += 10;
        assert!(!asked.has_policies || Event::Policy(1).happen(&mut world));
        let basis = decide(&world, &self.derived, asked).expect("every test caller is authorized");
        let decided_at = world.now;
        let happened: Vec<_> = events.iter().filter(|event| event.happen(&mut world)).collect();
        let is_untouched = !happened.iter().any(|event| event.bears_on(asked));
        let afresh = decide(&world, &Derived::default(), asked);
        assert_eq!(decide(&world, &self.derived, asked), afresh, "{asked:?} {happened:?}");
        let stands = commit(&mut world, asked, basis, decided_at);
        assert_eq!(stands, is_untouched, "{asked:?} {happened:?}");
        assert!(!stands || afresh.is_some(), "no longer permitted: {asked:?} {happened:?}");
        *(if stands { &mut self.released } else { &mut self.superseded }) += 1;
    }
}

#[test]
fn every_anchor_that_changed_supersedes_and_none_changed_releases() {
    let (first, derived) = (World::new(), Derived::default());
    let rounds = std::sync::Mutex::new(Rounds { first, derived, superseded: 0, released: 0 });
    let kinds = [(true, false), (true, true), (false, false), (false, true)];
    let of = |who| kinds.map(|(is_use, has_policies)| Asked { who, is_use, has_policies });
    let requests = Who::ALL.map(of).concat();
    for event in Event::all() {
        for asked in &requests {
            rounds.lock().unwrap().play(*asked, &[event]);
        }
    }
    let cases = std::env::var("ANCHOR_ROUNDS").map_or(500, |it| it.parse().unwrap());
    let config = Config {
        cases,
        rng_seed: RngSeed::Fixed(18),
        failure_persistence: None,
        ..Config::default()
    };
    let events = prop::collection::vec(prop::sample::select(Event::all()), 0..5);
    let played = TestRunner::new(config).run(
        &(prop::sample::select(requests), events),
        |(asked, events)| {
            rounds.lock().unwrap().play(asked, &events);
            Ok(())
        },
    );
    played.unwrap();
    let Rounds { superseded, released, .. } = rounds.into_inner().unwrap();
    println!("FIGURE decisions superseded = {superseded}");
    println!("FIGURE decisions released = {released}");
}

#[test]
fn a_key_and_a_version_are_noted_alike_by_either_way_of_reading_them() {
    let world = World::new();
    let team = namespace("team");
    let id = view::key(&world.records, &team, "k").unwrap().expect("it is there").id;
    for noted in [Noted::ForUse, Noted::ForChange, Noted::Nothing] {
        for (name, version) in [("k", Version::FIRST), ("absent", Version(9))] {
            let [short, plain] = [(); 2].map(|()| Noting::new(&world.records, noted, world.now));
            assert_eq!(short.key(&team, name).unwrap(), view::key(&plain, &team, name).unwrap());
            assert_eq!(
                short.version(id, version).unwrap(),
                view::version(&plain, id, version).unwrap()
            );
            let anchors = short.take_anchors();
            assert_eq!(anchors, plain.take_anchors(), "{noted:?}, {name}");
            assert!(noted != Noted::ForUse || anchors.is_some_and(|it| it.len() == 2));
        }
    }
}
