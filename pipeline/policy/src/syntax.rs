//! Runs the Cedar parser with limits on size and nesting.
//!
//! Cedar parses, prints and drops syntax trees recursively, and a stack overflow aborts the node.
//! So the text's nesting is checked first, parsing runs on a separate large stack, and only shallow
//! trees are returned.

use cedar_policy_core::ast::{self, Expr, ExprKind};
use cedar_policy_core::parser::{Loc, parse_policyset};
use miette::Diagnostic;
use model_types::limits::POLICY_TEXT_MAX;

/// The maximum nesting depth of parentheses, brackets and braces in a policy.
const NESTING_MAX: usize = 32;
/// The maximum nesting of `is` operators. Cedar expands `a is T in b` to a tree with two copies of
/// `a`, so each level doubles the work.
const IS_NESTING_MAX: u8 = 3;
/// The maximum depth of a statement's condition tree. Each operator in a chain of `&&` or `||` adds
/// a level.
const DEPTH_MAX: usize = 128;
const MESSAGE_MAX: usize = 600;

/// The stack size for parsing and validation. Only the pages that are touched use memory.
const OWN_STACK_BYTES: usize = 64 << 20;
/// The stack space needed to evaluate a Cedar condition, before adding space for each nesting
/// level. It is sized for debug builds, and includes the 100 KiB that Cedar requires to remain
/// free.
const STACK_BYTES_BASE: usize = 384 << 10;
const STACK_BYTES_PER_LEVEL: usize = 64 << 10;

/// An error or warning about a policy, with its position in the text.
#[derive(Clone, Debug, Eq, Ord, PartialEq, PartialOrd, thiserror::Error)]
#[error("at byte {offset}: {message}")]
pub struct PolicyDiagnostic {
    /// The byte offset in the policy text.
    pub offset: u32,
    pub message: String,
}

impl PolicyDiagnostic {
    /// Creates a diagnostic, truncating a long message.
    pub fn new(offset: usize, message: impl Into<String>) -> Self {
        let mut message = message.into();
        if message.len() > MESSAGE_MAX {
            message.truncate(message.floor_char_boundary(MESSAGE_MAX));
            message.push_str("...");
        }
        Self { offset: offset.try_into().unwrap_or(u32::MAX), message }
    }

    /// Converts a Cedar error, including its label and help text. `offset` is used if the error has
    /// no location.
    pub(crate) fn from_cedar(error: &dyn Diagnostic, offset: usize) -> Self {
        let label = error.labels().and_then(|mut labels| labels.next());
        let text = error.to_string();
        // Strip the policy id that Cedar generated, which means nothing to the user.
        let bare = text.strip_prefix("for policy `").and_then(|rest| rest.split_once("`, "));
        let mut parts = vec![bare.map_or(text.as_str(), |(_, rest)| rest).to_owned()];
        parts.extend(label.as_ref().and_then(|label| label.label()).map(str::to_owned));
        parts.extend(error.help().map(|help| help.to_string()));
        Self::new(label.map_or(offset, |label| label.offset()), parts.join("; "))
    }
}

/// A parsed Cedar statement whose depth is within the limit.
pub(crate) struct ParsedStatement {
    pub(crate) cedar: ast::Policy,
    pub(crate) depth: usize,
}

/// Parses a policy into its statements, in source order. Fails if there are none.
pub(crate) fn parse(text: &str) -> Result<Vec<ParsedStatement>, Vec<PolicyDiagnostic>> {
    if text.len() > POLICY_TEXT_MAX {
        let message =
            format!("a policy must have at most {POLICY_TEXT_MAX} bytes, got {}", text.len());
        return Err(vec![PolicyDiagnostic::new(POLICY_TEXT_MAX, message)]);
    }
    check_nesting(text.as_bytes()).map_err(|diagnostic| vec![diagnostic])?;
    on_own_stack(|| {
        let set = parse_policyset(text).map_err(|errors| {
            errors.iter().map(|error| PolicyDiagnostic::from_cedar(error, 0)).collect::<Vec<_>>()
        })?;
        if let Some(offset) = set.templates().map(|template| start(template.loc())).min() {
            let message = "a policy must not be a template: replace ?principal and ?resource";
            return Err(vec![PolicyDiagnostic::new(offset, message)]);
        }
        let mut statements: Vec<_> = set.into_policies().collect();
        if statements.is_empty() {
            return Err(vec![PolicyDiagnostic::new(
                0,
                "a policy needs at least one `permit` or `forbid`",
            )]);
        }
        statements.sort_by_key(|statement| start(statement.loc()));
        statements.into_iter().map(check_depth).collect()
    })
}

pub(crate) fn start(location: Option<&Loc>) -> usize {
    location.map_or(0, Loc::start)
}

/// Runs `work` on a separate large stack, for Cedar's recursive parser and validator.
pub(crate) fn on_own_stack<T>(work: impl FnOnce() -> T) -> T {
    stacker::grow(OWN_STACK_BYTES, work)
}

/// Runs `work` with enough stack to evaluate expressions of this depth, so that results never
/// depend on the caller's remaining stack.
pub(crate) fn with_stack_for<T>(depth: usize, work: impl FnOnce() -> T) -> T {
    let bytes = STACK_BYTES_BASE + depth * STACK_BYTES_PER_LEVEL;
    stacker::maybe_grow(bytes, bytes, work)
}

/// Checks the nesting limits before parsing. Skips strings and comments in the same way as Cedar's
/// lexer.
fn check_nesting(text: &[u8]) -> Result<(), PolicyDiagnostic> {
    /// Tracks how deeply Cedar's `is` operators are nested inside the pair of brackets being
    /// scanned. `inner` is the maximum depth in nested brackets that have already closed, and `all`
    /// is the maximum overall.
    #[derive(Clone, Copy, Default)]
    struct IsNesting {
        inner: u8,
        all: u8,
    }
    let is_word = |byte: &u8| byte.is_ascii_alphabetic() || *byte == b'_';
    let mut outer = Vec::new();
    let mut current = IsNesting::default();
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
                return Err(PolicyDiagnostic::new(
                    at,
                    format!("brackets nest too deeply: the limit is {NESTING_MAX} levels"),
                ));
            }
            b'(' | b'[' | b'{' => outer.push(std::mem::take(&mut current)),
            b')' | b']' | b'}' => {
                let IsNesting { inner, all } = outer.pop().unwrap_or_default();
                current = IsNesting { inner: inner.max(current.all), all: all.max(current.all) };
            }
            // An operand of `is` cannot extend across these separators, so reset the nesting count.
            b'&' | b'|' | b',' | b';' => current.inner = 0,
            _ if is_word(first) => {
                length = rest.iter().take_while(|b| is_word(b) || b.is_ascii_digit()).count();
                if &rest[..length] == b"is" {
                    current.all = current.all.max(current.inner + 1);
                }
                if current.all > IS_NESTING_MAX {
                    return Err(PolicyDiagnostic::new(
                        at,
                        format!("`is` nests at most {IS_NESTING_MAX} deep"),
                    ));
                }
            }
            _ => {}
        }
        at += length;
    }
    Ok(())
}

fn check_depth(cedar: ast::Policy) -> Result<ParsedStatement, Vec<PolicyDiagnostic>> {
    let mut open: Vec<_> = cedar.non_scope_constraints().map(|all| (all, 1)).into_iter().collect();
    let mut depth = 0;
    while let Some((expression, level)) = open.pop() {
        depth = depth.max(level);
        open.extend(operands(expression).into_iter().map(|operand| (operand, level + 1)));
    }
    if depth > DEPTH_MAX {
        let message = format!(
            "conditions must be at most {DEPTH_MAX} operators deep, got {depth}; use a set with \
             `contains`, or several statements"
        );
        return Err(vec![PolicyDiagnostic::new(start(cedar.loc()), message)]);
    }
    Ok(ParsedStatement { cedar, depth })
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
