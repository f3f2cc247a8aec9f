//! Finds conditions that test for a value or an attribute that no request has.

use cedar_policy_core::ast::{BinaryOp, Expr, ExprKind, Literal, Var};
use model_types::{
    Algorithm, AuthMethod, Export, KeyName, Label, Protection, Purpose, Right, Scope, TokenRole,
};

use super::expression::{Term, argument_of, attribute, compared, entity, string, variable};
use crate::attributes::AttributeSet;
use crate::check::impossible_entity;
use crate::entities::{EntityKind, parts};
use crate::syntax::PolicyDiagnostic;

const PRINCIPAL_ATTRIBUTES: [&str; 3] = ["issuer", "subject", "name"];
const RESOURCE_ATTRIBUTES: [&str; 7] =
    ["name", "algorithm", "purpose", "exportable", "protection", "created_at", "frozen"];

pub(super) fn check(scope: &Scope, term: &Term<'_>) -> Vec<PolicyDiagnostic> {
    let pairs = compared(term.expression).into_iter();
    let messages = pairs.filter_map(|(subject, literal)| never_equal(subject, literal));
    let messages = messages.chain(never_true(scope, term.expression));
    messages.map(|message| PolicyDiagnostic::new(term.offset, message)).collect()
}

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "only a few kinds of Cedar expressions matter here"
)]
fn never_true(scope: &Scope, expression: &Expr) -> Option<String> {
    match expression.expr_kind() {
        ExprKind::Lit(Literal::EntityUID(uid)) => impossible_entity(scope, uid),
        ExprKind::HasAttr { expr, attr } => unknown_attribute(variable(expr)?, attr),
        ExprKind::ExtHasAttr { expr, attrs } => unknown_attribute(variable(expr)?, attrs.first()),
        ExprKind::BinaryApp { op: BinaryOp::HasTag, arg1, arg2 } => {
            unknown_tag(variable(arg1)?, string(arg2)?)
        }
        ExprKind::Like { expr, pattern } => {
            let (variable, name) = attribute(expr)?;
            let reason = if let Some(values) = possible_values(variable, name) {
                let matches = values.iter().any(|value| pattern.wildcard_match(value));
                (!matches).then(|| format!("its values are {}", values.join(", ")))?
            } else if (variable, name) == (Var::Resource, "name") {
                let error = KeyName::check(&pattern.to_string().replace('*', "a")).err()?;
                format!("{error}, and `*` is the only wildcard")
            } else {
                return None;
            };
            Some(format!("{variable}.{name} is never like \"{pattern}\": {reason}"))
        }
        _ => (attribute(expression)? == (Var::Context, "break_glass"))
            .then(|| "context.break_glass is always false".into()),
    }
}

fn unknown_attribute(variable: Var, name: &str) -> Option<String> {
    let exists = match variable {
        Var::Principal => PRINCIPAL_ATTRIBUTES.contains(&name),
        Var::Resource => RESOURCE_ATTRIBUTES.contains(&name),
        Var::Context => name == "break_glass" || !AttributeSet::from_name(name).is_empty(),
        Var::Action => false,
    };
    let tip = if variable == Var::Resource {
        "for a label, use `hasTag`"
    } else {
        "`policy schema` lists the attributes"
    };
    (!exists).then(|| format!("no {variable} has the attribute {name:?}; {tip}"))
}

fn unknown_tag(variable: Var, name: &str) -> Option<String> {
    if variable != Var::Resource {
        return Some(format!("no {variable} has tags: only keys and namespaces have labels"));
    }
    (name.contains('=') || Label::name(name).is_err()).then(|| {
        format!("`hasTag` takes the name of a label, got {name:?}; `getTag` returns its value")
    })
}

fn never_equal(subject: &Expr, literal: &Expr) -> Option<String> {
    if let Some((variable, uid)) = variable(subject).zip(entity(literal)) {
        let (kind, id) = parts(uid);
        let is_group = kind? == EntityKind::Group
            || (kind? == EntityKind::Action && id.parse::<Right>().is_err());
        return is_group
            .then(|| format!("no {variable} equals a group: write `{variable} in {uid}`"));
    }
    let (variable, name) = attribute(subject)?;
    let reason = match (variable, name, literal.expr_kind()) {
        (Var::Context, "version", ExprKind::Lit(Literal::Long(..1))) => {
            "versions begin at 1".into()
        }
        (Var::Context, "source", _) => {
            let (address, prefix) = string(argument_of("ip", literal)?)?.split_once('/')?;
            let host_prefix = if address.contains(':') { "128" } else { "32" };
            (prefix != host_prefix).then(|| "for a network, use `isInRange`".to_owned())?
        }
        _ => invalid_value(variable, name, string(literal)?)?,
    };
    Some(format!("{variable}.{name} never matches {literal}: {reason}"))
}

fn invalid_value(variable: Var, name: &str, text: &str) -> Option<String> {
    if let Some(values) = possible_values(variable, name) {
        return (!values.contains(&text)).then(|| format!("its values are {}", values.join(", ")));
    }
    let is_digest =
        || text.len() == 64 && text.bytes().all(|it| matches!(it, b'0'..=b'9' | b'a'..=b'f'));
    match (variable, name) {
        (Var::Principal | Var::Resource, _) if text.contains('*') => {
            Some("`*` is a wildcard only with `like`".into())
        }
        (Var::Resource, "name") => KeyName::check(text).err().map(|error| error.to_string()),
        (Var::Context, "aad_sha256") if !is_digest() => {
            Some("it has 64 lower-case hexadecimal digits".into())
        }
        (Var::Context, "aad_pairs") if !text.contains('=') => {
            Some("a pair has the form \"name=value\"".into())
        }
        _ => None,
    }
}

/// Returns all possible values of an attribute, or `None` if it is not an enumeration.
fn possible_values(variable: Var, name: &str) -> Option<Vec<&'static str>> {
    Some(match (variable, name) {
        (Var::Context, "method") => AuthMethod::ALL.iter().map(|it| it.as_str()).collect(),
        (Var::Context, "export") => Export::ALL.iter().map(|it| it.as_str()).collect(),
        (Var::Context, "roles") => TokenRole::ALL.iter().map(|it| it.as_str()).collect(),
        (_, "algorithm") => Algorithm::ALL.iter().map(|it| it.as_str()).collect(),
        (_, "purpose") => Purpose::ALL.iter().map(|it| it.as_str()).collect(),
        (_, "protection") => Protection::ALL.iter().map(|it| it.as_str()).collect(),
        _ => return None,
    })
}
