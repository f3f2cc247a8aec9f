//! Parses and validates request fields. Errors name the field but never repeat its value.

use std::collections::BTreeMap;

use model::{Holder, Principal, view};
use model_types::limits::SOURCES_MAX;
use model_types::{Label, Name, Network, Span};
use pipeline::{Error, Sight};

pub(crate) fn invalid(why: impl Into<String>) -> Error {
    Error::Invalid(why.into().into())
}

pub(crate) fn name(field: &str, text: &str) -> Result<Name, Error> {
    Name::new(text).map_err(|why| Error::invalid_field(field, format!("`{field}` {why}")))
}

pub(crate) fn sources(given: &[String]) -> Result<Vec<Network>, Error> {
    if given.len() > SOURCES_MAX {
        return Err(Error::invalid_field(
            "source",
            format!("`source` must have at most {SOURCES_MAX} networks"),
        ));
    }
    let parse = |(at, text): (usize, &String)| {
        text.parse().map_err(|why| Error::invalid_field("source", format!("`source[{at}]` {why}")))
    };
    given.iter().enumerate().map(parse).collect()
}

/// Validates an optional duration, which must be between one second and the given maximum.
pub(crate) fn span(
    field: &str,
    given: Option<values::Span>,
    usual: Span,
    most: Span,
) -> Result<Span, Error> {
    let span = given.map_or(usual, |it| Span(it.0));
    if (Span(1_000)..=most).contains(&span) {
        return Ok(span);
    }
    Err(Error::invalid_field(
        field,
        format!("`{field}` must be from 1s to {}", values::Span(most.0)),
    ))
}

/// Applies a merge patch to a set of labels.
pub(crate) fn labels<'t>(
    mut labels: BTreeMap<Label, Label>,
    patch: impl IntoIterator<Item = (&'t String, Option<&'t String>)>,
) -> Result<BTreeMap<Label, Label>, Error> {
    let patched = || {
        for (name, value) in patch {
            match value {
                Some(value) => labels.insert(Label::name(name)?, Label::value(value)?),
                None => labels.remove(&Label::name(name)?),
            };
        }
        Label::check_count(labels.len()).map(|()| labels)
    };
    patched().map_err(|why| invalid(why.to_string()))
}

/// Parses a principal or group. A machine can also be specified by its name in the request's
/// namespace.
pub(crate) fn holder(sight: &Sight<'_>, field: &str, text: &str) -> Result<Holder, Error> {
    if let Some(holder) = Holder::parse(text) {
        return Ok(holder);
    }
    let Some(name) = text.strip_prefix("machine:").and_then(|name| Name::new(name).ok()) else {
        return Err(Error::invalid_field(
            field,
            format!(
                "`{field}` must be token:<id>, user:<issuer>/<subject>, \
                 service:<issuer>/<subject>, machine:<id> or group:<issuer>/<name>"
            ),
        ));
    };
    let namespace = sight.site().scope.namespace().cloned().unwrap_or_default();
    let machine = view::machine_named(sight, &namespace, &name)?;
    let missing = || {
        Error::invalid_field(
            field,
            format!("`{field}` names no machine of the namespace {namespace}"),
        )
    };
    Ok(Holder::Principal(Principal::Machine(machine.ok_or_else(missing)?.id)))
}

pub(crate) fn principal(sight: &Sight<'_>, field: &str, text: &str) -> Result<Principal, Error> {
    match holder(sight, field, text)? {
        Holder::Principal(principal) => Ok(principal),
        Holder::Group(..) => {
            Err(Error::invalid_field(field, format!("`{field}` is a group, not a principal")))
        }
    }
}

/// Rejects a subject whose token, machine or issuer does not exist, so that a typo does not appear
/// to succeed.
pub(crate) fn check_exists(sight: &Sight<'_>, field: &str, holder: &Holder) -> Result<(), Error> {
    let (exists, what) = match holder {
        Holder::Group(issuer, _)
        | Holder::Principal(Principal::User(issuer, _) | Principal::Service(issuer, _)) => {
            (view::issuer(sight, issuer)?.is_some(), "an issuer")
        }
        Holder::Principal(Principal::Token(id)) => {
            let is_session =
                view::token_details(sight, *id)?.is_some_and(|it| it.session.is_some());
            (view::token(sight, *id)?.is_some() && !is_session, "a token")
        }
        Holder::Principal(Principal::Machine(id)) => {
            (view::machine(sight, *id)?.is_some(), "a machine")
        }
        Holder::Principal(Principal::Cluster | Principal::Recorded(_)) => (false, "a principal"),
    };
    if exists {
        Ok(())
    } else {
        Err(Error::invalid_field(field, format!("`{field}` names {what} that does not exist")))
    }
}
