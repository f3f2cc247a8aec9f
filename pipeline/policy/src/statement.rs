//! A Cedar `permit` or `forbid` statement and its static analysis.

use std::fmt;

use cedar_policy_core::ast::{self, BinaryOp, Expr, ExprKind, Literal, UnaryOp, ValueKind, Var};
use cedar_policy_core::evaluator::Evaluator;
use model_types::{Right, Scope, ScopeLevel};

use crate::attributes::AttributeSet;
use crate::caller::Caller;
use crate::entities::{EntityKind, parts};
use crate::groups::effect_group;
use crate::head::{self, PrincipalMatcher, ResourceMatcher};
use crate::resource::Resource;
use crate::rights::Rights;
use crate::syntax::{ParsedStatement, operands};

/// Whether a Cedar statement allows or denies the requests that it matches.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Effect {
    Permit,
    Forbid,
}

/// One parsed `permit` or `forbid` statement.
pub struct Statement {
    effect: Effect,
    principals: PrincipalMatcher,
    rights: Rights,
    pub(crate) resources: ResourceMatcher,
    /// The principals and groups that appear as literals in the statement's conditions.
    literals: Vec<PrincipalMatcher>,
    /// The groups of effects that the statement names, in its action constraint or its conditions.
    pub(crate) effect_groups: Vec<&'static str>,
    pub(crate) needs: EvaluationNeeds,
    pub(crate) cedar: ast::Policy,
}

/// The inputs and stack depth that are needed to evaluate a set of policy conditions.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct EvaluationNeeds {
    pub(crate) mentions: AttributeSet,
    /// The actions that appear as literals in the conditions.
    pub(crate) actions: Rights,
    /// The depth of the deepest condition expression, or 0 if there are no conditions.
    pub(crate) depth: usize,
}

impl EvaluationNeeds {
    pub(crate) fn union(self, other: Self) -> Self {
        Self {
            mentions: self.mentions | other.mentions,
            actions: self.actions.union(other.actions),
            depth: self.depth.max(other.depth),
        }
    }
}

impl Statement {
    pub(crate) fn new(ParsedStatement { cedar, depth }: ParsedStatement) -> Self {
        let mut needs = EvaluationNeeds { depth, ..EvaluationNeeds::default() };
        let mut literals = Vec::new();
        let mut effect_groups = head::effect_groups(cedar.action_constraint());
        let mut open = Vec::from_iter(cedar.non_scope_constraints());
        while let Some(expression) = open.pop() {
            if let Some(mentions) = mention(expression) {
                needs.mentions = needs.mentions | mentions;
            } else if let ExprKind::Lit(Literal::EntityUID(uid)) = expression.expr_kind() {
                match parts(uid) {
                    (Some(EntityKind::Principal(kind)), id) => {
                        literals.push(PrincipalMatcher::One(kind, id.into()));
                    }
                    (Some(EntityKind::Group), id) => {
                        literals.push(PrincipalMatcher::Group(None, id.into()));
                    }
                    (Some(EntityKind::Action), id) => {
                        effect_groups.extend(effect_group(id));
                        needs.actions = needs.actions.union(id.parse().into_iter().collect());
                    }
                    (Some(EntityKind::Resource(_)) | None, _) => {}
                }
            } else {
                open.extend(operands(expression));
            }
        }
        Self {
            effect: match cedar.effect() {
                ast::Effect::Permit => Effect::Permit,
                ast::Effect::Forbid => Effect::Forbid,
            },
            principals: PrincipalMatcher::new(cedar.principal_constraint().as_inner()),
            rights: head::rights(cedar.action_constraint()),
            resources: ResourceMatcher::new(cedar.resource_constraint().as_inner()),
            literals,
            effect_groups,
            needs,
            cedar,
        }
    }

    pub fn effect(&self) -> Effect {
        self.effect
    }

    pub fn principals(&self) -> &PrincipalMatcher {
        &self.principals
    }

    /// Whether the statement's action constraint matches `right`.
    pub fn matches_action(&self, right: Right) -> bool {
        self.rights.has(right)
    }

    pub fn rights(&self) -> impl Iterator<Item = Right> + use<> {
        self.rights.iter()
    }

    /// Whether the statement's principal constraint matches the caller. An unknown group membership
    /// matches only in a `forbid`.
    pub fn matches_principal(&self, caller: &Caller) -> bool {
        match self.effect {
            Effect::Permit => self.principals.matches(caller),
            Effect::Forbid => self.principals.may_match(caller),
        }
    }

    /// Whether the statement's conditions name a group.
    pub(crate) fn names_group(&self) -> bool {
        self.literals.iter().any(|literal| matches!(literal, PrincipalMatcher::Group(..)))
    }

    /// Whether the statement's resource constraint matches `resource`.
    pub fn matches_resource(&self, resource: &Resource<'_>) -> bool {
        self.resources.matches(resource)
    }

    /// Whether the statement has a `when` or `unless` clause.
    pub fn is_conditional(&self) -> bool {
        self.needs.depth > 0
    }

    /// Returns the request attributes that the statement's conditions read.
    pub fn mentions(&self) -> AttributeSet {
        self.needs.mentions.public()
    }

    /// Whether the statement's conditions name the caller or a group that the caller may be in.
    pub fn names_caller(&self, caller: &Caller) -> bool {
        self.literals.iter().any(|literal| literal.may_match(caller))
    }

    /// Whether this is a `forbid` that can apply to some callers but not to others.
    pub fn is_targeted_forbid(&self) -> bool {
        self.effect == Effect::Forbid
            && (self.principals != PrincipalMatcher::Any
                || self.mentions().contains(AttributeSet::PRINCIPAL))
    }

    /// Whether this is a `forbid` that names the principal, other than as an exception.
    pub fn restricts(&self, kind: crate::PrincipalKind, id: &str) -> bool {
        let mut is_named = self.principals == PrincipalMatcher::One(kind, id.into());
        // `is_exception` says whether a principal that an expression names is exempt from the statement.
        // Each negation reverses it, and it is `None` where the expression could have either effect.
        let conditions = self.cedar.non_scope_constraints();
        let mut open = Vec::from_iter(conditions.map(|condition| (condition, Some(false))));
        while let Some((expression, mut is_exception)) = open.pop() {
            let form = expression.expr_kind();
            if let ExprKind::Lit(Literal::EntityUID(uid)) = form {
                let is_principal = parts(uid) == (Some(EntityKind::Principal(kind)), id);
                is_named |= is_principal && is_exception != Some(true);
            } else if let ExprKind::UnaryApp { op: UnaryOp::Not, .. } = form {
                is_exception = is_exception.map(|is_exception| !is_exception);
            } else if matches!(form, ExprKind::If { .. }) || compares_conditions(expression) {
                is_exception = None;
            }
            open.extend(operands(expression).into_iter().map(|operand| (operand, is_exception)));
        }
        is_named && self.effect == Effect::Forbid
    }

    /// Returns the principals and groups that the statement names, in its principal constraint or
    /// its conditions.
    pub(crate) fn named(&self) -> impl Iterator<Item = &PrincipalMatcher> {
        self.literals.iter().chain([&self.principals])
    }

    /// Whether the statement can match any request for a resource at this level (cluster, namespace
    /// or key).
    pub(crate) fn reaches(&self, level: ScopeLevel) -> bool {
        self.resources.can_match(level)
            && self.rights().any(|right| right.levels().contains(&level))
    }

    /// Whether this Cedar statement could apply to requests for the action `right`, if its author
    /// added that action to the statement's list of actions.
    pub(crate) fn could_cover(&self, right: Right, scope: &Scope) -> bool {
        let levels =
            if right.is_cluster_scoped() { &[ScopeLevel::Cluster] } else { right.levels() };
        levels.iter().any(|level| *level >= scope.level() && self.resources.can_match(*level))
    }

    /// Evaluates the statement's conditions. Returns `None` on an evaluation error.
    pub(crate) fn evaluate(&self, evaluator: &Evaluator<'_>) -> Option<bool> {
        let Some(conditions) = self.cedar.non_scope_constraints() else { return Some(true) };
        let value = evaluator.interpret(conditions, self.cedar.env()).ok()?;
        if let ValueKind::Lit(Literal::Bool(holds)) = value.value { Some(holds) } else { None }
    }
}

/// Returns the request inputs that an expression reads, if it is `principal`, `context` or a
/// context attribute.
fn mention(expression: &Expr) -> Option<AttributeSet> {
    let is = |expression: &Expr, variable| matches!(expression.expr_kind(), ExprKind::Var(own) if *own == variable);
    if let ExprKind::GetAttr { expr, attr } | ExprKind::HasAttr { expr, attr } =
        expression.expr_kind()
    {
        is(expr, Var::Context).then(|| AttributeSet::from_name(attr))
    } else if let ExprKind::ExtHasAttr { expr, attrs } = expression.expr_kind() {
        is(expr, Var::Context).then(|| AttributeSet::from_name(attrs.first()))
    } else if is(expression, Var::Context) {
        Some(AttributeSet::WHOLE_CONTEXT)
    } else {
        is(expression, Var::Principal).then_some(AttributeSet::PRINCIPAL)
    }
}

/// Omits the Cedar syntax tree, because printing it recursively could overflow the stack.
impl fmt::Debug for Statement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Statement")
            .field("effect", &self.effect)
            .field("principals", &self.principals)
            .field("resources", &self.resources)
            .field("mentions", &self.mentions())
            .finish_non_exhaustive()
    }
}

/// Whether this is a comparison such as `(principal != a) == false`, which can negate its operand.
fn compares_conditions(expression: &Expr) -> bool {
    let is_condition = |operand: &Expr| {
        !matches!(operand.expr_kind(), ExprKind::Lit(Literal::EntityUID(_)) | ExprKind::Var(_))
    };
    matches!(expression.expr_kind(), ExprKind::BinaryApp { op: BinaryOp::Eq, arg1, arg2 }
        if is_condition(arg1) && is_condition(arg2))
}
