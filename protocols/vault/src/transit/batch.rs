//! Runs a request that has one item or a `batch_input`, and reads and writes `vault:v1:` values.

use axum::http::StatusCode;
use base64::Engine;
use base64::engine::general_purpose::{GeneralPurpose, STANDARD};
use gateway::requests::Authenticate;
use gateway::{OperationResult, Services, TypedRequest};
use model_types::Version;
use pipeline::Error;
use values::VaultText;

use crate::call::{Call, HandlerResult};
use crate::error::{KeyContext, VaultError};
use crate::fields::Fields;
use crate::reply::{Datum, Object, Reply};

/// The items of a request. Without `batch_input`, the body itself is the only item.
pub(super) struct Batch<'a> {
    body: &'a Fields<'a>,
    items: Option<Vec<Fields<'a>>>,
}

/// A parsed item, with the key version that it names.
pub(super) type ParsedItem<T> = Result<(T, Option<Version>), VaultError>;

/// The result of each item.
pub(super) type ItemResults = Vec<Result<Object, VaultError>>;

impl<'a> Batch<'a> {
    pub(super) fn read(body: &'a Fields<'a>) -> Result<Self, VaultError> {
        Ok(Self { body, items: body.batch()? })
    }

    pub(super) fn items(&self) -> &[Fields<'a>] {
        self.items.as_deref().unwrap_or(std::slice::from_ref(self.body))
    }

    pub(super) fn is_list(&self) -> bool {
        self.items.is_some()
    }

    /// Fails unless every item has the field.
    pub(super) fn require(&self, name: &str, text: &str) -> Result<(), VaultError> {
        if self.items().iter().all(|item| item.names(name)) {
            Ok(())
        } else {
            Err(VaultError::invalid(text))
        }
    }

    /// Returns whether the items have a context, which all or none must have.
    pub(super) fn has_context(&self) -> Result<bool, VaultError> {
        let has = |item: &Fields<'_>| item.text("context").map(|context| !context.is_empty());
        let first = has(&self.items()[0])?;
        for item in &self.items()[1..] {
            if has(item)? != first {
                return Err(VaultError::invalid(
                    "context should be set either in all the request blocks or in none",
                ));
            }
        }
        Ok(first)
    }

    /// Parses each item. An error of a request's only item fails the request.
    pub(super) fn parse<T>(
        &self,
        parse: impl Fn(&Fields<'a>) -> ParsedItem<T>,
    ) -> Result<Vec<ParsedItem<T>>, VaultError> {
        let Some(items) = &self.items else { return Ok(vec![Ok(parse(self.body)?)]) };
        for item in items {
            // A value of the wrong type fails the whole batch.
            item.integer("key_version")?;
            item.text("reference")?;
        }
        Ok(items.iter().map(parse).collect())
    }

    /// The response of `rewrap`, `hmac`, `sign` and `verify`, whose status does not depend on the items.
    pub(super) fn reply(&self, mut results: ItemResults) -> HandlerResult {
        let is_denied = |result: &Result<Object, VaultError>| {
            result.as_ref().is_err_and(|error| error.status() == StatusCode::FORBIDDEN)
        };
        let Some(items) = self.items.as_ref().filter(|_| !results.iter().all(is_denied)) else {
            return results.swap_remove(0).map(Reply::data);
        };
        let render = |(result, item): (Result<Object, VaultError>, &Fields<'_>)| {
            let object =
                result.unwrap_or_else(|error| Object::default().with("error", error.parts().1));
            object.with("reference", item.text("reference").unwrap_or_default())
        };
        let rendered = results.into_iter().zip(items).map(render).collect();
        Ok(Reply::data(Object::default().with_datum("batch_results", Datum::List(rendered))))
    }

    /// The response of `encrypt` and `decrypt`, which has an error status if an item failed.
    pub(super) fn reply_with_status(
        &self,
        results: ItemResults,
        partial_failure: Option<StatusCode>,
    ) -> HandlerResult {
        let is_client_error = results
            .iter()
            .filter_map(|result| result.as_ref().err())
            .map(|error| error.status().is_client_error())
            .max();
        let status = match (is_client_error, partial_failure) {
            (None, _) => StatusCode::OK,
            (Some(_), Some(status)) if results.iter().any(Result::is_ok) => status,
            (Some(true), _) => StatusCode::BAD_REQUEST,
            (Some(false), _) => StatusCode::INTERNAL_SERVER_ERROR,
        };
        let mut reply = self.reply(results)?;
        reply.status = status;
        Ok(reply)
    }
}

/// Reads `partial_failure_response_code`.
pub(super) fn partial_failure_status(body: &Fields<'_>) -> Result<Option<StatusCode>, VaultError> {
    let parse = |code: i64| {
        let status = u16::try_from(code)
            .ok()
            .filter(|code| (200..600).contains(code) && ![204, 304].contains(code));
        let status = status.and_then(|code| StatusCode::from_u16(code).ok());
        status.ok_or_else(|| {
            VaultError::invalid(
                "`partial_failure_response_code` must be a status from 200 to 599 that has a body",
            )
        })
    };
    body.integer("partial_failure_response_code")?.filter(|code| *code != 0).map(parse).transpose()
}

/// Sends the valid items to the leader in one request. `render` also gets the position of its item.
pub(super) async fn run<T, R, Output>(
    call: &Call<'_>,
    context: KeyContext<'_>,
    parsed: Vec<ParsedItem<T>>,
    request: impl FnOnce(Vec<T>) -> R,
    render: impl Fn(usize, OperationResult) -> Result<Output, VaultError>,
) -> Result<Vec<Result<Output, VaultError>>, VaultError>
where
    R: TypedRequest<Services, Response = Vec<Result<OperationResult, Error>>>,
{
    let mut valid = Vec::with_capacity(parsed.len());
    let versions: Vec<_> = parsed
        .into_iter()
        .map(|item| {
            item.map(|(item, version)| {
                valid.push(item);
                version
            })
        })
        .collect();
    let results = if valid.is_empty() {
        call.dispatch(&Authenticate {}).await.map(|()| Vec::new())
    } else {
        call.dispatch(&request(valid)).await
    };
    let mut results = results.map_err(|error| context.explain(error))?.into_iter();
    let complete = |(position, version): (usize, Result<Option<Version>, VaultError>)| {
        let context = KeyContext { version: version?, ..context };
        let result =
            results.next().unwrap_or_else(|| Err(Error::Internal("an item has no result".into())));
        render(position, result.map_err(|error| context.explain(error.into()))?)
    };
    Ok(versions.into_iter().enumerate().map(complete).collect())
}

/// Splits `vault:v<version>:<base64>`. `noun` names the value in errors.
pub(super) fn split_versioned<'a>(
    text: &'a str,
    noun: &str,
) -> Result<(Version, &'a str), VaultError> {
    let parts = VaultText::parse(text)
        .map_err(|error| VaultError::invalid(format!("invalid {noun}: {error}")))?;
    Ok((Version(parts.version), parts.base64))
}

pub(super) fn versioned(version: Version, bytes: &[u8]) -> String {
    versioned_in(&STANDARD, version, bytes)
}

pub(super) fn versioned_in(encoding: &GeneralPurpose, version: Version, bytes: &[u8]) -> String {
    let mut text = format!("{}{version}:", VaultText::PREFIX);
    encoding.encode_string(bytes, &mut text);
    text
}
