//! Stores a key's AWS policy document with its translation to Cedar, and finds stored documents
//! that are not enforced in full.

use std::sync::PoisonError;

use model::{PolicyDocument, PutPolicy, PutPolicyDocument, RoleHolder, view};
use model_types::limits::{KEY_POLICIES_MAX, POLICY_DOCUMENT_MAX};
use model_types::{Algorithm, KeyId, Purpose, Right, Scope};
use pipeline::{AuthorizationContext, ChangeAccess, ChangeResponse, Error, RequestContext};
use policy::{Document, Effect, InvalidKeyPolicy, KeyPolicy, Policy, Statement};
use serde::{Deserialize, Serialize};

use super::{check_key_exists, validate_policy};
use crate::escalation::EscalationCheck;
use crate::service::AccessService;
use crate::validate;

/// The most keys that the cluster status names.
const WARNINGS_MAX: usize = 20;

/// A policy document with its translation.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct TranslatedPolicy {
    pub document: String,
    pub policies: Vec<String>,
    pub is_policy_only: bool,
}

/// The keys whose documents were not enforced in full when they were read in a Raft term.
#[derive(Debug, Default)]
pub(crate) struct FaultyDocuments {
    term: Option<u64>,
    keys: Vec<KeyId>,
}

/// A document whose policies are valid, but not yet authorized.
#[derive(Debug)]
pub struct ValidatedPolicy<'a> {
    source: &'a TranslatedPolicy,
    document: Document,
    policies: Vec<Policy>,
}

impl TranslatedPolicy {
    /// Validates the policies for the key `scope`. This takes CPU time, so authorize the caller first.
    pub async fn validate(
        &self,
        scope: &Scope,
        kind: (Algorithm, Purpose),
    ) -> Result<ValidatedPolicy<'_>, Error> {
        if self.document.len() > POLICY_DOCUMENT_MAX
            || self.policies.len() > KEY_POLICIES_MAX as usize
        {
            return Err(Error::QuotaExceeded("the policy document is too large".into()));
        }
        // The node that received the request may run a release that accepts more.
        let invalid = |error: InvalidKeyPolicy| Error::invalid_field("policy", error.to_string());
        let document = Document::parse(&self.document, kind, None).map_err(invalid)?;
        let loading = pipeline::spawn_blocking({
            let scope = scope.clone();
            let text = self.document.clone();
            move || KeyPolicy::load(&scope, &text, kind)
        });
        loading.await.map_err(|error| Error::Internal(error.to_string()))?.map_err(invalid)?;
        let mut policies = Vec::new();
        for (position, text) in self.policies.iter().enumerate() {
            policies.push(
                validate_policy(scope.clone(), PolicyDocument::policy_id(position), text.clone())
                    .await?,
            );
        }
        Ok(ValidatedPolicy { source: self, document, policies })
    }
}

impl ValidatedPolicy<'_> {
    /// Checks that the caller may attach these policies. A document that only defers to roles needs no permission.
    pub fn authorize(&self, authz: &AuthorizationContext<'_>) -> Result<PolicyDocument, Error> {
        let TranslatedPolicy { document, is_policy_only, .. } = self.source;
        if *is_policy_only || !self.policies.is_empty() {
            authz.require(Right::PutPolicy, &authz.resource().scope, authz.policy_context())?;
            let escalation = EscalationCheck::new(authz)?;
            self.policies.iter().try_for_each(|it| escalation.check_document_policy(it))?;
        }
        for principal in self.document.principals() {
            let holder = RoleHolder::Principal(principal.clone());
            validate::check_exists(authz, "policy", &holder).map_err(|error| {
                if !matches!(error, Error::Invalid(_)) {
                    return error;
                }
                let message = format!(
                    "Policy contains a statement with one or more invalid principals: {principal} \
                     does not exist."
                );
                Error::invalid_field("policy", message)
            })?;
        }
        let change = |policy: &Policy| PutPolicy {
            scope: policy.scope().clone(),
            id: policy.id().clone(),
            text: policy.text().to_owned(),
            description: "Translated from the key's AWS policy".into(),
            only_forbids: policy.statements().iter().all(|it| it.effect() == Effect::Forbid),
            singles_out: policy.statements().iter().any(Statement::is_targeted_forbid),
            expected: None,
        };
        Ok(PolicyDocument {
            text: document.clone(),
            policies: self.policies.iter().map(change).collect(),
            is_policy_only: *is_policy_only,
        })
    }
}

impl AccessService {
    /// Replaces the policy document of the request's key.
    pub async fn put_policy_document(
        &self,
        request: &mut RequestContext,
        policy: &TranslatedPolicy,
    ) -> Result<ChangeResponse<()>, Error> {
        let read_kind = |authz: &AuthorizationContext<'_>| {
            check_key_exists(authz)?;
            let kind = authz.resource().key.as_ref().map(|key| (key.algorithm, key.purpose));
            kind.ok_or_else(|| Error::Internal("a policy document must belong to a key".into()))
        };
        let (permit, kind) = self.requests.decide::<ChangeAccess, _>(request, read_kind).await?;
        permit.spend();
        let scope = request.scope();
        let validated = policy.validate(&scope, kind.value).await?;
        let decide = |authz: &AuthorizationContext<'_>| {
            Ok(PutPolicyDocument {
                scope: scope.clone(),
                id: PolicyDocument::policy_id(0),
                document: validated.authorize(authz)?,
            })
        };
        self.change_rules(request, decide).await
    }

    /// Describes the keys whose stored documents are not enforced in full.
    ///
    /// Only a leader of an earlier release stores such a document, so all documents are read once
    /// in each Raft term. After that, only those with a problem are read again.
    pub async fn key_policy_warnings(&self) -> Result<Vec<String>, Error> {
        let access = self.clone();
        let reading = pipeline::spawn_blocking(move || {
            let mut known = access.faulty_documents.lock().unwrap_or_else(PoisonError::into_inner);
            let term = access.local.watch_leader().borrow().map(|(term, _)| term);
            if term.is_some() && known.term != term {
                *known = FaultyDocuments { term, keys: access.find_faulty_documents()? };
            }
            let warnings = known.keys.iter().map(|key| access.document_warning(*key).transpose());
            warnings.flatten().take(WARNINGS_MAX).collect()
        });
        reading.await.map_err(|error| Error::Internal(error.to_string()))?
    }

    fn find_faulty_documents(&self) -> Result<Vec<KeyId>, Error> {
        let mut keys = Vec::new();
        let mut after = None;
        while let Some(key) = self.local.read(|view| view::next_key_with_document(view, after))? {
            keys.extend(self.document_warning(key)?.map(|_| key));
            after = Some(key);
        }
        Ok(keys)
    }

    fn document_warning(&self, id: KeyId) -> Result<Option<String>, Error> {
        let stored = self.local.read(|view| {
            Ok::<_, Error>(view::key_by_id(view, id)?.zip(view::policy_document(view, id)?))
        })?;
        let Some((key, document)) = stored.filter(|(key, _)| key.state.destroyed_at().is_none())
        else {
            return Ok(None);
        };
        let has_rules = !key.lifecycle.rules.is_empty();
        let problem =
            policy::stored_document_problem(&document, (key.algorithm, key.purpose), has_rules);
        Ok(problem.map(|problem| format!("the key {}/{}: {problem}", key.namespace, key.name)))
    }
}
