//! Cedar's parser, within bounds.
//!
//! Cedar parses, prints and drops trees by recursion, and an overflow of the stack aborts the node. So
//! a text is bounded before it is parsed, it is parsed on a stack of its own, and only shallow trees
//! leave that stack.

use cedar_policy_core::ast::{self, Expr, ExprKind};
use cedar_policy_core::parser::{Loc, parse_policyset};
use miette::Diagnostic;
use model_types::limits::POLICY_TEXT_MAX;

/// Brackets of all kinds within each other.
const NESTING_MAX: usize = 32;
/// `a is T in b` becomes a tree that has `a` twice, so each one around another doubles all work.
const DOUBLINGS_MAX: u8 = 3;
/// Levels of the tree of a statement's conditions. A chain of `&&` or `||` has one for each link.
const DEPTH_MAX: usize = 128;
const MESSAGE_MAX: usize = 600;

/// Address space: only the pages that are touched take memory.
const OWN_STACK_BYTES: usize = 64 << 20;
/// What evaluation takes without optimisation, with a margin. Cedar errs with less than 100 KiB left.
const STACK_BYTES_BASE: usize = 384 << 10;
const STACK_BYTES_PER_LEVEL: usize = 64 << 10;

/// What is wrong with a text, and where.
#[derive(Clone, Debug, Eq, Ord, PartialEq, PartialOrd, thiserror::Error)]
#[error("at byte {offset}: {message}")]
pub struct Fault {
    /// In bytes from the start of the text.
    pub offset: u32,
    pub message: String,
}

impl Fault {
    /// Shortens a long message.
    pub fn new(offset: usize, message: impl Into<String>) -> Self {
        let mut message = message.into();
        if message.len() > MESSAGE_MAX {
            message.truncate(message.floor_char_boundary(MESSAGE_MAX));
            message.push_str("...");
        }
        Self { offset: offset.try_into().unwrap_or(u32::MAX), message }
    }

    /// With Cedar's label and help. `offset` is for an error that has no place.
    pub(crate) fn of_cedar(error: &dyn Diagnostic, offset: usize) -> Self {
        let label = error.labels().and_then(|mut labels| labels.next());
        let text = error.to_string();
        // The id is one that Cedar made up.
        let bare = text.strip_prefix("for policy `").and_then(|rest| rest.split_once("`, "));
        let mut parts = vec![bare.map_or(text.as_str(), |(_, rest)| rest).to_owned()];
        parts.extend(label.as_ref().and_then(|label| label.label()).map(str::to_owned));
        parts.extend(error.help().map(|help| help.to_string()));
        Self::new(label.map_or(offset, |label| label.offset()), parts.join("; "))
    }
}

/// A statement whose tree is within the bounds.
pub(crate) struct Parsed {
    pub(crate) cedar: ast::Policy,
    pub(crate) depth: usize,
}

/// At least one statement, in the order of the text.
pub(crate) fn parse(text: &str) -> Result<Vec<Parsed>, Vec<Fault>> {
    if text.len() > POLICY_TEXT_MAX {
        let message = format!("a policy has at most {POLICY_TEXT_MAX} bytes, got {}", text.len());
        return Err(vec![Fault::new(POLICY_TEXT_MAX, message)]);
    }
    bound_nesting(text.as_bytes()).map_err(|fault| vec![fault])?;
    on_own_stack(|| {
        let set = parse_policyset(text).map_err(|errors| {
            errors.iter().map(|error| Fault::of_cedar(error, 0)).collect::<Vec<_>>()
        })?;
        if let Some(offset) = set.templates().map(|template| start(template.loc())).min() {
            let message = "a policy must not be a template: replace ?principal and ?resource";
            return Err(vec![Fault::new(offset, message)]);
        }
        let mut statements: Vec<_> = set.into_policies().collect();
        if statements.is_empty() {
            return Err(vec![Fault::new(0, "a policy needs at least one `permit` or `forbid`")]);
        }
        statements.sort_by_key(|statement| start(statement.loc()));
        statements.into_iter().map(bound_depth).collect()
    })
}

pub(crate) fn start(place: Option<&Loc>) -> usize {
    place.map_or(0, Loc::start)
}

/// For parsing and validating.
pub(crate) fn on_own_stack<T>(work: impl FnOnce() -> T) -> T {
    stacker::grow(OWN_STACK_BYTES, work)
}

/// For evaluating trees of this depth, so that no result depends on the stack that the caller has left.
pub(crate) fn with_stack_for<T>(depth: usize, work: impl FnOnce() -> T) -> T {
    let bytes = STACK_BYTES_BASE + depth * STACK_BYTES_PER_LEVEL;
    stacker::maybe_grow(bytes, bytes, work)
}

/// Skips strings and comments as Cedar's lexer does.
fn bound_nesting(text: &[u8]) -> Result<(), Fault> {
    /// The most `is` around each other in the closed brackets within a bracket, and in all of it.
    #[derive(Clone, Copy, Default)]
    struct Doublings {
        inner: u8,
        all: u8,
    }
    let is_word = |byte: &u8| byte.is_ascii_alphabetic() || *byte == b'_';
    let (mut outer, mut here) = (Vec::new(), Doublings::default());
    let mut at = 0;
    while let Some(rest @ [first, ..]) = text.get(at..) {
        let mut length = 1;
        match first {
            b'"' => {
                while let Some(byte) = rest.get(length) {
                    length += if *byte == b'\\' { 2 } else { 1 };
                    if *byte == b'"' {
                        break;
                    }
                }
            }
            b'/' if rest.starts_with(b"//") => {
                length = rest.iter().take_while(|byte| !matches!(byte, b'\n' | b'\r')).count();
            }
            b'(' | b'[' | b'{' if outer.len() == NESTING_MAX => {
                return Err(Fault::new(at, format!("brackets nest at most {NESTING_MAX} deep")));
            }
            b'(' | b'[' | b'{' => outer.push(std::mem::take(&mut here)),
            b')' | b']' | b'}' => {
                let Doublings { inner, all } = outer.pop().unwrap_or_default();
                here = Doublings { inner: inner.max(here.all), all: all.max(here.all) };
            }
            // No operand of `is` reaches across these.
            b'&' | b'|' | b',' | b';' => here.inner = 0,
            _ if is_word(first) => {
                length = rest.iter().take_while(|b| is_word(b) || b.is_ascii_digit()).count();
                if &rest[..length] == b"is" {
                    here.all = here.all.max(here.inner + 1);
                }
                if here.all > DOUBLINGS_MAX {
                    return Err(Fault::new(at, format!("`is` nests at most {DOUBLINGS_MAX} deep")));
                }
            }
            _ => {}
        }
        at += length;
    }
    Ok(())
}

fn bound_depth(cedar: ast::Policy) -> Result<Parsed, Vec<Fault>> {
    let mut open: Vec<_> = cedar.non_scope_constraints().map(|all| (all, 1)).into_iter().collect();
    let mut depth = 0;
    while let Some((expression, level)) = open.pop() {
        depth = depth.max(level);
        open.extend(operands(expression).into_iter().map(|operand| (operand, level + 1)));
    }
    if depth > DEPTH_MAX {
        let message = format!(
            "conditions are at most {DEPTH_MAX} operators deep, got {depth}; use a set with \
             `contains`, or several statements"
        );
        return Err(vec![Fault::new(start(cedar.loc()), message)]);
    }
    Ok(Parsed { cedar, depth })
}

pub(crate) fn operands(expression: &Expr) -> Vec<&Expr> {
    match expression.expr_kind() {
        ExprKind::Lit(_) | ExprKind::Var(_) | ExprKind::Slot(_) | ExprKind::Unknown(_) => vec![],
        ExprKind::If { test_expr, then_expr, else_expr } => vec![test_expr, then_expr, else_expr],
        ExprKind::And { left, right }
        | ExprKind::Or { left, right }
        | ExprKind::BinaryApp { arg1: left, arg2: right, .. } => vec![left, right],
        ExprKind::UnaryApp { arg: expr, .. }
        | ExprKind::GetAttr { expr, .. }
        | ExprKind::HasAttr { expr, .. }
        | ExprKind::ExtHasAttr { expr, .. }
        | ExprKind::Like { expr, .. }
        | ExprKind::Is { expr, .. } => vec![expr],
        ExprKind::ExtensionFunctionApp { args: items, .. } | ExprKind::Set(items) => {
            items.iter().collect()
        }
        ExprKind::Record(fields) => fields.values().collect(),
    }
}
