//! Validation of request fields.

use crypto::CryptoError;
use model::{Key, LifecyclePatch, Records, view};
use model_types::limits::{BATCH_MAX, DESCRIPTION_MAX};
use model_types::text::is_plain;
use model_types::{Algorithm, Export, Label, PlaintextExport, Purpose, Scheme, Span};
use pipeline::{Error, ErrorDetail};

pub(super) fn description(description: &str) -> Result<(), Error> {
    length("description", description.len(), DESCRIPTION_MAX)?;
    if !is_plain(description) {
        let message = "`description` must not contain a control or invisible character, except line feeds \
             and tabs";
        return Err(Error::invalid_field("description", message));
    }
    Ok(())
}

pub(super) fn labels(count: usize) -> Result<(), Error> {
    Label::check_count(count).map_err(|error| Error::invalid_field("labels", error.to_string()))
}

pub(super) fn purpose(algorithm: Algorithm, purpose: Purpose) -> Result<(), Error> {
    if algorithm.purposes().contains(&purpose) {
        return Ok(());
    }
    let all: Vec<_> = algorithm.purposes().iter().map(|it| it.as_str()).collect();
    let all = all.join(" or ");
    Err(Error::invalid_field(
        "purpose",
        format!("`purpose` must be {all} for {algorithm} keys, not {purpose}"),
    ))
}

pub(super) fn rotation(
    records: &dyn Records,
    period: Option<Span>,
    lifecycle: &LifecyclePatch,
) -> Result<(), Error> {
    if lifecycle.retire_after.value() == Some(Span(0)) {
        return Err(Error::invalid_field(
            "rotation.retire_after",
            "`rotation.retire_after` must be more than 0s",
        ));
    }
    let Some(period) = period else { return Ok(()) };
    let min = view::key_settings(records)?.min_rotation_period(view::is_development(records)?);
    if period < min {
        let min = match min.0 / 1_000 {
            seconds if seconds % 3_600 == 0 => format!("{}h", seconds / 3_600),
            seconds => format!("{seconds}s"),
        };
        return Err(Error::invalid_field(
            "rotation.period",
            format!("`rotation.period` must be at least {min}"),
        ));
    }
    Ok(())
}

pub(super) fn draft(records: &dyn Records, algorithm: Algorithm) -> Result<(), Error> {
    if algorithm.is_draft() && !view::key_settings(records)?.draft_algorithms {
        let message =
            "is based on a draft standard: enable the setting `draft_algorithms` to use it";
        return Err(Error::invalid_field("algorithm", format!("{algorithm} {message}")));
    }
    Ok(())
}

/// Checks that the cluster allows a new key with this `export` setting.
pub(super) fn export(records: &dyn Records, export: Export) -> Result<(), Error> {
    if export == Export::Plaintext
        && view::protocol_settings(records)?.plaintext_export == PlaintextExport::Forbidden
    {
        let message = "the cluster setting `plaintext_export` forbids new keys that can be exported in \
                       plaintext: set `export` to none or sealed (in KMIP, set Sensitive)";
        return Err(Error::ForbiddenBySetting(message.into()));
    }
    Ok(())
}

pub(super) fn batch(items: usize) -> Result<(), Error> {
    if (1..=BATCH_MAX).contains(&items) {
        return Ok(());
    }
    let message = format!("`batch` has {items} items, from 1 to {BATCH_MAX} are allowed");
    Err(if items == 0 {
        Error::invalid_field("batch", message)
    } else {
        over_limit("batch", BATCH_MAX, message)
    })
}

pub(super) fn length(field: &str, actual: usize, max: usize) -> Result<(), Error> {
    if actual <= max {
        return Ok(());
    }
    Err(over_limit(field, max, format!("`{field}` has {actual} bytes, at most {max} are allowed")))
}

pub(super) fn over_limit(field: &str, max: usize, message: String) -> Error {
    Error::Invalid(message.into())
        .with_detail(ErrorDetail::FieldLimit { name: field.into(), max: max as u64 })
}

/// Returns the requested option if the key supports it, or the key's default if none was requested.
pub(super) fn one_of<T: Copy + PartialEq + std::fmt::Display>(
    field: &str,
    key: &Key,
    supported: &[T],
    requested: Option<T>,
) -> Result<T, Error> {
    let selected =
        supported.iter().copied().find(|it| requested.is_none_or(|requested| requested == *it));
    selected.ok_or_else(|| {
        let all: Vec<_> = supported.iter().map(T::to_string).collect();
        let all = if all.is_empty() { "none".into() } else { all.join(", ") };
        Error::UnsupportedForKey(format!(
            "`{field}`: for this operation, {} supports {all}",
            key.algorithm
        ))
    })
}

/// Selects the RSA encryption scheme. Returns `None` for a symmetric key.
pub(super) fn encryption_scheme(
    key: &Key,
    requested: Option<Scheme>,
    aad: &[u8],
) -> Result<Option<Scheme>, Error> {
    let supported = key.algorithm.encryption_schemes();
    if supported.is_empty() && requested.is_none() {
        return Ok(None);
    }
    if !supported.is_empty() && !aad.is_empty() {
        return Err(Error::aad_for_rsa_key());
    }
    one_of("scheme", key, supported, requested).map(Some)
}

/// Reports input that is too long for the key as the caller's error, and any other failure as
/// internal.
pub(super) fn crypto_error(error: CryptoError) -> Error {
    if matches!(error, CryptoError::TooLong { .. }) {
        Error::Invalid(error.to_string().into())
    } else {
        wrapping::internal(error)
    }
}
