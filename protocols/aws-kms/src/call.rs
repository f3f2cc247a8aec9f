//! An admitted request, as its handler sees it.

use gateway::{AdmittedRequest, AwsAccount, Gateway, OperationResult, Services, TypedRequest};
use model::{Key, Principal};
use model_types::{KeyId, KeyName, State, Version};
use pipeline::{EntityKind, Error, ErrorDetail};
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::arn::{self, KeyReference};
use crate::error::{AwsError, Code, for_state};
use crate::input;
use crate::operations::Operation;
use crate::reply::Reply;

pub(crate) type HandlerResult = Result<Reply, AwsError>;

pub(crate) struct Call<'a> {
    pub(crate) gateway: &'a Gateway<Services>,
    pub(crate) operation: &'static Operation,
    pub(crate) request: AdmittedRequest,
    pub(crate) body: &'a [u8],
    pub(crate) account: AwsAccount,
    /// The principal that the credential claims to be. The leader verifies that.
    pub(crate) principal: Principal,
    /// The first key id, ARN or alias in the request, as the client wrote it.
    pub(crate) resource: Option<String>,
}

/// A key that a request names.
pub(crate) struct Target {
    /// A placeholder if the key does not exist, so that the leader still authorizes the request first.
    pub(crate) name: KeyName,
    /// This node's copy of the key, used only to build the request to the leader. The caller is not
    /// authorized yet, so no response may reveal it.
    pub(crate) key: Option<Key>,
}

impl From<Option<Key>> for Target {
    fn from(key: Option<Key>) -> Self {
        Self { name: key.as_ref().map_or_else(KeyName::placeholder, |key| key.name.clone()), key }
    }
}

impl Target {
    /// Returns the error `code` if the key exists and fails `test`. Pass it to
    /// [`Call::dispatch_unless`].
    pub(crate) fn require(
        &self,
        test: impl FnOnce(&Key) -> bool,
        code: Code,
        message: &str,
    ) -> Option<AwsError> {
        self.key.as_ref().filter(|key| !test(key)).map(|_| code.with(message))
    }

    /// Returns an error if the key exists and `allows` rejects its state.
    pub(crate) fn require_state(&self, allows: impl FnOnce(State) -> bool) -> Option<AwsError> {
        let state = self.key.as_ref()?.state.kind();
        (!allows(state)).then(|| for_state(state, true).with(state.rejection_message("the key")))
    }

    /// The key's id, once the leader has served a request for it.
    pub(crate) fn id(&self) -> Result<KeyId, AwsError> {
        self.key
            .as_ref()
            .map(|key| key.id)
            .ok_or_else(|| Code::NotFound.with("The key does not exist."))
    }
}

impl Call<'_> {
    pub(crate) fn input<T: DeserializeOwned>(&self) -> Result<T, AwsError> {
        input::parse(self.body)
    }

    /// Like [`Self::input`], for an operation that takes `DryRun`.
    pub(crate) fn input_with_options<T: DeserializeOwned>(&mut self) -> Result<T, AwsError> {
        #[derive(serde::Deserialize)]
        #[serde(rename_all = "PascalCase")]
        struct Options {
            dry_run: Option<bool>,
            recipient: Option<serde::de::IgnoredAny>,
        }
        let options: Options = self.input()?;
        if options.recipient.is_some() {
            return Err(Code::Validation
                .invalid("Recipient is not supported: there is no attestation of enclaves."));
        }
        if options.dry_run == Some(true) {
            self.request.set_dry_run();
        }
        self.input()
    }

    /// Finds the key that a `KeyId` member names. Only its immutable properties are certain to be current.
    pub(crate) async fn target(&mut self, key_id: &str) -> Result<Target, AwsError> {
        input::check_length("KeyId", key_id.len(), 1..=2_048)?;
        self.resource.get_or_insert_with(|| key_id.to_owned());
        let dispatcher = self.gateway.dispatcher();
        Ok(Target::from(match arn::parse_key(&self.account, key_id)? {
            KeyReference::Id(id) => dispatcher.find_key_by_id(&self.request, id).await?,
            KeyReference::Alias(name) => dispatcher.find_aliased_key(&self.request, name).await?,
            KeyReference::Unknown => None,
        }))
    }

    /// Like [`Self::target`], but with the key's current state.
    pub(crate) async fn current_target(&mut self, key_id: &str) -> Result<Target, AwsError> {
        self.gateway.dispatcher().wait_until_current(&self.request).await?;
        self.target(key_id).await
    }

    pub(crate) async fn dispatch<R: TypedRequest<Services>>(
        &self,
        typed: &R,
    ) -> Result<R::Response, AwsError> {
        Ok(self.gateway.dispatcher().dispatch(&self.request, typed).await?)
    }

    /// Dispatches `typed`, unless AWS has a rule against it that the native API lacks. Such a `problem`
    /// reveals something about the key, so it is returned only if a dry run authorizes the caller.
    pub(crate) async fn dispatch_unless<R: TypedRequest<Services>>(
        &mut self,
        problem: Option<AwsError>,
        typed: &R,
    ) -> Result<R::Response, AwsError> {
        let Some(problem) = problem else { return self.dispatch(typed).await };
        self.request.set_permission_check();
        match self.dispatch(typed).await {
            Err(error) if !error.service().is_some_and(implies_authorization) => Err(error),
            Ok(_) | Err(_) => Err(problem),
        }
    }

    /// Like [`Self::dispatch_unless`], for a batch with one item.
    pub(crate) async fn perform<R>(
        &mut self,
        problem: Option<AwsError>,
        typed: &R,
    ) -> Result<OperationResult, AwsError>
    where
        R: TypedRequest<Services, Response = Vec<Result<OperationResult, Error>>>,
    {
        let result = self.dispatch_unless(problem, typed).await?.pop();
        Ok(result.unwrap_or_else(|| Err(Error::Internal("an item has no result".into())))?)
    }

    pub(crate) fn key_arn(&self, target: &Target) -> Result<String, AwsError> {
        Ok(arn::key_arn(&self.account, target.id()?))
    }

    pub(crate) fn material_id(&self, key: KeyId, version: Version) -> String {
        self.gateway.dispatcher().key_material_id(key, version)
    }

    /// A page of a list, with the members that continue it.
    pub(crate) fn page(
        &self,
        member: &str,
        items: impl Into<Value>,
        next: Option<String>,
    ) -> Reply {
        let marker = next.map(|after| input::marker(self.operation.name, &after));
        serde_json::json!({ member: items.into(), "Truncated": marker.is_some(), "NextMarker": marker })
            .into()
    }

    /// Rewrites the errors whose AWS message includes details of the request.
    pub(crate) fn explain(&self, error: AwsError) -> AwsError {
        let resource =
            self.resource.as_deref().map(|text| match arn::parse_key(&self.account, text) {
                Ok(KeyReference::Id(id)) => arn::key_arn(&self.account, id),
                Ok(KeyReference::Alias(name)) => {
                    arn::resource_arn(&self.account, format_args!("alias/{name}"))
                }
                Ok(KeyReference::Unknown) | Err(_) => text.to_owned(),
            });
        match error.service().map(|cause| (cause, cause.detail())) {
            Some((Error::Forbidden, _)) => {
                let user = self.principal.arn(self.account.id);
                let operation = self.operation.name;
                let resource = resource.map_or_default(|arn| format!(" on resource: {arn}"));
                Code::AccessDenied.with(format!(
                    "User: {user} is not authorized to perform: kms:{operation}{resource}"
                ))
            }
            Some((Error::NotFound(_), Some(ErrorDetail::Entity(EntityKind::Key)))) => {
                let is_only_key = !self.operation.name.starts_with("ReEncrypt");
                Code::NotFound.with(
                    resource
                        .filter(|_| is_only_key)
                        .map_or("The key does not exist".into(), |arn| {
                            format!("Key '{arn}' does not exist")
                        }),
                )
            }
            Some(_) | None => error.for_fields(&["page_token"], Code::InvalidMarker),
        }
    }
}

/// Whether a dry run that ends with `error` got past authorization, with a key that can be used.
#[expect(clippy::wildcard_enum_match_arm, reason = "the others are told apart by their detail")]
fn implies_authorization(error: &Error) -> bool {
    match error {
        Error::WrongState(_) => !matches!(error.detail(), Some(ErrorDetail::KeyState { .. })),
        other => matches!(
            other,
            Error::DryRun
                | Error::UnsupportedForKey(_)
                | Error::Invalid(_)
                | Error::Cryptographic
                | Error::ApprovalRequired(_)
        ),
    }
}
