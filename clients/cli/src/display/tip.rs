//! Adds troubleshooting tips to API errors. The server's messages do not mention CLI flags, the
//! scope that was searched, or the cause of a denial.

use client::{Error, Place};
use model_types::Right;
use wire::{Code, CreateKey};

use crate::{CliError, GlobalOptions, access::jwt};

pub(crate) const JWT: &str = "a JWT is refused if it has expired or is revoked, if its issuer, audience or key is \
    unknown, if it is older than the issuer's --max-age (1h by default), or has more than 64 groups";
pub(crate) const CERTIFICATE: &str = "a certificate is refused if it has expired or is revoked, if its chain does not lead to a \
     root of an issuer, if its key usage is not for a client, or if it does not have exactly one \
     name of the type in the issuer's --subject-from (uri by default)";
const CHECK: &str = "an admin or auditor can see the reason with `strongroom issuer check`";

/// API paths and fields that appear in server errors, each with the equivalent advice for the CLI.
const TIPS_BY_ERROR_TEXT: [(&str, &str); 5] = [
    ("`audiences` needs", "add --audience, or --client-id"),
    ("`options.secret` must", "a webhook needs --secret-file"),
    ("/v1/cluster/bindings", "add --cluster"),
    ("/v1/policies/schema", "`strongroom policy schema` lists the actions"),
    ("/v1/tokens", "leave out --namespace, and unset STRONGROOM_NAMESPACE"),
];

/// Adds a generic tip to an error that has no command-specific one.
pub(crate) fn general(failure: CliError, global: &GlobalOptions) -> CliError {
    failure.with_tip(|error| {
        if error.code() == Some(Code::Unauthenticated) {
            return credential(global);
        }
        let path = TIPS_BY_ERROR_TEXT.iter().find(|(path, _)| detail(error).contains(path));
        let path = path.filter(|_| error.code() == Some(Code::InvalidArgument));
        path.map(|(_, tip)| (*tip).to_owned()).or_else(|| {
            forbidden(
                error,
                Some(&format!("{} (see --namespace)", describe_scope(&Place::Namespace, global))),
            )
        })
    })
}

/// Adds a tip to a "not found" or "forbidden" error, stating whether the command addressed the
/// cluster, a namespace or a key. `flags` lists the command-line options that change this.
pub(crate) fn for_scope(
    failure: CliError,
    scope: &Place,
    flags: &str,
    global: &GlobalOptions,
) -> CliError {
    let scope = describe_scope(scope, global);
    failure.with_tip(|error| {
        if is_absent(error) {
            return Some(format!("it was looked for {scope} only: see {flags}"));
        }
        forbidden(error, Some(&format!("{scope} (see {flags})")))
    })
}

/// Returns whether the requested object was not found, as opposed to its enclosing namespace or
/// key.
pub(crate) fn is_absent(error: &Error) -> bool {
    let is_scope = ["the namespace ", "the key "].iter().any(|it| detail(error).starts_with(it));
    error.code() == Some(Code::NotFound) && !is_scope
}

/// Returns a tip for a permission error, or `None` for a 403 that explains itself, such as missing
/// signatures.
pub(crate) fn forbidden(error: &Error, scope: Option<&str>) -> Option<String> {
    explain_denial(error, scope, "")
}

/// Like [`forbidden`], for a request that creates a key, whose name and labels policies can read.
pub(crate) fn forbidden_new_key(error: &Error, key: &CreateKey, namespace: &str) -> Option<String> {
    let labels = key.labels.iter().flatten().map(|(name, value)| {
        format!(" --label '{}'", format!("{name}={value}").replace('\'', r"'\''"))
    });
    let options = format!(" --new-key {}{}", key.name, labels.collect::<String>());
    let scope = format!("in the namespace {namespace} (see --namespace)");
    missing_right(error).filter(|right| *right == Right::CreateKey)?;
    explain_denial(error, Some(&scope), &options)
}

fn explain_denial(error: &Error, scope: Option<&str>, options: &str) -> Option<String> {
    let right = missing_right(error)?;
    let scope = scope.filter(|_| !right.is_cluster_scoped());
    let scope = scope.map_or_default(|scope| format!("the request was made {scope}. "));
    let is_key_scoped = right.levels() == [model_types::ScopeLevel::Key];
    let only = if is_key_scoped && !right.is_exempt_from_policy_only() {
        ", and so does a key that is policy-only"
    } else {
        ""
    };
    let key = if is_key_scoped { " --key KEY" } else { "" };
    Some(format!(
        "{scope}A `forbid` overrules a role{only}. An auditor or admin sees the cause with \
         `strongroom explain {right}{key}{options} --principal PRINCIPAL`; `strongroom whoami` shows yours"
    ))
}

/// Extracts the missing permission from the message of a 403 error.
fn missing_right(error: &Error) -> Option<Right> {
    let (right, rest) = detail(error).strip_prefix('`')?.split_once('`')?;
    let is_denied = error.code() == Some(Code::Forbidden) && rest.contains("policy that permits");
    right.parse().ok().filter(|_| is_denied)
}

fn credential(global: &GlobalOptions) -> Option<String> {
    let causes = match global.token().ok()? {
        Some(token) => jwt::claims(token.trim()).map(|_| JWT),
        None => global.client_cert.as_ref().map(|_| CERTIFICATE),
    };
    causes.map(|causes| format!("{causes}; {CHECK}"))
}

fn describe_scope(scope: &Place, global: &GlobalOptions) -> String {
    let namespace = global.namespace_name();
    match scope {
        Place::Cluster => "at the cluster".to_owned(),
        Place::Namespace => format!("in the namespace {namespace}"),
        Place::Key(key) => format!("at the key {key} of the namespace {namespace}"),
    }
}

fn detail(error: &Error) -> &str {
    match error {
        Error::Problem(problem) => problem.detail.as_deref().unwrap_or_default(),
        Error::Unreachable { .. } | Error::Protocol { .. } | Error::Local(_) => "",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn api_error(code: Code, detail: &str) -> Error {
        wire::Problem::new(code).detail(detail).into()
    }

    #[test]
    fn tip_lists_only_causes_relevant_to_the_permission() {
        let tip = |right: &str| {
            let detail = format!("`{right}` needs the role `user` or a policy that permits it");
            forbidden(&api_error(Code::Forbidden, &detail), Some("here")).unwrap()
        };
        for (right, has_scope, may_be_policy_only) in
            [("decrypt", true, true), ("disable_key", true, false), ("put_issuer", false, false)]
        {
            assert_eq!(tip(right).contains("made here"), has_scope, "{right}");
            assert_eq!(tip(right).contains("policy-only"), may_be_policy_only, "{right}");
        }
        let unsigned = api_error(Code::Forbidden, "`development` needs the signatures of 1");
        assert_eq!(forbidden(&unsigned, None), None);
    }

    #[test]
    fn the_tip_for_a_new_key_has_its_name_and_labels() {
        let error = api_error(Code::Forbidden, "`create_key` needs a policy that permits it");
        let labels = Some([("kind".into(), "a b".into())].into());
        let key = CreateKey { name: "cust-1".into(), labels, ..CreateKey::default() };
        let tip = forbidden_new_key(&error, &key, "shop").unwrap();
        assert!(tip.contains("explain create_key --new-key cust-1 --label 'kind=a b' --"), "{tip}");
    }

    #[test]
    fn missing_scope_is_not_a_missing_object() {
        assert!(is_absent(&api_error(Code::NotFound, "the policy p does not exist")));
        assert!(!is_absent(&api_error(Code::NotFound, "the key k does not exist")));
    }
}
