//! Translates a key policy to Cedar, and rejects whatever it cannot translate.
//!
//! An `Allow` for a principal becomes a `permit`, and a `Deny` a `forbid`. An `Allow` for the account's
//! root lets roles and other policies decide. Without one, the key becomes `policy_only`. If it covers
//! only some actions or has conditions, a `forbid` denies the rest.

mod actions;
mod conditions;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::fmt::Write;

use gateway::{AwsAccount, TranslatedPolicy};
use model::Principal;
use model_types::limits::{KEY_POLICIES_MAX, POLICY_DOCUMENT_MAX, POLICY_TEXT_MAX};
use model_types::{Algorithm, Purpose, Right, RightGroup};
use serde::Deserialize;
use serde_json::{Value, json};

use self::actions::{ActionSet, Coverage};
use self::conditions::{Condition, Expression};
use crate::arn;
use crate::call::Call;
use crate::error::{AwsError, Code};

/// What a translation needs to know besides the document.
pub(crate) struct KeyContext<'a> {
    account: &'a AwsAccount,
    kind: (Algorithm, Purpose),
    /// The principal that must still be able to change the policy.
    caller: Option<&'a Principal>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "PascalCase")]
struct Document {
    version: String,
    #[serde(rename = "Id")]
    _id: Option<String>,
    statement: Value,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "PascalCase")]
struct RawStatement {
    #[serde(rename = "Sid")]
    _sid: Option<String>,
    effect: String,
    principal: Value,
    action: Value,
    resource: Value,
    #[serde(default)]
    condition: BTreeMap<String, BTreeMap<String, Value>>,
}

struct Statement {
    allows: bool,
    subjects: Vec<Subject>,
    actions: ActionSet,
    conditions: Vec<Condition>,
}

#[derive(PartialEq)]
enum Subject {
    Root,
    Anyone,
    One(Principal),
}

impl<'a> KeyContext<'a> {
    pub(crate) fn new(
        call: &'a Call<'_>,
        kind: (Algorithm, Purpose),
        allows_lockout: Option<bool>,
    ) -> Self {
        Self {
            account: &call.account,
            kind,
            caller: Some(&call.principal).filter(|_| allows_lockout != Some(true)),
        }
    }
}

pub(crate) fn default_document(account: &AwsAccount) -> String {
    let statement = json!({"Sid": "Enable IAM User Permissions", "Effect": "Allow", "Principal": {"AWS": arn::root_arn(account)}, "Action": "kms:*", "Resource": "*"});
    json!({"Version": "2012-10-17", "Id": "key-default-1", "Statement": [statement]}).to_string()
}

/// Whether a document can be translated for the account 1. For fuzzing.
pub fn is_translatable(document: &str) -> bool {
    let account = &AwsAccount { region: String::new(), id: 1 };
    translate(
        document.into(),
        &KeyContext {
            account,
            kind: (Algorithm::Aes256Gcm, Purpose::EncryptDecrypt),
            caller: None,
        },
    )
    .is_ok()
}

pub(crate) fn translate(
    document: String,
    context: &KeyContext<'_>,
) -> Result<TranslatedPolicy, AwsError> {
    if document.len() > POLICY_DOCUMENT_MAX {
        return Err(Code::LimitExceeded
            .invalid(format!("A key policy must have at most {POLICY_DOCUMENT_MAX} bytes.")));
    }
    let statements = parse(&document, context)
        .map_err(|reason| Code::MalformedPolicyDocument.invalid(reason.0))?;
    let is_policy_only =
        !statements.iter().any(|it| it.allows && it.subjects.contains(&Subject::Root));
    let mut cedar: Vec<_> = statements.iter().flat_map(Statement::to_cedar).collect();
    if !is_policy_only {
        cedar.extend(limit_roles(&statements));
    }
    Ok(TranslatedPolicy { document, policies: pack(cedar)?, is_policy_only })
}

fn parse(document: &str, context: &KeyContext<'_>) -> Result<Vec<Statement>, InvalidPolicy> {
    let unreadable = |error: serde_json::Error| format!("The policy cannot be read: {error}");
    let document: Document = serde_json::from_str(document).map_err(unreadable)?;
    if document.version != "2012-10-17" {
        return Err("The policy's Version must be 2012-10-17.".into());
    }
    let parse = |value: &Value| {
        Statement::parse(&RawStatement::deserialize(value).map_err(unreadable)?, context)
    };
    let statements =
        one_or_many(&document.statement).iter().map(parse).collect::<Result<Vec<_>, _>>()?;
    if statements.is_empty() {
        return Err("The policy must have a statement.".into());
    }
    // Reject a policy that locks the caller out. A condition that depends on the request, such as
    // its source address, is assumed to match, in an `Allow` and in a `Deny`.
    let applies = |it: &&Statement, caller| {
        it.actions.coverage(Right::PutPolicy) != Coverage::None
            && it.subjects.iter().any(|it| it.includes(caller))
    };
    let keeps_control = |caller| {
        let (allows, denies): (Vec<_>, Vec<_>) =
            statements.iter().filter(|it| applies(it, caller)).partition(|it| it.allows);
        allows.iter().any(|it| it.condition(Right::PutPolicy) != Expression::Known(false))
            && denies.iter().all(|it| it.condition(Right::PutPolicy) == Expression::Known(false))
    };
    if !context.caller.is_none_or(keeps_control) {
        return Err(
            "The new key policy will not allow you to update the key policy in the future.".into(),
        );
    }
    Ok(statements)
}

fn one_or_many(value: &Value) -> &[Value] {
    value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice)
}

/// Reads a member that is a string or a list of strings.
fn strings<'a>(member: &str, value: &'a Value) -> Result<Vec<&'a str>, InvalidPolicy> {
    let texts: Option<Vec<_>> = one_or_many(value).iter().map(Value::as_str).collect();
    texts.filter(|it| !it.is_empty()).ok_or_else(|| {
        format!("{member} must be a string, or a list of strings that is not empty.").into()
    })
}

impl Statement {
    fn parse(raw: &RawStatement, context: &KeyContext<'_>) -> Result<Self, InvalidPolicy> {
        let allows = match &raw.effect[..] {
            "Allow" => true,
            "Deny" => false,
            _ => return Err("Effect must be Allow or Deny.".into()),
        };
        if strings("Resource", &raw.resource)?.iter().any(|it| *it != "*") {
            return Err("Resource must be *, which means this key.".into());
        }
        #[expect(clippy::wildcard_enum_match_arm, reason = "every other JSON value is rejected")]
        let names = match &raw.principal {
            Value::Object(kinds) if kinds.len() == 1 && kinds.contains_key("AWS") => {
                strings("Principal", &kinds["AWS"])?
            }
            everyone if everyone == "*" => vec!["*"],
            _ => return Err("Principal must be *, or have AWS as its only member.".into()),
        };
        let subjects = names
            .into_iter()
            .map(|it| Subject::parse(it, context.account))
            .collect::<Result<Vec<_>, _>>()?;
        let actions = ActionSet::parse(&strings("Action", &raw.action)?)?;
        if allows {
            actions.check_allowable()?;
        }
        let tests = raw.condition.iter().flat_map(|(operator, tests)| {
            tests
                .iter()
                .map(move |(key, values)| Condition::parse(operator, key, values, context.kind))
        });
        Ok(Self { allows, subjects, actions, conditions: tests.collect::<Result<_, _>>()? })
    }

    /// The condition under which the statement applies to a request that needs `right`, ignoring
    /// the principal.
    fn condition(&self, right: Right) -> Expression {
        let has_context = right.is_in(&[RightGroup::UseKeys]);
        let coverage = match self.actions.coverage(right) {
            Coverage::None => return Expression::Known(false),
            Coverage::All => Expression::Known(true),
            Coverage::WithPlaintext => Expression::Cedar("!context.sealed".into()),
            Coverage::WithoutPlaintext => Expression::Cedar("context.sealed".into()),
        };
        // If policies cannot read the encryption context, a Deny applies and an Allow does not.
        Expression::all(
            self.conditions
                .iter()
                .map(|it| it.to_cedar(has_context, !self.allows))
                .chain([coverage]),
        )
    }

    fn to_cedar(&self) -> Vec<String> {
        let effect = if self.allows { "permit" } else { "forbid" };
        let (mut texts, groups) =
            (Vec::new(), group_rights(|right| self.condition(right), !self.allows));
        for subject in self.subjects.iter().filter(|it| !self.allows || **it != Subject::Root) {
            texts.extend(
                groups.iter().map(|(condition, actions)| {
                    write_statement(effect, subject, actions, condition)
                }),
            );
        }
        texts
    }
}

impl Subject {
    fn parse(text: &str, account: &AwsAccount) -> Result<Self, InvalidPolicy> {
        if text == "*" {
            return Ok(Self::Anyone);
        }
        if text == arn::root_arn(account) || text == account.id.to_string() {
            return Ok(Self::Root);
        }
        let principal = arn::parse_principal(account, text).map(Self::One);
        principal.ok_or_else(|| format!("Policy contains a statement with one or more invalid principals. Each must be *, {}, or the `arn` of an access key.", arn::root_arn(account)).into())
    }

    fn includes(&self, caller: &Principal) -> bool {
        !matches!(self, Self::One(principal) if principal != caller)
    }

    /// The comparison with `principal`, or `None` if the subject matches everyone.
    fn to_cedar(&self) -> Option<String> {
        let Self::One(principal) = self else { return None };
        let text = principal.to_string();
        let (kind, id) = match text.split_once(':')? {
            ("token", id) => ("Token", id.to_owned()),
            ("user", id) => ("User", id.to_owned()),
            ("machine", id) => ("Service", format!("machine/{id}")),
            (_, id) => ("Service", id.to_owned()),
        };
        Some(format!("principal == {kind}::\"{}\"", id.escape_default()))
    }
}

/// Returns `forbid` statements that deny every request that no `Allow` covers, so that roles cannot
/// permit more than the document does.
fn limit_roles(statements: &[Statement]) -> Vec<String> {
    let is_allowed = |right| {
        Expression::any(statements.iter().filter(|it| it.allows).map(|it| {
            let subjects = Expression::any(
                it.subjects
                    .iter()
                    .map(|it| it.to_cedar().map_or(Expression::Known(true), Expression::Cedar)),
            );
            Expression::all([subjects, it.condition(right)])
        }))
    };
    let groups = group_rights(|right| is_allowed(right).negated(), true);
    groups
        .iter()
        .map(|(condition, actions)| write_statement("forbid", &Subject::Anyone, actions, condition))
        .collect()
}

/// Groups the Cedar actions by their condition, and leaves out those for which it is false.
fn group_rights(
    condition: impl Fn(Right) -> Expression,
    forbids: bool,
) -> BTreeMap<Expression, Vec<String>> {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for right in actions::rights() {
        // Natively, a key can also sign certificates and requests for them.
        let name = if forbids && right == Right::Sign { "any_sign" } else { right.as_str() };
        groups.entry(condition(right)).or_default().push(format!("Action::\"{name}\""));
    }
    groups.remove(&Expression::Known(false));
    groups
}

fn write_statement(
    effect: &str,
    subject: &Subject,
    actions: &[String],
    condition: &Expression,
) -> String {
    let mut text = format!(
        "{effect}({}, action in [{}], resource)",
        subject.to_cedar().as_deref().unwrap_or("principal"),
        actions.join(", ")
    );
    if let Expression::Cedar(condition) = condition {
        let _ = write!(text, " when {{ {condition} }}");
    }
    text + ";\n"
}

/// Puts the statements into as few policies as their size limit allows.
fn pack(statements: Vec<String>) -> Result<Vec<String>, AwsError> {
    let mut policies = Vec::<String>::new();
    for statement in statements {
        match policies.last_mut().filter(|it| it.len() + statement.len() <= POLICY_TEXT_MAX) {
            Some(last) => last.push_str(&statement),
            None => policies.push(statement),
        }
    }
    if policies.len() > KEY_POLICIES_MAX as usize
        || policies.iter().any(|it| it.len() > POLICY_TEXT_MAX)
    {
        let message = format!(
            "In Cedar, the policy must fit into {KEY_POLICIES_MAX} policies of {POLICY_TEXT_MAX} bytes: name fewer principals or conditions."
        );
        return Err(Code::LimitExceeded.invalid(message));
    }
    Ok(policies)
}

/// Why a key policy cannot be translated.
#[derive(Debug)]
struct InvalidPolicy(String);

impl<T: Into<String>> From<T> for InvalidPolicy {
    fn from(reason: T) -> Self {
        Self(reason.into())
    }
}
