//! Creates, lists and ends grants.

use gateway::GrantFilter;
use gateway::requests::{CreateGrant, FindGrants, ListGrants, RetireGrant, RevokeGrant};
use model::Principal;
use model_types::{GrantId, GrantOperation, KeyId, State};
use serde::Deserialize;
use serde_json::{Value, json};
use values::{Grant, GrantConstraints};

use crate::arn;
use crate::call::{Call, HandlerResult};
use crate::error::{AwsError, Code};
use crate::input::{EncryptionContext, PageInput, check_length, missing, one_of, violation};
use crate::reply::{Reply, timestamp};

const OPERATIONS: [(&str, GrantOperation); 19] = [
    ("Decrypt", GrantOperation::Decrypt),
    ("Encrypt", GrantOperation::Encrypt),
    ("GenerateDataKey", GrantOperation::MakeDataKey),
    ("GenerateDataKeyWithoutPlaintext", GrantOperation::MakeWrappedDataKey),
    ("GenerateDataKeyPair", GrantOperation::MakeDataKeyPair),
    ("GenerateDataKeyPairWithoutPlaintext", GrantOperation::MakeWrappedDataKeyPair),
    ("ReEncryptFrom", GrantOperation::ReencryptFrom),
    ("ReEncryptTo", GrantOperation::ReencryptTo),
    ("Sign", GrantOperation::Sign),
    ("Verify", GrantOperation::Verify),
    ("GetPublicKey", GrantOperation::ShowPublicKey),
    ("CreateGrant", GrantOperation::CreateGrant),
    ("RetireGrant", GrantOperation::RetireGrant),
    ("DescribeKey", GrantOperation::ShowKey),
    ("GenerateMac", GrantOperation::Mac),
    ("VerifyMac", GrantOperation::VerifyMac),
    ("DeriveSharedSecret", GrantOperation::Agree),
    ("Encapsulate", GrantOperation::Encapsulate),
    ("Decapsulate", GrantOperation::Decapsulate),
];

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct CreateInput {
    key_id: String,
    grantee_principal: Option<String>,
    retiring_principal: Option<String>,
    operations: Vec<String>,
    constraints: Option<Constraints>,
    name: Option<String>,
    grantee_service_principal: Option<String>,
    retiring_service_principal: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Constraints {
    encryption_context_subset: EncryptionContext,
    encryption_context_equals: EncryptionContext,
    source_arn: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ListInput {
    key_id: String,
    grant_id: Option<String>,
    grantee_principal: Option<String>,
    grantee_service_principal: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct RetirableInput {
    retiring_principal: Option<String>,
    retiring_service_principal: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct EndInput {
    grant_token: Option<String>,
    key_id: Option<String>,
    grant_id: Option<String>,
}

pub(super) async fn create(call: &mut Call<'_>) -> HandlerResult {
    let input: CreateInput = call.input_with_options()?;
    let source_arn =
        input.constraints.as_ref().and_then(|constraints| constraints.source_arn.as_ref());
    if source_arn
        .or(input.grantee_service_principal.as_ref())
        .or(input.retiring_service_principal.as_ref())
        .is_some()
    {
        return Err(Code::Validation.invalid("There are no AWS services here, so SourceArn and service principals are not supported."));
    }
    check_length("Operations", input.operations.len(), 1..=100)?;
    if input
        .name
        .iter()
        .flat_map(|name| name.bytes())
        .any(|byte| !byte.is_ascii_alphanumeric() && !b":/_-".contains(&byte))
    {
        return Err(violation(
            "Name",
            format_args!("satisfy regular expression pattern: ^[a-zA-Z0-9:/_-]+$"),
        ));
    }
    let new = values::CreateGrant {
        grantee: principal(
            call,
            &input.grantee_principal.ok_or_else(|| missing("GranteePrincipal"))?,
        )?,
        retiring: input.retiring_principal.map(|arn| principal(call, &arn)).transpose()?,
        operations: input
            .operations
            .iter()
            .map(|name| one_of("Operations", name, &OPERATIONS))
            .collect::<Result<_, _>>()?,
        constraints: input.constraints.map(|constraints| GrantConstraints {
            aad_pairs_equal: constraints.encryption_context_equals,
            aad_pairs_include: constraints.encryption_context_subset,
            ..GrantConstraints::default()
        }),
        name: input.name,
        ..values::CreateGrant::default()
    };
    let target = call.current_target(&input.key_id).await?;
    let created = call
        .dispatch_unless(
            target.require_state(|state| state == State::Enabled),
            &CreateGrant { name: target.name, new: new.into() },
        )
        .await;
    let Grant { id, key_id, .. } = created
        .map_err(|error| error.for_fields(&["grantee", "retiring"], Code::InvalidArn))?
        .value;
    // A grant is in force when it is acknowledged, so its token only has to name it.
    Ok(json!({"GrantToken": format!("{key_id}{id}"), "GrantId": id}).into())
}

pub(super) async fn list(call: &mut Call<'_>) -> HandlerResult {
    let input = call.input::<ListInput>()?;
    let mut page = call.input::<PageInput>()?.page(call.operation.name, 50, 100)?;
    let id = input.grant_id.as_deref().map(parse_id).transpose()?;
    if id.is_some() {
        page.size = model_types::limits::KEY_GRANTS_MAX;
    }
    let filter = GrantFilter {
        grantee: input.grantee_principal.map(|arn| principal(call, &arn)).transpose()?,
        retiring: None,
    };
    let name = call.target(&input.key_id).await?.name;
    let (mut grants, next) = call.dispatch(&ListGrants { name, filter, page }).await?.value;
    grants.retain(|grant| {
        id.is_none_or(|id| grant.id == id.to_string()) && input.grantee_service_principal.is_none()
    });
    Ok(call.page(
        "Grants",
        grants.into_iter().map(|grant| render(call, grant)).collect::<Value>(),
        next,
    ))
}

pub(super) async fn list_retirable(call: &Call<'_>) -> HandlerResult {
    let input: RetirableInput = call.input()?;
    let page = call.input::<PageInput>()?.page(call.operation.name, 50, 100)?;
    if input.retiring_service_principal.is_some() {
        return Err(Code::Validation.invalid("RetiringServicePrincipal is not supported."));
    }
    let retiring = input.retiring_principal.ok_or_else(|| missing("RetiringPrincipal"))?;
    let filter = GrantFilter { grantee: None, retiring: Some(principal(call, &retiring)?) };
    let (grants, next) = call.dispatch(&FindGrants { filter, page }).await?.value;
    Ok(call.page(
        "Grants",
        grants.into_iter().map(|grant| render(call, grant)).collect::<Value>(),
        next,
    ))
}

pub(super) async fn retire(call: &mut Call<'_>) -> HandlerResult {
    let input: EndInput = call.input_with_options()?;
    let (key_id, id) = match &input.grant_token {
        Some(token) => {
            let parts = token.split_at_checked(32).filter(|(key, _)| KeyId::parse(key).is_some());
            let parts = parts.and_then(|(key, id)| Some((key, GrantId::parse(id)?)));
            parts.ok_or_else(|| {
                Code::InvalidGrantToken.invalid("The grant token must come from CreateGrant.")
            })?
        }
        None => input.key_and_id()?,
    };
    let name = call.target(key_id).await?.name;
    call.dispatch(&RetireGrant { name, id }).await.map(|_| Reply::Empty)
}

pub(super) async fn revoke(call: &mut Call<'_>) -> HandlerResult {
    let input: EndInput = call.input_with_options()?;
    let (key_id, id) = input.key_and_id()?;
    let name = call.target(key_id).await?.name;
    call.dispatch(&RevokeGrant { name, id }).await.map(|_| Reply::Empty)
}

impl EndInput {
    fn key_and_id(&self) -> Result<(&str, GrantId), AwsError> {
        let key_id = self.key_id.as_deref().ok_or_else(|| missing("KeyId"))?;
        Ok((key_id, parse_id(self.grant_id.as_deref().ok_or_else(|| missing("GrantId"))?)?))
    }
}

fn parse_id(text: &str) -> Result<GrantId, AwsError> {
    GrantId::parse(text)
        .ok_or_else(|| Code::InvalidGrantId.invalid("A grant id has 64 hexadecimal digits."))
}

fn principal(call: &Call<'_>, text: &str) -> Result<String, AwsError> {
    let invalid = || {
        Code::InvalidArn.invalid("A principal must be the `arn` of an access key of this account.")
    };
    arn::parse_principal(&call.account, text)
        .map(|principal| principal.to_string())
        .ok_or_else(invalid)
}

fn render(call: &Call<'_>, grant: Grant) -> Value {
    let arn = |text: &str| Principal::parse(text).map(|principal| principal.arn(call.account.id));
    let operations = OPERATIONS
        .iter()
        .filter(|(_, operation)| grant.operations.iter().any(|own| own == operation));
    let constraints = grant.constraints.map(|constraints| json!({"EncryptionContextEquals": constraints.aad_pairs_equal, "EncryptionContextSubset": constraints.aad_pairs_include}));
    json!({
        "KeyId": KeyId::parse(&grant.key_id).map(|id| arn::key_arn(&call.account, id)), "GrantId": grant.id, "Name": grant.name,
        "CreationDate": timestamp(grant.created_at.0), "IssuingAccount": arn::root_arn(&call.account),
        "GranteePrincipal": arn(&grant.grantee), "RetiringPrincipal": grant.retiring.as_deref().and_then(arn),
        "Operations": operations.map(|(name, _)| name).collect::<Vec<_>>(), "Constraints": constraints,
    })
}
