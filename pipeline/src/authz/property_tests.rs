//! Tests that a state change between a request's authorization and its commit forces a retry if,
//! and only if, the change is relevant to that authorization.
//!
//! The tests run the real authorization code and state machine, and compare the outcome with an
//! independent model.

mod world;

use std::sync::Arc;

use model::*;
use model_types::{Action, Label, NodeId, OperationId, Scope, Span, TokenRole, Version};
use proptest::prelude::*;
use proptest::test_runner::{Config, RngSeed, TestRunner};
use tokio::time::Instant;

use self::world::{
    CREDENTIAL_TTL, CallerKind, MACHINE, SECRET, World, issuer_key, name, namespace, target,
};
use crate::authn::authenticator::{Authenticator, SourceCheck};
use crate::authz::tracking_view::{TrackingMode, TrackingView};
use crate::cache::AuthorizationCache;
use crate::{AuthorizationContext, RequestContext};

#[derive(Clone, Copy, Debug)]
enum Event {
    /// Adds a policy. The index selects the scope: the cluster, the request's namespace, the
    /// request's key, another namespace or another key.
    Policy(usize),
    GroupBinding(&'static str),
    Binding(CallerKind),
    Unbinding(CallerKind),
    Freeze(&'static str),
    Relabel(&'static str),
    PolicyOnly(&'static str),
    Disable(&'static str),
    RevokeToken(CallerKind),
    RevokePrincipal(CallerKind),
    RefuseCredential(CallerKind),
    RevokeMachine,
    RevokeSecret,
    IssuerKeys {
        are_new: bool,
    },
    DeleteIssuer,
    Renew(CallerKind),
    Time {
        is_over: bool,
    },
}

/// The request whose authorization decision is under test.
#[derive(Clone, Copy, Debug)]
struct TestRequest {
    caller: CallerKind,
    is_operation: bool,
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
        let caller_events = [
            Self::Binding,
            Self::Unbinding,
            Self::RevokeToken,
            Self::RevokePrincipal,
            Self::RefuseCredential,
            Self::Renew,
        ];
        all.extend(caller_events.iter().flat_map(|event| CallerKind::ALL.map(event)));
        all
    }

    fn affects(self, TestRequest { caller, is_operation, has_policies }: TestRequest) -> bool {
        let is_caller_or_parent =
            |it| it == caller || (it, caller) == (CallerKind::Token, CallerKind::Child);
        let has_issuer = matches!(caller, CallerKind::Session | CallerKind::External);
        match self {
            Self::Policy(scope) => scope < 3,
            Self::GroupBinding(namespace) | Self::Freeze(namespace) => namespace == "team",
            Self::Binding(it)
            | Self::Unbinding(it)
            | Self::RevokeToken(it)
            | Self::RevokePrincipal(it) => is_caller_or_parent(it),
            Self::RefuseCredential(it) => it == caller && has_issuer,
            // Any change to the key `k` invalidates a pending cryptographic operation on it. A
            // pending update of the key is invalidated only by changes that policies can see,
            // because the state machine checks the key's state itself.
            Self::Relabel(key) => key == "k" && (is_operation || has_policies),
            Self::Disable(key) => key == "k" && is_operation,
            Self::PolicyOnly(key) => key == "k",
            Self::RevokeMachine | Self::RevokeSecret => caller == CallerKind::Machine,
            Self::IssuerKeys { are_new } => are_new && has_issuer,
            Self::DeleteIssuer => has_issuer,
            Self::Renew(_) => false,
            Self::Time { is_over } => is_over,
        }
    }

    /// Applies the event to the state. Returns `false` if the event is impossible or is rejected.
    fn apply_to(self, world: &mut World) -> bool {
        let change = self.change(world);
        change.is_some_and(|change| world.run(Principal::Cluster, None, change).is_ok())
    }

    fn change(self, world: &mut World) -> Option<Change> {
        let label = Label::value(world.index.to_string()).unwrap();
        let amend =
            |key, patch, lifecycle| AmendKey { target: target(key), patch, life: lifecycle }.into();
        let expected = None;
        Some(match self {
            Self::Policy(scope) => policy(scope),
            Self::GroupBinding(namespace) => world.binding(
                RoleHolder::Group(name("idp"), label.as_str().into()),
                TokenRole::User,
                namespace,
            ),
            Self::Binding(caller) => {
                world.binding(RoleHolder::Principal(caller.principal()), TokenRole::Auditor, "team")
            }
            Self::Unbinding(caller) => {
                let holder = RoleHolder::Principal(caller.principal());
                let Binding { scope, id, .. } =
                    view::bindings_of(&world.records, &holder).unwrap().pop()?;
                DeleteBinding { scope, id, expected }.into()
            }
            Self::Freeze(it) => {
                FreezeNamespace { name: namespace(it), is_frozen: true, expected }.into()
            }
            Self::Relabel(key) => {
                let labels = [(label.clone(), Some(label))].into();
                amend(key, KeyPatch { labels, ..KeyPatch::default() }, LifecyclePatch::default())
            }
            Self::PolicyOnly(key) => {
                let lifecycle =
                    LifecyclePatch { policy_only: Edit::Set(true), ..LifecyclePatch::default() };
                amend(key, KeyPatch::default(), lifecycle)
            }
            Self::Disable(key) => DisableKey { target: target(key) }.into(),
            Self::RevokeToken(caller) => RevokeToken { id: caller.token() }.into(),
            Self::RevokePrincipal(caller) => RevokePrincipal {
                principal: caller.principal(),
                not_before: None,
                may_shorten: false,
            }
            .into(),
            Self::RefuseCredential(caller) => {
                RefuseCredential { digest: caller.digest(), until: world.now.plus(CREDENTIAL_TTL) }
                    .into()
            }
            Self::RevokeMachine => {
                RevokeMachine { namespace: namespace("team"), name: name("job"), expected }.into()
            }
            Self::RevokeSecret => RevokeSecret { machine: MACHINE, id: SECRET }.into(),
            Self::IssuerKeys { are_new } => {
                let Issuer { name, configured, .. } =
                    view::issuer(&world.records, &name("idp")).unwrap()?;
                let keys = are_new.then(|| vec![issuer_key(2)]);
                let by = NodeId(1);
                NoteKeys { name, configured, keys, fetch: JwksFetchAttempt { by, error: None } }
                    .into()
            }
            Self::DeleteIssuer => DeleteIssuer { name: name("idp"), expected }.into(),
            Self::Renew(caller) => {
                RenewToken { id: caller.token(), ttl: Span(CREDENTIAL_TTL.0 + 500) }.into()
            }
            Self::Time { is_over } => {
                world.now = world.now.plus(if is_over { CREDENTIAL_TTL } else { Span(1) });
                NoteGroups(Vec::new()).into()
            }
        })
    }
}

fn policy(scope: usize) -> Change {
    let key_scope = |key| Scope::Key(namespace("team"), target(key).name);
    let [team, other] = ["team", "other"].map(|it| Scope::Namespace(namespace(it)));
    let scope = [Scope::Cluster, team, key_scope("k"), other, key_scope("second")][scope].clone();
    let text = r#"forbid (principal, action == Action::"sign", resource);"#.into();
    let id = name("p");
    let description = String::new();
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

fn request_context(world: &World, case: TestRequest) -> RequestContext {
    let (progress, request_id, precondition, origin) = Default::default();
    RequestContext {
        action: if case.is_operation { Action::Encrypt } else { Action::UpdateKey },
        attributes: (&target("k").name).into(),
        attempt: 1,
        progress,
        credential: world.credential(case.caller),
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

/// Authorizes the test request and returns the records that were read to do so, or `None` if the
/// request is denied.
fn decide(world: &World, cache: &AuthorizationCache, case: TestRequest) -> Option<ReadSet> {
    let request = request_context(world, case);
    let mode = if case.is_operation { TrackingMode::Operation } else { TrackingMode::Change };
    let view = &TrackingView::new(&world.records, mode, world.now);
    let authenticator = Authenticator { cache, view, source: SourceCheck::At(None) };
    let caller = Arc::new(authenticator.authenticate(&request.credential).ok()?);
    let mut authz = AuthorizationContext::new(cache, view, &request, caller).unwrap();
    let mut read = |authz: &AuthorizationContext<'_>| {
        let key = authz.key(&target("k").name)?.expect("the test key exists");
        authz.version(key.id, Version::FIRST).map(drop)
    };
    authz.authorize_request(&[], &mut read).ok()?;
    Some(authz.take_read_set().unwrap())
}

/// Commits the test request, and returns whether the state machine found its earlier authorization
/// still valid.
fn commit(
    world: &mut World,
    case: TestRequest,
    read_set: ReadSet,
    decided_at: model_types::Time,
) -> bool {
    let request = request_context(world, case);
    let attribution = request.attribution(Vec::new());
    if case.is_operation {
        let entry = AuditedOperation {
            operation: request.operation,
            attribution,
            basis: 0,
            decided_at: Some(decided_at),
            intent: IntendedOutcome::Release,
            versions: Vec::new(),
            aad: None,
            again: None,
        };
        let uses = Uses { bases: vec![read_set], uses: vec![entry], ..Uses::default() };
        let Ok(Receipt::Verdicts(verdicts)) = world.run(Principal::Cluster, None, uses.into())
        else {
            panic!("a batch must return verdicts")
        };
        return verdicts.each == [CommitVerdict::Stands];
    }
    let patch = KeyPatch { description: Some("changed".into()), ..KeyPatch::default() };
    let by = read_set.by.clone();
    let change = UpdateKey { target: target("k"), patch };
    let attribution = Attribution { basis: Some(Box::new(read_set)), ..attribution };
    match world.run(by, Some(attribution), change.into()) {
        Ok(_) => true,
        Err(Reject::Superseded(_) | Reject::Revoked) => false,
        Err(other) => panic!("{other}"),
    }
}

/// Runs test cases that share one authorization cache. Cache entries are identified by record
/// revision (a Raft index), so each case must use different revisions or it would hit another
/// case's entries.
struct CaseRunner {
    initial_world: World,
    cache: AuthorizationCache,
    superseded: u32,
    released: u32,
}

impl CaseRunner {
    fn run_case(&mut self, case: TestRequest, events: &[Event]) {
        let mut world = self.initial_world.clone();
        self.initial_world.index += 10;
        assert!(!case.has_policies || Event::Policy(1).apply_to(&mut world));
        let read_set = decide(&world, &self.cache, case).expect("every test caller is authorized");
        let decided_at = world.now;
        let happened: Vec<_> = events.iter().filter(|event| event.apply_to(&mut world)).collect();
        let is_untouched = !happened.iter().any(|event| event.affects(case));
        let uncached = decide(&world, &AuthorizationCache::default(), case);
        assert_eq!(decide(&world, &self.cache, case), uncached, "{case:?} {happened:?}");
        let is_accepted = commit(&mut world, case, read_set, decided_at);
        assert_eq!(is_accepted, is_untouched, "{case:?} {happened:?}");
        assert!(!is_accepted || uncached.is_some(), "no longer permitted: {case:?} {happened:?}");
        *(if is_accepted { &mut self.released } else { &mut self.superseded }) += 1;
    }
}

#[test]
fn a_decision_is_invalidated_exactly_when_its_read_set_changed() {
    let first = World::new();
    let cache = AuthorizationCache::default();
    let runner = std::sync::Mutex::new(CaseRunner {
        initial_world: first,
        cache,
        superseded: 0,
        released: 0,
    });
    let kinds = [(true, false), (true, true), (false, false), (false, true)];
    let requests_for = |caller| {
        kinds.map(|(is_operation, has_policies)| TestRequest { caller, is_operation, has_policies })
    };
    let requests = CallerKind::ALL.map(requests_for).concat();
    for event in Event::all() {
        for case in &requests {
            runner.lock().unwrap().run_case(*case, &[event]);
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
    let result =
        TestRunner::new(config).run(&(prop::sample::select(requests), events), |(case, events)| {
            runner.lock().unwrap().run_case(case, &events);
            Ok(())
        });
    result.unwrap();
    let CaseRunner { superseded, released, .. } = runner.into_inner().unwrap();
    println!("FIGURE decisions superseded = {superseded}");
    println!("FIGURE decisions released = {released}");
}

#[test]
fn typed_and_raw_reads_produce_the_same_read_set() {
    let world = World::new();
    let team = namespace("team");
    let id = view::key(&world.records, &team, "k").unwrap().expect("the test key exists").id;
    for mode in [TrackingMode::Operation, TrackingMode::Change, TrackingMode::Off] {
        for (name, version) in [("k", Version::FIRST), ("absent", Version(9))] {
            let [typed, raw] = [(); 2].map(|()| TrackingView::new(&world.records, mode, world.now));
            assert_eq!(typed.key(&team, name).unwrap(), view::key(&raw, &team, name).unwrap());
            assert_eq!(
                typed.version(id, version).unwrap(),
                view::version(&raw, id, version).unwrap()
            );
            let entries = typed.take_entries();
            assert_eq!(entries, raw.take_entries(), "{mode:?}, {name}");
            assert!(mode != TrackingMode::Operation || entries.is_some_and(|it| it.len() == 2));
        }
    }
}
