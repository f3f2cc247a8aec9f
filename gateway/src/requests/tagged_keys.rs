//! Requests for the properties that keys have in AWS KMS: tags, policy documents and deletable material.

use std::collections::{BTreeMap, BTreeSet};

use access_service::TranslatedPolicy;
use key_service::{KeyDetails, UnnamedKey};
use model_types::{Action, Export, KeyName, Scope};
use pipeline::{
    AuthorizationContext, ChangeKeys, ChangeResponse, Error, ReadResponse, RequestAttributes,
    RequestContext, RequestTarget,
};
use serde::{Deserialize, Serialize};

use super::declare::requests;
use super::execute::ServiceRequest;
use crate::services::Services;

/// Creates a key that is named by its id.
#[derive(Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct CreateUnnamedKey {
    pub new: UnnamedKey,
    pub policy: Option<TranslatedPolicy>,
}

impl ServiceRequest for CreateUnnamedKey {
    const ACTION: Action = Action::CreateUnnamedKey;
    type Response = ChangeResponse<KeyDetails>;

    fn attributes(&self) -> RequestAttributes {
        RequestAttributes {
            making: Some((self.new.algorithm, self.new.purpose, Export::None)),
            ..RequestTarget::Namespace.into()
        }
    }

    async fn handle(
        &self,
        services: &Services,
        context: &mut RequestContext,
    ) -> Result<Self::Response, Error> {
        let ((id, name), mut validated) = (services.keys.new_key_id()?, None);
        if let Some(policy) = &self.policy {
            context.describe_new_key(&name, &BTreeMap::new());
            services.requests.authorize::<ChangeKeys>(context).await?.spend();
            let scope = Scope::Key(context.namespace.clone(), name.clone());
            validated =
                Some(policy.validate(&scope, (self.new.algorithm, self.new.purpose)).await?);
        }
        let policy = |authz: &AuthorizationContext<'_>| {
            validated.as_ref().map(|it| it.authorize(authz)).transpose()
        };
        services.keys.create_unnamed_key(context, ((id, name), &self.new), policy).await
    }
}

requests! {
    |request, services, context|

    /// Removes and sets tags of a key.
    SetTags {
        name: KeyName,
        set: BTreeMap<String, String>,
        remove: BTreeSet<String>,
    } -> ChangeResponse<KeyDetails>,
        on &request.name,
        services.keys.set_tags(context, &request.name, &request.set, &request.remove);

    /// Replaces a key's AWS policy.
    PutPolicyDocument { name: KeyName, policy: TranslatedPolicy } -> ChangeResponse<()>,
        on &request.name, services.access.put_policy_document(context, &request.policy);

    /// Shows a key's AWS policy, if it has one.
    ShowPolicyDocument { name: KeyName } -> ReadResponse<Option<String>>,
        on &request.name, services.keys.show_policy_document(context, &request.name);

    /// Deletes the imported material of a key's primary version.
    DeleteKeyMaterial { name: KeyName } -> ChangeResponse<KeyDetails>,
        on &request.name, services.keys.delete_material(context, &request.name);
}
