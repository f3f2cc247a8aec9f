//! Enforces a key's AWS policy document.
//!
//! A request that AWS has an operation for is decided by that operation's action. Any other request
//! is decided by the actions that have its effects, so that a `Deny` holds for every route.

mod actions;
mod cedar;
mod conditions;
mod document;

use std::sync::{Arc, OnceLock};

use model::PolicyDocument;
use model_types::limits::{KEY_POLICIES_MAX, POLICY_DOCUMENT_MAX, POLICY_TEXT_MAX};
use model_types::{Algorithm, AwsAction, Purpose, Right, RightGroup, Scope};

use self::actions::ActionSet;
pub use self::cedar::Translation;
use self::conditions::Expression;
pub use self::document::Document;
use self::document::{DocumentStatement, Subject, has_context};
use crate::attributes::AttributeSet;
use crate::entities::RequestEntities;
use crate::head::PrincipalMatcher;
use crate::partial::Case;
use crate::policy::Policy;
use crate::query::AccessQuery;
use crate::rules::PolicyMatch;
use crate::statement::{Effect, Statement};
use crate::syntax;

/// Why a key policy cannot be enforced. The messages are those of the AWS API.
#[derive(Debug, Eq, PartialEq, thiserror::Error)]
pub enum InvalidKeyPolicy {
    #[error("{0}")]
    Malformed(String),
    #[error("A key policy must have at most {POLICY_DOCUMENT_MAX} bytes.")]
    TooLong,
    #[error(
        "In Cedar, the policy must fit into {KEY_POLICIES_MAX} policies of {POLICY_TEXT_MAX} bytes: \
         name fewer principals or conditions."
    )]
    TooLarge,
}

impl From<String> for InvalidKeyPolicy {
    fn from(reason: String) -> Self {
        Self::Malformed(reason)
    }
}

impl From<&str> for InvalidKeyPolicy {
    fn from(reason: &str) -> Self {
        Self::Malformed(reason.to_owned())
    }
}

/// A stored key policy, ready to be evaluated.
#[derive(Debug)]
pub struct KeyPolicy {
    statements: Vec<KeyStatement>,
    pub(crate) allows_root: bool,
    /// How the document appears among the reasons for a decision.
    pub(crate) permit: PolicyMatch,
    pub(crate) forbid: PolicyMatch,
}

#[derive(Debug)]
struct KeyStatement {
    allows: bool,
    names_root: bool,
    principals: Vec<PrincipalMatcher>,
    /// For each condition on the caller: the principals that it names, and whether it is negated.
    caller_tests: Vec<(Vec<PrincipalMatcher>, bool)>,
    actions: ActionSet,
    with_context: Test,
    without_context: Test,
}

/// The condition of a statement.
#[derive(Debug)]
enum Test {
    Known(bool),
    /// Cedar needs entities to evaluate a condition. These conditions read only the request's
    /// context, so the entities are built once and reused.
    Cedar(Box<(Statement, OnceLock<RequestEntities>)>),
}

/// What a key policy says about a request.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum KeyPolicyRuling {
    /// A `Deny` applies. It binds every caller.
    Denied,
    /// An `Allow` names the caller.
    Allowed,
    /// Roles and other policies decide.
    Deferred,
    /// No `Allow` applies, so roles cannot permit the request. A grant still can.
    NotAllowed,
}

/// A ruling, with the attributes that it depends on and the cost of its evaluation.
#[derive(Clone, Copy, Debug)]
pub struct KeyPolicyDecision {
    pub ruling: KeyPolicyRuling,
    /// The request attributes that the ruling may depend on.
    pub mentions: AttributeSet,
    /// The number of conditions that Cedar evaluated.
    pub evaluated: u32,
}

/// The AWS actions to look up in the policy for one request.
struct NeededActions {
    /// Each of these must be allowed.
    all: ActionSet,
    /// Whether AWS has an action for the request's permission, so that an `Allow` can grant it.
    is_grantable: bool,
    /// Whether the request is an update whose effects are not known yet. They are checked later, so
    /// only a `Deny` of every kind of update applies now.
    is_any_update: bool,
}

impl KeyPolicy {
    /// Prepares the stored document of the key `scope`.
    pub fn load(
        scope: &Scope,
        text: &str,
        kind: (Algorithm, Purpose),
    ) -> Result<Self, InvalidKeyPolicy> {
        let document = Document::parse_with_repeats(text, kind, None)?;
        let policy = Arc::new(Policy::document(scope.clone(), PolicyDocument::policy_id(0), text));
        let reason = |effect| PolicyMatch { policy: Arc::clone(&policy), effect, erred: false };
        Ok(Self {
            statements: document
                .statements
                .iter()
                .map(KeyStatement::new)
                .collect::<Result<_, _>>()?,
            allows_root: document.allows_root(),
            permit: reason(Effect::Permit),
            forbid: reason(Effect::Forbid),
        })
    }

    /// Whether the ruling can differ between two callers.
    pub fn names_principals(&self) -> bool {
        let mut principals = self.statements.iter().flat_map(|statement| &statement.principals);
        principals.any(|principal| *principal != PrincipalMatcher::Any)
            || self.statements.iter().any(|statement| !statement.caller_tests.is_empty())
    }

    /// The principals that the statements or their conditions name.
    pub fn principals(&self) -> impl Iterator<Item = &PrincipalMatcher> {
        self.statements.iter().flat_map(|statement| {
            statement.caller_tests.iter().flat_map(|(named, _)| named).chain(&statement.principals)
        })
    }

    pub fn decide(&self, query: &AccessQuery<'_>) -> KeyPolicyDecision {
        self.decide_assuming(query, None)
    }

    /// With a `case`, the conditions on the request are not evaluated. They are assumed to turn out in
    /// the caller's favour, or against them.
    pub(crate) fn decide_assuming(
        &self,
        query: &AccessQuery<'_>,
        case: Option<Case>,
    ) -> KeyPolicyDecision {
        let mut decision = KeyPolicyDecision {
            ruling: KeyPolicyRuling::Deferred,
            mentions: AttributeSet::default(),
            evaluated: 0,
        };
        // Auditors must see who has access, and `recover-access` must end a lockout.
        if query.right.is_in(&[RightGroup::ReadAccess])
            || (query.is_recovery && query.right.is_access_control())
        {
            return decision;
        }
        let needed = NeededActions::new(query.right, query.context.aws_action);
        let mut is_denied = false;
        let mut for_caller = ActionSet::default();
        let mut for_roles = ActionSet::default();
        for statement in &self.statements {
            let is_relevant = if statement.allows {
                statement.actions.intersects(needed.all)
            } else {
                needed.is_denied_by(statement.actions)
            };
            if !is_relevant {
                continue;
            }
            let is_named = statement.principals.iter().any(|named| named.matches(query.caller));
            if !(is_named || statement.names_root) || !statement.holds(query, case, &mut decision) {
                continue;
            }
            if !statement.allows {
                is_denied = true;
            } else if is_named {
                for_caller = for_caller.union(statement.actions);
            } else {
                for_roles = for_roles.union(statement.actions);
            }
        }
        if is_denied {
            decision.ruling = KeyPolicyRuling::Denied;
        } else if !for_caller.union(for_roles).includes(needed.all) {
            decision.ruling = KeyPolicyRuling::NotAllowed;
        } else if needed.is_grantable && for_caller.includes(needed.all) {
            decision.ruling = KeyPolicyRuling::Allowed;
        }
        decision
    }
}

impl NeededActions {
    /// `named` is the AWS action that the caller requested, if several actions need `right`.
    fn new(right: Right, named: Option<AwsAction>) -> Self {
        if let Some(action) = named.filter(|action| action.right() == right) {
            return Self {
                all: [action].into_iter().collect(),
                is_grantable: true,
                is_any_update: false,
            };
        }
        let own = AwsAction::needing(right).next();
        let by_effect = right.effects().iter().filter_map(|effect| effect.aws_action());
        // In AWS, only `DeleteImportedKeyMaterial` needs this permission. Destroying a version is
        // permanent, so a `Deny` of `ScheduleKeyDeletion` must cover it too.
        let is_like_aws = own.is_some() && right != Right::ScheduleVersionDestruction;
        let is_any_update = right == Right::UpdateKey;
        let all = if is_any_update {
            ActionSet::needing(right)
        } else {
            by_effect.filter(|_| !is_like_aws).chain(own).collect()
        };
        Self { all, is_grantable: own.is_some(), is_any_update }
    }

    fn is_denied_by(&self, denied: ActionSet) -> bool {
        if self.is_any_update {
            denied.includes(self.all)
        } else {
            denied.is_all() || denied.intersects(self.all)
        }
    }
}

impl KeyStatement {
    fn new(statement: &DocumentStatement) -> Result<Self, InvalidKeyPolicy> {
        let named = statement.subjects.iter().filter(|subject| **subject != Subject::Root);
        let matcher = |subject: &Subject| {
            let entity = subject.cedar_entity();
            entity.map_or(PrincipalMatcher::Any, |(kind, id)| PrincipalMatcher::One(kind, id))
        };
        let caller_tests = statement
            .caller_tests
            .iter()
            .map(|test| (test.subjects.iter().map(matcher).collect(), test.is_negated));
        Ok(Self {
            allows: statement.allows,
            names_root: statement.subjects.contains(&Subject::Root),
            principals: named.map(matcher).collect(),
            caller_tests: caller_tests.collect(),
            actions: statement.actions,
            with_context: Test::new(&statement.with_context)?,
            without_context: Test::new(&statement.without_context)?,
        })
    }

    /// Evaluates the condition. If that fails, a `Deny` applies and an `Allow` does not.
    fn holds(
        &self,
        query: &AccessQuery<'_>,
        case: Option<Case>,
        decision: &mut KeyPolicyDecision,
    ) -> bool {
        let passes = |(named, is_negated): &(Vec<PrincipalMatcher>, bool)| {
            named.iter().any(|principal| principal.matches(query.caller)) != *is_negated
        };
        if !self.caller_tests.iter().all(passes) {
            return false;
        }
        match if has_context(query.right) { &self.with_context } else { &self.without_context } {
            Test::Known(holds) => *holds,
            Test::Cedar(_) if case.is_some() => self.allows == (case == Some(Case::Best)),
            Test::Cedar(condition) => {
                let (test, entities) = &**condition;
                let entities = entities.get_or_init(|| query.entities(test.needs));
                decision.mentions = decision.mentions | test.mentions();
                decision.evaluated += 1;
                query
                    .with_evaluator(entities, test.needs, |evaluator| test.evaluate(evaluator))
                    .unwrap_or(!self.allows)
            }
        }
    }
}

impl Test {
    fn new(expression: &Expression) -> Result<Self, InvalidKeyPolicy> {
        let condition = match expression {
            Expression::Known(holds) => return Ok(Self::Known(*holds)),
            Expression::Cedar(condition) => condition,
        };
        let parsed =
            syntax::parse(&format!("permit(principal,action,resource)when{{{condition}}};"));
        let parsed = parsed.ok().and_then(|mut statements| statements.pop());
        let statement = Statement::new(parsed.ok_or(InvalidKeyPolicy::TooLarge)?);
        Ok(Self::Cedar(Box::new((statement, OnceLock::new()))))
    }
}

/// Describes why a stored document is not enforced as it is written, if that is so. A node reads
/// the document only if its key `has_rules`.
pub fn stored_document_problem(
    text: &str,
    kind: (Algorithm, Purpose),
    has_rules: bool,
) -> Option<String> {
    let is_ignored = |document: &Document| {
        !has_rules && document.translate().is_ok_and(|translation| !translation.policies.is_empty())
    };
    let reason = match Document::parse(text, kind, None) {
        Ok(document) if is_ignored(&document) => {
            "An earlier release stored it without rules.".into()
        }
        Ok(_) => return None,
        Err(error) => error.to_string(),
    };
    Some(format!("its AWS key policy is not enforced in full, so put it again. {reason}"))
}
