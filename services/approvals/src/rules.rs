//! Validates, stores and lists approval rules.

use std::collections::BTreeSet;

use model::{DeleteApprovalRule, Principal, Quorum, RoleHolder, view};
use model_types::{KeyName, Name, Namespace, Revision, Right, Scope, Span};
use pipeline::{
    AuthorizationContext, ChangeAccess, ChangeResponse, Error, ReadAccess, ReadResponse,
    RequestContext,
};
use values::{ApprovalRule, Approvers, Exemption, PutApprovalRule};

use crate::{ApprovalService, approvers};

impl ApprovalService {
    /// Creates or replaces a rule. Returns it, and whether it is new.
    pub async fn put_rule(
        &self,
        request: &mut RequestContext,
        id: &Name,
        new: &PutApprovalRule,
    ) -> Result<ChangeResponse<(ApprovalRule, bool)>, Error> {
        let decide = |authz: &AuthorizationContext<'_>| {
            let scope = authz.resource().scope.clone();
            let expected = authz
                .request()
                .precondition
                .expected(view::approval_rule(authz, &scope, id)?.map(|rule| rule.revision));
            Ok(model::PutApprovalRule { rule: parse(&scope, id, new)?, scope, expected })
        };
        let (permit, ReadResponse { value: change, .. }) =
            self.requests.decide::<ChangeAccess, _>(request, decide).await?;
        let rendered = render(&change.scope, change.rule.clone());
        let response = self.requests.commit(request, permit, change).await?;
        // The warnings depend on every binding, whose changes must not make the commit conflict.
        let warnings = self.rule_warnings(request, id, new).unwrap_or_default();
        Ok(response.map(|put| {
            (ApprovalRule { revision: put.revision.0, warnings, ..rendered }, put.is_new)
        }))
    }

    /// Returns the warnings that a rule would get, from this node's state. Call it only after the
    /// change or its dry run is authorized, because it checks no permission.
    pub fn rule_warnings(
        &self,
        request: &mut RequestContext,
        id: &Name,
        new: &PutApprovalRule,
    ) -> Result<Vec<String>, Error> {
        let scope = request.scope();
        let rule = parse(&scope, id, new)?;
        let read =
            |authz: &AuthorizationContext<'_>| approvers::warning(authz, &scope, &rule.quorum);
        Ok(Vec::from_iter(self.requests.read_authenticated_locally(request, read)?))
    }

    pub async fn delete_rule(
        &self,
        request: &mut RequestContext,
        id: &Name,
    ) -> Result<ChangeResponse<()>, Error> {
        let decide = |authz: &AuthorizationContext<'_>| {
            let scope = authz.resource().scope.clone();
            let expected = authz
                .request()
                .precondition
                .expected(view::approval_rule(authz, &scope, id)?.map(|rule| rule.revision));
            Ok(DeleteApprovalRule { scope, id: id.clone(), expected })
        };
        let (permit, response) = self.requests.decide::<ChangeAccess, _>(request, decide).await?;
        self.requests.commit(request, permit, response.value).await
    }

    pub async fn rule(
        &self,
        request: &mut RequestContext,
        id: &Name,
    ) -> Result<ReadResponse<ApprovalRule>, Error> {
        let ReadResponse { value, index } = self.rules(request).await?;
        let rule = value.into_iter().find(|rule| rule.id == id.as_str());
        Ok(ReadResponse {
            value: rule.ok_or_else(|| Error::NotFound(format!("the approval rule {id}").into()))?,
            index,
        })
    }

    /// Lists the rules of the request's scope.
    pub async fn rules(
        &self,
        request: &mut RequestContext,
    ) -> Result<ReadResponse<Vec<ApprovalRule>>, Error> {
        let read = |authz: &AuthorizationContext<'_>| {
            let scope = &authz.resource().scope;
            let rules = view::approval_rules(authz, scope)?.into_iter();
            rules.map(|rule| render_with_warnings(authz, scope, rule)).collect()
        };
        self.requests.read::<ReadAccess, _>(request, read).await
    }
}

fn parse(scope: &Scope, id: &Name, new: &PutApprovalRule) -> Result<model::ApprovalRule, Error> {
    let invalid =
        |field: &str, rule: &str| Error::invalid_field(field, format!("`{field}` must {rule}"));
    if new.operations.is_empty() {
        return Err(invalid("operations", "not be empty"));
    }
    for (index, operation) in new.operations.iter().enumerate() {
        if !Right::covered_by(operation)
            .any(|right| *scope == Scope::Cluster || !right.is_cluster_scoped())
        {
            let rule = format!(
                "be actions or groups that can wait for approval in {scope}, such as `schedule_key_destruction` or `export_keys`, \
                 but item {} is not. Reads, revocations and cryptographic operations never wait",
                index + 1
            );
            return Err(invalid("operations", &rule));
        }
    }
    let approvals = u8::try_from(new.approvals)
        .ok()
        .filter(|count| (1..=Quorum::APPROVALS_MAX).contains(count));
    let approvals = approvals
        .ok_or_else(|| invalid("approvals", &format!("be from 1 to {}", Quorum::APPROVALS_MAX)))?;
    let expires_after = new.expires_after.map_or(Quorum::EXPIRY_DEFAULT, |span| Span(span.0));
    if !(Span(1000)..=Quorum::EXPIRY_MAX).contains(&expires_after) {
        return Err(invalid("expires_after", "be from 1s to 30d"));
    }
    let Approvers { group, role, method, mfa } = new.from.clone();
    let group = group.map(|name| name.strip_prefix("group:").unwrap_or(&name).to_owned());
    if group.as_ref().is_some_and(|name| {
        let group = format!("group:{name}");
        RoleHolder::parse(&group).is_none() || model_types::text::has_padded_subject(&group)
    }) {
        return Err(invalid(
            "from.group",
            "have the form `<issuer>/<name>`, without whitespace around the name",
        ));
    }
    if group.is_some() && role.is_some() {
        return Err(invalid("from", "have `group` or `role`, but not both"));
    }
    let exemption = |Exemption { principal, keys }: &Exemption| {
        let principal = Principal::parse(principal).ok_or_else(|| {
            invalid("exempt", "name principals such as `machine:<id>` or `token:<id>`")
        })?;
        let keys = keys
            .iter()
            .map(|key| parse_key(scope, key))
            .collect::<Option<Vec<_>>>()
            .filter(|keys| !keys.is_empty());
        Ok((
            principal,
            keys.ok_or_else(|| {
                invalid(
                    "exempt",
                    &format!("name at least one key for each principal, and only keys in {scope}"),
                )
            })?,
        ))
    };
    Ok(model::ApprovalRule {
        revision: Revision::default(),
        id: id.clone(),
        operations: new.operations.clone(),
        quorum: Quorum { approvals, group, role, method, mfa, expires_after },
        exempt: new.exempt.iter().map(exemption).collect::<Result<_, Error>>()?,
    })
}

fn parse_key(scope: &Scope, text: &str) -> Option<Scope> {
    let (namespace, name) = match text.split_once('/') {
        Some((namespace, name)) => (Namespace::new(namespace).ok()?, name),
        None => (scope.namespace().cloned().unwrap_or_default(), text),
    };
    Some(Scope::Key(namespace, KeyName::new(name).ok()?)).filter(|key| scope.contains(key))
}

fn render_with_warnings(
    authz: &AuthorizationContext<'_>,
    scope: &Scope,
    rule: model::ApprovalRule,
) -> Result<ApprovalRule, Error> {
    let warnings = Vec::from_iter(approvers::warning(authz, scope, &rule.quorum)?);
    Ok(ApprovalRule { warnings, ..render(scope, rule) })
}

pub(crate) fn render(scope: &Scope, rule: model::ApprovalRule) -> ApprovalRule {
    let Quorum { approvals, group, role, method, mfa, expires_after } = rule.quorum;
    let key_name = |key: &Scope| match key {
        Scope::Key(namespace, name)
            if *namespace == scope.namespace().cloned().unwrap_or_default() =>
        {
            name.to_string()
        }
        Scope::Key(namespace, name) => format!("{namespace}/{name}"),
        Scope::Cluster | Scope::Namespace(_) => key.to_string(),
    };
    let exemption = |(principal, keys): &(Principal, Vec<Scope>)| Exemption {
        principal: principal.to_string(),
        keys: keys.iter().map(key_name).collect(),
    };
    let covers: BTreeSet<_> = rule
        .operations
        .iter()
        .flat_map(|operation| Right::covered_by(operation))
        .map(|right| right.to_string())
        .collect();
    ApprovalRule {
        id: rule.id.to_string(),
        scope: scope.to_string(),
        covers: covers.into_iter().collect(),
        operations: rule.operations,
        approvals: approvals.into(),
        from: Approvers { group, role, method, mfa },
        expires_after: values::Span(expires_after.0),
        exempt: rule.exempt.iter().map(exemption).collect(),
        warnings: Vec::new(),
        revision: rule.revision.0,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn shop() -> Scope {
        Scope::Namespace(Namespace::new("shop").unwrap())
    }

    fn parse_with(field: &str, value: &Value) -> Result<model::ApprovalRule, Error> {
        let mut rule = json!({"operations": ["schedule_key_destruction"], "approvals": 2});
        rule[field] = value.clone();
        parse(&shop(), &Name::new("rule").unwrap(), &serde_json::from_value(rule).unwrap())
    }

    fn exempt(keys: &[&str]) -> Value {
        json!([{"principal": format!("machine:{}", "01".repeat(16)), "keys": keys}])
    }

    #[test]
    fn an_invalid_approval_rule_names_the_wrong_field() {
        for (field, value, is_valid) in [
            ("operations", json!([]), false),
            ("operations", json!(["export_keys"]), true),
            ("operations", json!(["export_keys", "encrypt"]), false),
            ("approvals", json!(0), false),
            ("approvals", json!(8), true),
            ("approvals", json!(9), false),
            ("approvals", json!(257), false),
            ("expires_after", json!("30d"), true),
            ("expires_after", json!("31d"), false),
            ("from", json!({"group": "no-issuer"}), false),
            ("from", json!({"group": "corp/ops "}), false),
            ("exempt", exempt(&["orders"]), true),
            ("exempt", exempt(&[]), false),
            ("exempt", exempt(&["orders", "other/orders"]), false),
            ("exempt", json!([{"principal": "?", "keys": ["orders"]}]), false),
        ] {
            match parse_with(field, &value) {
                Ok(_) => assert!(is_valid, "{field}: {value} was accepted"),
                Err(error) => assert!(
                    !is_valid && error.to_string().contains(&format!("`{field}")),
                    "{value}: {error}"
                ),
            }
        }
    }

    #[test]
    fn an_approval_rule_is_shown_without_redundant_prefixes() {
        for (field, given, expected) in [
            ("from", json!({"group": "group:corp/security"}), json!({"group": "corp/security"})),
            ("exempt", exempt(&["shop/orders", "cards"]), exempt(&["orders", "cards"])),
        ] {
            let shown = render(&shop(), parse_with(field, &given).unwrap());
            assert_eq!(json!(shown)[field], expected);
        }
    }
}
