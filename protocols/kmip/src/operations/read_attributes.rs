//! Get Attributes, Get Attribute List and Check.

use std::collections::{BTreeMap, BTreeSet};

use model_types::{State, UsageMask};
use ttlv::Item;
use ttlv::tag;

use super::{Response, identifier};
use crate::attributes::computed::{attributes_of, is_destroyed, properties_of, usage_limit};
use crate::attributes::{Attribute, encoding};
use crate::failure::{Failure, Reason};
use crate::fields::Fields;
use crate::session::Session;
use crate::version::V2_0;

pub(super) async fn get_attributes(session: &mut Session<'_>, payload: &Item) -> Response {
    let references = payload.all(tag::ATTRIBUTE_NAME).chain(payload.all(tag::ATTRIBUTE_REFERENCE));
    let names = references.map(encoding::parse_reference).collect::<Result<BTreeSet<_>, _>>()?;
    let (object, version) = (session.load(payload).await?, session.version);
    let is_wanted = |it: &Attribute| {
        it.exists_in(version)
            && if names.is_empty() {
                !it.is_returned_only_by_name(version)
            } else {
                names.contains(&it.name)
            }
    };
    let mut counts = BTreeMap::<String, usize>::new();
    let attributes = attributes_of(&object).into_iter().filter(is_wanted).map(|attribute| {
        let count = counts.entry(attribute.name.clone()).or_default();
        *count += 1;
        encoding::render(attribute, *count - 1, version)
    });
    let attributes = if version < V2_0 {
        attributes.collect()
    } else {
        vec![tag::ATTRIBUTES.structure(attributes)]
    };
    Ok([identifier(object.key.id)].into_iter().chain(attributes).collect())
}

pub(super) async fn get_attribute_list(session: &mut Session<'_>, payload: &Item) -> Response {
    let (object, version, mut seen) =
        (session.load(payload).await?, session.version, BTreeSet::new());
    let mut attributes = attributes_of(&object);
    attributes.retain(|it| it.exists_in(version) && seen.insert(it.name.clone()));
    let references = attributes.iter().map(|it| encoding::render_reference(it, version));
    Ok([identifier(object.key.id)].into_iter().chain(references).collect())
}

/// Checks the usage that the client intends. Any Lease Time is allowed, because leases do not expire.
pub(super) async fn check(session: &mut Session<'_>, payload: &Item) -> Response {
    let mask = payload
        .optional::<i32>(tag::CRYPTOGRAPHIC_USAGE_MASK)?
        .map(|it| UsageMask(it.cast_unsigned()));
    let count = payload.optional::<u64>(tag::USAGE_LIMITS_COUNT)?;
    let object = session.load(payload).await?;
    if is_destroyed(&object.key) {
        return Err(Reason::Destroyed.because("the object is destroyed"));
    }
    if object.key.state.kind() == State::Disabled {
        return Err(Reason::PermissionDenied.because("the key is disabled"));
    }
    let exceeded = [
        (
            tag::USAGE_LIMITS_COUNT,
            count.zip(usage_limit(&object)).is_some_and(|(count, (.., left))| count > left),
        ),
        (
            tag::CRYPTOGRAPHIC_USAGE_MASK,
            mask.is_some_and(|mask| !properties_of(&object).usage_mask.contains(mask)),
        ),
    ];
    let rejected: Vec<_> = exceeded
        .into_iter()
        .filter(|it| it.1)
        .filter_map(|(tag, _)| payload.first(tag).cloned())
        .collect();
    if rejected.is_empty() {
        return Ok(vec![identifier(object.key.id)]);
    }
    session.placeholder = None;
    Err(Failure {
        payload: rejected,
        ..Reason::PermissionDenied.because("the object does not allow the usage in the payload")
    })
}
