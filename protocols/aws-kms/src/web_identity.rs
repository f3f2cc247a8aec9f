//! STS's `AssumeRoleWithWebIdentity`: exchanges a JWT for temporary credentials.
//!
//! The request is a login, followed by a second request in which the new session creates an access
//! key for itself. The session's token never leaves the cluster.

use axum::body::Body;
use axum::http::request::Parts;
use gateway::http::HttpBody;
use gateway::listener::ClientInfo;
use gateway::requests::{CreateSessionAccessKey, Login};
use gateway::{
    CompletedRequest, CreatedAccessKey, Credential, Gateway, GatewayError, IncomingRequest,
    LoginRequest, RequestError, RequestIds, ScreenedRequest, SecretOutput, Services,
};
use model_types::limits::JWT_MAX;
use model_types::{Action, Span};
use pipeline::Error;
use serde::Deserialize;
use values::LoginMethod;
use zeroize::Zeroizing;

use crate::error::{AwsError, Code};
use crate::input::{check_length, missing, number, violation};
use crate::reply::{Reply, XmlResult};

const OPERATION: &str = "AssumeRoleWithWebIdentity";
/// Leaves room for a JWT of the largest size, and for the other members.
const BODY_MAX: usize = 2 * JWT_MAX;
/// A login session lasts at most an hour, which is also the default limit of a role in AWS.
const SECONDS_MAX: u16 = 3_600;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Form {
    action: Option<String>,
    role_arn: Option<String>,
    role_session_name: Option<String>,
    web_identity_token: Option<Zeroizing<String>>,
    duration_seconds: Option<String>,
}

/// A validated request.
#[derive(Debug)]
struct Input {
    account: u64,
    session_name: String,
    login: LoginRequest,
}

pub(crate) async fn assume_role(
    gateway: &Gateway<Services>,
    (head, body): (&Parts, Body),
    (client, ids): (&ClientInfo, &RequestIds),
) -> CompletedRequest<Reply, AwsError> {
    let credential = Ok(Credential::new(None, &[]));
    let incoming = IncomingRequest {
        protocol: gateway::Protocol::Aws,
        action: Action::Login,
        ids,
        client,
        credential,
    };
    let handle = async |screened: ScreenedRequest| {
        let (request, body) = screened.admit(gateway, HttpBody::new(head, body), BODY_MAX).await?;
        let Input { account, session_name, login } = parse(&body).map_err(RequestError::Other)?;
        let login = Login { shown: login, recipient: None };
        let (_, token) = gateway.dispatcher().dispatch(&request, &login).await?.value;
        let SecretOutput::Plain(token) = token else {
            return Err(GatewayError::from(Error::Internal("the token is sealed".into())).into());
        };
        let session = token.expose(|text| Credential::new(Some(text), &[]));
        let create = CreateSessionAccessKey { account, name: session_name };
        let created = create_access_key(gateway, (head, client, ids), session, &create).await;
        created.map(|created| render(account, &created)).map_err(RequestError::Other)
    };
    let CompletedRequest { result, receipt } = gateway.serve(incoming, handle).await;
    CompletedRequest { result: result.map_err(explain), receipt }
}

async fn create_access_key(
    gateway: &Gateway<Services>,
    (head, client, login_ids): (&Parts, &ClientInfo, &RequestIds),
    session: Credential,
    create: &CreateSessionAccessKey,
) -> Result<CreatedAccessKey, AwsError> {
    let ids = &gateway.request_ids(Some(login_ids.request_id().as_bytes()));
    let action = Action::CreateSessionAccessKey;
    let incoming = IncomingRequest {
        protocol: gateway::Protocol::Aws,
        action,
        ids,
        client,
        credential: Ok(session),
    };
    let handle = async |screened: ScreenedRequest| {
        let (request, _) =
            screened.admit(gateway, HttpBody::new(head, Body::empty()), usize::MAX).await?;
        Ok(gateway.dispatcher().dispatch(&request, create).await?.value)
    };
    Box::pin(gateway.serve(incoming, handle)).await.result
}

fn parse(body: &[u8]) -> Result<Input, AwsError> {
    let unreadable = |_| Code::Validation.with("The body must be a form without repeated members.");
    let form: Form = serde_urlencoded::from_bytes(body).map_err(unreadable)?;
    if form.action.as_deref() != Some(OPERATION) {
        return Err(GatewayError::MissingCredential.into());
    }
    let members: Vec<(String, serde::de::IgnoredAny)> =
        serde_urlencoded::from_bytes(body).map_err(unreadable)?;
    if members.iter().any(|(name, _)| name == "Policy" || name.starts_with("PolicyArns.")) {
        return Err(Code::Validation.with(
            "Session policies are not supported: the credentials have the subject's permissions.",
        ));
    }
    if members.iter().any(|(name, _)| name == "ProviderId") {
        return Err(Code::Validation.with("ProviderId is not supported: the token must be a JWT."));
    }

    let arn = form.role_arn.ok_or_else(|| missing("RoleArn"))?;
    let account = arn.strip_prefix("arn:aws:iam::").and_then(|rest| rest.split_once(":role/"));
    let account = account.and_then(|(id, _)| id.parse().ok()).ok_or_else(|| {
        violation("RoleArn", format_args!("have the form arn:aws:iam::ACCOUNT:role/NAME"))
    })?;
    let session_name = form.role_session_name.ok_or_else(|| missing("RoleSessionName"))?;
    check_length("RoleSessionName", session_name.len(), 2..=64)?;
    if !session_name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_+=,.@-".contains(&byte))
    {
        return Err(violation("RoleSessionName", format_args!(r"satisfy the pattern [\w+=,.@-]*")));
    }
    let seconds =
        form.duration_seconds.map_or(SECONDS_MAX.into(), |text| text.parse().unwrap_or(0));
    // A duration that is not a number was read as 0, so the range check rejects it too.
    let seconds = number("DurationSeconds", seconds, 900..=SECONDS_MAX)?;
    let jwt = form.web_identity_token.ok_or_else(|| missing("WebIdentityToken"))?;
    let login = LoginRequest {
        // This method also accepts the JWTs of other issuers.
        method: LoginMethod::Kubernetes,
        // The SDKs send a token file as it is, with any byte-order mark and line break.
        text: jwt.trim_start_matches('\u{feff}').trim_ascii().to_owned().into(),
        of: None,
        ttl: Some(Span(u64::from(seconds) * 1_000)),
        is_renewable: false,
    };
    Ok(Input { account, session_name, login })
}

fn render(
    account: u64,
    CreatedAccessKey { key, secret, session_token }: &CreatedAccessKey,
) -> Reply {
    let mut result = XmlResult::new(OPERATION);
    result.group("Credentials", |group| {
        group.text("AccessKeyId", &key.access_key_id);
        group.text("SecretAccessKey", secret);
        group.text("SessionToken", session_token.as_deref().map_or("", String::as_str));
        group.text("Expiration", &key.expires_at.map_or_default(|at| at.to_string()));
    });
    result.group("AssumedRoleUser", |group| {
        group.text("Arn", &key.arn);
        group.text("AssumedRoleId", &format!("{account}:{}", key.name));
    });
    let subject = key.principal.split_once('/').map_or("", |(_, subject)| subject);
    result.text("SubjectFromWebIdentityToken", subject);
    Reply::Xml(result)
}

fn explain(error: AwsError) -> AwsError {
    match error.service() {
        Some(Error::Unauthenticated) => AwsError::Unauthenticated(
            Code::InvalidIdentityToken,
            "The token is expired, revoked, or not from a trusted issuer. An administrator can find \
             the reason with `strongroom issuer check`."
                .into(),
        ),
        Some(Error::Forbidden) => Code::AccessDenied
            .with("Not authorized to perform sts:AssumeRoleWithWebIdentity: no namespace has the account id in RoleArn."),
        Some(Error::IssuerUnavailable) => Code::IdpCommunicationError.with("The issuer does not respond."),
        _ if error == AwsError::Gateway(GatewayError::TooManyFailures) => {
            Code::Throttling.with("Too many failed logins from this address.")
        }
        _ => error,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const VALID: &str = "Action=AssumeRoleWithWebIdentity&Version=2011-06-15&RoleSessionName=ci\
        &RoleArn=arn%3Aaws%3Aiam%3A%3A123456789012%3Arole%2Fany&WebIdentityToken=%EF%BB%BFa.b.c%0D%0A";

    #[test]
    fn a_token_file_may_have_a_byte_order_mark_and_a_line_break() {
        let input = parse(VALID.as_bytes()).unwrap();
        assert_eq!((input.account, input.login.text.as_str()), (123_456_789_012, "a.b.c"));
        assert_eq!(input.login.ttl, Some(Span::from_hours(1)));
    }

    #[test]
    fn a_member_that_cannot_be_honoured_is_rejected() {
        for (added, expected) in [
            ("Policy=%7B%7D", "Session policies"),
            ("PolicyArns.member.1.arn=x", "Session policies"),
            ("ProviderId=www.amazon.com", "ProviderId"),
            ("DurationSeconds=3601", "DurationSeconds"),
            ("DurationSeconds=soon", "DurationSeconds"),
            ("RoleArn=again", "repeated"),
        ] {
            let (code, message) =
                parse(format!("{VALID}&{added}").as_bytes()).unwrap_err().parts(false);
            assert!(code == Code::Validation && message.contains(expected), "{added}: {message}");
        }
    }

    #[test]
    fn a_role_and_a_session_name_must_have_the_form_that_sts_requires() {
        for (valid, replacement, member) in [
            ("123456789012", "shop", "RoleArn"),
            ("%3Arole%2F", "%3Auser%2F", "RoleArn"),
            ("=ci", "=c", "RoleSessionName"),
            ("=ci", "=c%2Fi", "RoleSessionName"),
            ("=ci", &format!("={}", "c".repeat(65)), "RoleSessionName"),
        ] {
            let error = parse(VALID.replace(valid, replacement).as_bytes()).unwrap_err();
            let (code, message) = error.parts(false);
            assert!(
                code == Code::Validation && message.contains(member),
                "{replacement}: {message}"
            );
        }
    }

    #[test]
    fn a_failed_login_has_the_error_code_of_sts() {
        for (error, expected) in [
            (GatewayError::Service(Error::Unauthenticated), Code::InvalidIdentityToken),
            (GatewayError::Service(Error::IssuerUnavailable), Code::IdpCommunicationError),
            (GatewayError::TooManyFailures, Code::Throttling),
            (GatewayError::MissingCredential, Code::MissingAuthenticationToken),
        ] {
            assert_eq!(explain(error.into()).parts(false).0, expected);
        }
    }
}
