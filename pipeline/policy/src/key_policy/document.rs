//! Parses the JSON of a key policy, and rejects whatever cannot be enforced.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use model::Principal;
use model_types::limits::{POLICY_DOCUMENT_MAX, POLICY_TEXT_MAX};
use model_types::{Algorithm, AwsAction, Purpose, Right, RightGroup};
use serde::Deserialize;
use serde::de::{self, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::Value;

use super::InvalidKeyPolicy;
use super::actions::ActionSet;
use super::conditions::{Condition, Expression, KeyConstants, positive_form};
use crate::caller::PrincipalKind;

/// The statements of a key policy.
#[derive(Debug)]
pub struct Document {
    pub(super) statements: Vec<DocumentStatement>,
}

#[derive(Debug)]
pub(super) struct DocumentStatement {
    pub(super) allows: bool,
    pub(super) subjects: BTreeSet<Subject>,
    pub(super) actions: ActionSet,
    pub(super) caller_tests: Vec<CallerTest>,
    /// The statement's condition for a request with an encryption context, and for any other.
    pub(super) with_context: Expression,
    pub(super) without_context: Expression,
}

/// A condition on `aws:PrincipalArn`.
#[derive(Debug)]
pub(super) struct CallerTest {
    /// The root never calls, so only [`Subject::One`] occurs here.
    pub(super) subjects: BTreeSet<Subject>,
    /// Whether the caller must be none of `subjects`, instead of one of them.
    pub(super) is_negated: bool,
}

#[derive(Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(super) enum Subject {
    /// The account's root. In an `Allow` it lets roles decide, and in a `Deny` it means everyone.
    Root,
    Anyone,
    One(Principal),
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "PascalCase")]
struct RawDocument {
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

impl Document {
    /// Parses the policy of a key of this algorithm and purpose. Its principals must be those of
    /// `account`, if that is given.
    pub fn parse(
        text: &str,
        kind: (Algorithm, Purpose),
        account: Option<u64>,
    ) -> Result<Self, InvalidKeyPolicy> {
        if text.len() > POLICY_DOCUMENT_MAX {
            return Err(InvalidKeyPolicy::TooLong);
        }
        serde_json::from_str::<UniqueMembers>(text).map_err(|error| unreadable(&error))?;
        Self::parse_with_repeats(text, kind, account)
    }

    /// Like [`Self::parse`], but accepts a repeated JSON member and uses its last value. Release
    /// 0.3 stored such documents.
    pub(super) fn parse_with_repeats(
        text: &str,
        kind: (Algorithm, Purpose),
        account: Option<u64>,
    ) -> Result<Self, InvalidKeyPolicy> {
        let raw: RawDocument = serde_json::from_str(text).map_err(|error| unreadable(&error))?;
        if raw.version != "2012-10-17" {
            return Err("The policy's Version must be 2012-10-17.".into());
        }
        let mut statements = Vec::new();
        for value in one_or_many(&raw.statement) {
            let raw = RawStatement::deserialize(value).map_err(|error| unreadable(&error))?;
            statements.push(DocumentStatement::parse(&raw, kind, account)?);
        }
        if statements.is_empty() {
            return Err("The policy must have a statement.".into());
        }
        Ok(Self { statements })
    }

    /// The principals that the policy names.
    pub fn principals(&self) -> BTreeSet<&Principal> {
        let subjects = self.statements.iter().flat_map(|statement| &statement.subjects);
        subjects.filter_map(Subject::principal).collect()
    }

    /// Rejects a policy that stops `caller` from changing it. A condition that depends on the
    /// request, such as its source address, is assumed to match, in an `Allow` and in a `Deny`.
    pub fn check_lockout(&self, caller: &Principal) -> Result<(), InvalidKeyPolicy> {
        let is_caller = |subject: &Subject| subject.principal().is_none_or(|named| named == caller);
        let (allows, denies): (Vec<_>, Vec<_>) = self
            .statements
            .iter()
            .filter(|statement| {
                statement.actions.has(AwsAction::PutKeyPolicy)
                    && statement.subjects.iter().any(is_caller)
                    && statement.without_context != Expression::Known(false)
                    && statement
                        .caller_tests
                        .iter()
                        .all(|test| test.subjects.iter().any(is_caller) != test.is_negated)
            })
            .partition(|statement| statement.allows);
        if allows.is_empty() || !denies.is_empty() {
            let message =
                "The new key policy will not allow you to update the key policy in the future.";
            return Err(message.into());
        }
        Ok(())
    }

    /// Whether an `Allow` names the account's root.
    pub(super) fn allows_root(&self) -> bool {
        let mut allowing = self.statements.iter().filter(|statement| statement.allows);
        allowing.any(|statement| statement.subjects.contains(&Subject::Root))
    }
}

impl DocumentStatement {
    fn parse(
        raw: &RawStatement,
        kind: (Algorithm, Purpose),
        account: Option<u64>,
    ) -> Result<Self, InvalidKeyPolicy> {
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
        let subjects = names.into_iter().map(|name| Subject::parse(name, account));
        let subjects = subjects.collect::<Result<_, _>>()?;
        let actions = ActionSet::parse(&strings("Action", &raw.action)?)?;
        if allows {
            actions.check_allowable()?;
        }
        let mut conditions = Vec::new();
        let mut caller_tests = Vec::new();
        let mut bytes = 0;
        for (operator, tests) in &raw.condition {
            for (key, values) in tests {
                if key.eq_ignore_ascii_case("aws:PrincipalArn") {
                    caller_tests.push(CallerTest::parse(operator, values, account)?);
                    continue;
                }
                let condition =
                    Condition::parse(operator, key, values, KeyConstants { kind, account })?;
                bytes += condition.bytes();
                if bytes > POLICY_TEXT_MAX {
                    return Err(InvalidKeyPolicy::TooLarge);
                }
                conditions.push(condition);
            }
        }
        // If policies cannot read the encryption context, a Deny applies and an Allow does not.
        let combine = |has_context| {
            let tests = conditions.iter().map(|test| test.to_cedar(has_context, !allows));
            Expression::all(tests).check_size()
        };
        let with_context = combine(true)?;
        Ok(Self {
            allows,
            subjects,
            actions,
            caller_tests,
            with_context,
            without_context: combine(false)?,
        })
    }
}

impl CallerTest {
    fn parse(
        operator: &str,
        values: &Value,
        account: Option<u64>,
    ) -> Result<Self, InvalidKeyPolicy> {
        let (positive, is_negated) = positive_form(operator);
        let arns = strings("aws:PrincipalArn", values)?;
        let is_exact =
            matches!(&positive[..], "StringEquals" | "StringLike" | "ArnEquals" | "ArnLike")
                && !arns.iter().any(|arn| arn.contains(['*', '?']) || arn.contains("${"));
        if !is_exact {
            return Err(
                "aws:PrincipalArn must be compared with whole ARNs, without wildcards.".into()
            );
        }
        let subjects = arns.into_iter().map(|arn| Subject::parse(arn, account));
        let mut subjects = subjects.collect::<Result<BTreeSet<_>, _>>()?;
        subjects.remove(&Subject::Root);
        Ok(Self { subjects, is_negated })
    }
}

impl Subject {
    fn parse(text: &str, account: Option<u64>) -> Result<Self, InvalidKeyPolicy> {
        if text == "*" {
            return Ok(Self::Anyone);
        }
        let arn = text.strip_prefix("arn:aws:iam::").and_then(|rest| rest.split_once(':'));
        let (id, resource) = arn.unwrap_or((text, "root"));
        let subject = match resource.strip_prefix("user/") {
            Some(principal) => Principal::parse(principal).map(Self::One),
            None => (resource == "root").then_some(Self::Root),
        };
        let is_own = account.map_or(id.parse::<u64>().is_ok(), |own| id == own.to_string());
        subject.filter(|_| is_own).ok_or_else(|| {
            let account = account.map_or("ACCOUNT".to_owned(), |own| own.to_string());
            format!(
                "Policy contains a statement with one or more invalid principals. Each must be *, \
                 arn:aws:iam::{account}:root, or the `arn` of an access key."
            )
            .into()
        })
    }

    fn principal(&self) -> Option<&Principal> {
        if let Self::One(principal) = self { Some(principal) } else { None }
    }

    /// The type and the id of the principal in Cedar, or `None` if the subject is not one principal.
    pub(super) fn cedar_entity(&self) -> Option<(PrincipalKind, String)> {
        let text = self.principal()?.to_string();
        Some(match text.split_once(':')? {
            ("token", id) => (PrincipalKind::Token, id.to_owned()),
            ("user", id) => (PrincipalKind::User, id.to_owned()),
            ("machine", id) => (PrincipalKind::Service, format!("machine/{id}")),
            (_, id) => (PrincipalKind::Service, id.to_owned()),
        })
    }
}

/// Whether the requests that need `right` have an encryption context.
pub(super) fn has_context(right: Right) -> bool {
    right.is_in(&[RightGroup::UseKeys])
}

fn unreadable(error: &serde_json::Error) -> InvalidKeyPolicy {
    format!("The policy cannot be read: {error}").into()
}

pub(super) fn one_or_many(value: &Value) -> &[Value] {
    value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice)
}

/// Reads a member that is a string or a list of strings.
pub(super) fn strings<'a>(
    member: &str,
    value: &'a Value,
) -> Result<Vec<&'a str>, InvalidKeyPolicy> {
    let texts: Option<Vec<_>> = one_or_many(value).iter().map(Value::as_str).collect();
    texts.filter(|it| !it.is_empty()).ok_or_else(|| {
        format!("{member} must be a string, or a list of strings that is not empty.").into()
    })
}

/// Any JSON value in which no object repeats a member. `Value` would keep only the last one.
struct UniqueMembers;

impl<'de> Deserialize<'de> for UniqueMembers {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(Self)
    }
}

impl<'de> Visitor<'de> for UniqueMembers {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object, a list, a string or a Boolean")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self, A::Error> {
        let mut names = BTreeSet::new();
        while let Some((name, Self)) = map.next_entry::<String, Self>()? {
            if let Some(name) = names.replace(name) {
                return Err(de::Error::custom(format_args!("the member {name} is repeated")));
            }
        }
        Ok(self)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Self, A::Error> {
        while list.next_element::<Self>()?.is_some() {}
        Ok(self)
    }

    fn visit_str<E>(self, _: &str) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_bool<E>(self, _: bool) -> Result<Self, E> {
        Ok(self)
    }

    fn visit_unit<E>(self) -> Result<Self, E> {
        Ok(self)
    }
}
