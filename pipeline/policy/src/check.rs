//! Validates a Cedar policy before it is stored.

use std::sync::LazyLock;

use cedar_policy_core::ast::{EntityUID, PolicySet};
use cedar_policy_core::extensions::Extensions;
use cedar_policy_core::fuzzy_match::fuzzy_search;
use cedar_policy_core::parser::Loc;
use cedar_policy_core::validator::typecheck::{PolicyCheck, Typechecker};
use cedar_policy_core::validator::{ValidationError, ValidationMode, Validator, ValidatorSchema};
use model_types::{Namespace, Scope, ScopeLevel};

use crate::caller::PrincipalKind;
use crate::entities::{CLUSTER_ID, EntityKind, parts};
use crate::head::{PrincipalMatcher, is_id};
use crate::resource::LEVELS;
use crate::statement::Statement;
use crate::syntax::{self, PolicyDiagnostic, on_own_stack, start};

/// Strongroom's Cedar schema, in Cedar schema syntax.
pub const SCHEMA: &str = include_str!("strongroom.cedarschema");

const DIAGNOSTICS_MAX: usize = 16;
/// The Cedar validation level. Conditions may read attributes of the request's own entities, but
/// not of referenced or literal entities.
const VALIDATION_LEVEL: u32 = 1;

pub(crate) static VALIDATOR: LazyLock<Validator> = LazyLock::new(|| {
    let parsed = ValidatorSchema::from_cedarschema_str(SCHEMA, Extensions::all_available());
    Validator::new(parsed.expect("the built-in schema is valid").0)
});

/// Validates a policy and returns at most 16 errors, in source order.
///
/// Cedar checks each statement against every action. That takes milliseconds, and far longer in the
/// worst case, so do not call this on an async worker thread.
pub fn check(scope: &Scope, text: &str) -> Result<(), Vec<PolicyDiagnostic>> {
    let mut diagnostics = match syntax::parse(text) {
        Ok(statements) => on_own_stack(|| {
            let each = statements
                .into_iter()
                .flat_map(|item| check_statement(scope, text, &Statement::new(item)));
            each.take(DIAGNOSTICS_MAX).collect()
        }),
        Err(diagnostics) => diagnostics,
    };
    diagnostics.sort();
    diagnostics.dedup();
    diagnostics.truncate(DIAGNOSTICS_MAX);
    if diagnostics.is_empty() { Ok(()) } else { Err(diagnostics) }
}

fn check_statement(scope: &Scope, text: &str, statement: &Statement) -> Vec<PolicyDiagnostic> {
    let cedar = &statement.cedar;
    let offset = start(cedar.loc());
    let mut diagnostics = schema_errors(statement);
    for uid in [
        cedar.principal_constraint().as_inner().get_euid(),
        cedar.resource_constraint().as_inner().get_euid(),
    ]
    .into_iter()
    .flatten()
    {
        let offset = uid.loc().map_or(offset, Loc::start);
        diagnostics.extend(
            impossible_entity(scope, uid).map(|message| PolicyDiagnostic::new(offset, message)),
        );
    }
    // Reject a policy that spells a machine id with string escapes. The privilege-escalation check
    // finds the policies that name a machine by plain text search, and would miss this one.
    let is_hidden = |named: &PrincipalMatcher| matches!(named, PrincipalMatcher::One(PrincipalKind::Service, id) if id.starts_with("machine/") && !text.contains(&**id));
    if statement.named().any(is_hidden) {
        diagnostics
            .push(PolicyDiagnostic::new(offset, "write the id of a machine without escapes"));
    }
    // Report that a Cedar statement can never match a request only if there is no other error.
    // Another error would probably be the real cause.
    if diagnostics.is_empty() {
        diagnostics.extend(
            never_applies(scope, statement).map(|message| PolicyDiagnostic::new(offset, message)),
        );
    }
    for (name, annotation) in cedar.annotations() {
        if !matches!(name.as_ref(), "id" | "description") {
            let message = format!("the only annotations are @id and @description, got @{name}");
            diagnostics.push(PolicyDiagnostic::new(
                annotation.loc.as_ref().map_or(offset, Loc::start),
                message,
            ));
        }
    }
    diagnostics.sort();
    // Cedar reports the same error once for each action and principal type.
    diagnostics.dedup_by_key(|diagnostic| diagnostic.offset);
    diagnostics
}

fn schema_errors(statement: &Statement) -> Vec<PolicyDiagnostic> {
    let is_not_only_on_keys = statement.reaches(ScopeLevel::Key)
        && (statement.reaches(ScopeLevel::Namespace) || statement.reaches(ScopeLevel::Cluster));
    let diagnostic = |error: &ValidationError| {
        let mut diagnostic = PolicyDiagnostic::from_cedar(error, start(statement.cedar.loc()));
        if let ValidationError::UnrecognizedActionId(unknown) = error
            && let Some(at) = diagnostic.message.find("did you mean")
        {
            diagnostic.message.replace_range(at.., &nearest_action(&unknown.actual_action_id));
        }
        if is_not_only_on_keys && matches!(error, ValidationError::UnsafeAttributeAccess(_)) {
            diagnostic.message.push_str(
                " (if it is about keys only, write `resource is Key` in the head: some of its \
                 actions apply to a namespace or the cluster)",
            );
        }
        diagnostic
    };
    // Stop early if there are many type errors. The full validator would build hundreds of errors
    // for every action, which takes seconds.
    let types = Typechecker::new(VALIDATOR.schema(), ValidationMode::Strict);
    for (_, check) in types.typecheck_by_request_env(statement.cedar.template()) {
        if let PolicyCheck::Fail(errors) | PolicyCheck::Irrelevant(errors, _) = check
            && errors.len() >= DIAGNOSTICS_MAX
        {
            return errors.iter().map(diagnostic).collect();
        }
    }
    let set = PolicySet::singleton(statement.cedar.clone());
    let result = VALIDATOR.validate_with_level(&set, ValidationMode::Strict, VALIDATION_LEVEL);
    result.validation_errors().map(diagnostic).collect()
}

/// Suggests the closest action name. Cedar's own suggestion is poor, because it compares the bare
/// id with fully qualified names, and it is not deterministic.
fn nearest_action(unknown: &str) -> String {
    let mut all: Vec<_> = VALIDATOR.schema().action_ids().map(|it| it.name().to_string()).collect();
    all.sort();
    format!("did you mean `{}`?", fuzzy_search(unknown, &all).unwrap_or_default())
}

/// Returns an error message if a policy attached to `scope` names a Cedar entity that can never
/// occur in the requests that the policy applies to.
pub(crate) fn impossible_entity(scope: &Scope, uid: &EntityUID) -> Option<String> {
    let (kind, id) = parts(uid);
    match kind? {
        EntityKind::Principal(PrincipalKind::Token) => (!is_id(id)).then(|| {
            "a Token is named by its id of 32 lower-case hexadecimal digits; for its name use \
             principal.name in a condition"
                .into()
        }),
        EntityKind::Resource(ScopeLevel::Key) => (!is_id(id)).then(|| {
            "a Key is named by its id of 32 lower-case hexadecimal digits; for its name use \
             resource.name in a condition"
                .into()
        }),
        EntityKind::Resource(ScopeLevel::Cluster) => {
            (id != CLUSTER_ID).then(|| format!("the only Cluster is Cluster::\"{CLUSTER_ID}\""))
        }
        EntityKind::Resource(ScopeLevel::Namespace) => match scope.namespace() {
            Some(own) => (own != id).then(|| {
                format!("a policy of the namespace {own} never applies to another namespace")
            }),
            None => {
                Namespace::new(id).err().map(|error| format!("the name of a Namespace {error}"))
            }
        },
        EntityKind::Principal(PrincipalKind::User | PrincipalKind::Service) | EntityKind::Group => {
            binding_syntax_hint(id).map(Into::into)
        }
        EntityKind::Action => None,
    }
}

/// Returns a hint if a Cedar entity id has a prefix such as `user:`. Role bindings use such
/// prefixes but Cedar ids do not, so a `forbid` with this id would never match.
fn binding_syntax_hint(id: &str) -> Option<&'static str> {
    if ["user:", "service:", "group:"].iter().any(|kind| id.starts_with(kind)) {
        return Some("in a policy, leave out the kind and its colon: \"<issuer>/<subject>\"");
    }
    let is_by_name = id.strip_prefix("machine/").is_some_and(|machine| !is_id(machine));
    (is_by_name || id.starts_with("machine:")).then_some(
        "a machine is Service::\"machine/<id>\", with its id of 32 lower-case hexadecimal digits",
    )
}

/// Returns an error message if the statement's principal, action and resource constraints match no
/// request in `scope`.
fn never_applies(scope: &Scope, statement: &Statement) -> Option<String> {
    let reason = if *statement.principals() == PrincipalMatcher::Unsatisfiable {
        "a principal is a User, a Service or a Token; for a Group write `principal in`".into()
    } else if statement.rights().next().is_none() {
        "it names no action; for a group of actions write `action in`".into()
    } else if !LEVELS.into_iter().any(|level| level >= scope.level() && statement.reaches(level)) {
        format!("none of its actions applies to a resource that it names in the scope {scope}")
    } else {
        return None;
    };
    Some(format!("this statement never applies: {reason}"))
}
