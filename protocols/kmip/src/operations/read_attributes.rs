//! Get Attributes, Get Attribute List and Check.

use std::collections::{BTreeMap, BTreeSet};

use model_types::{State, UsageMask};
use ttlv::Item;
use ttlv::tag;

use super::digest::digest_of;
use super::{Response, identifier};
use crate::attributes::computed::{attributes_of, is_destroyed, properties_of, usage_limit};
use crate::attributes::indexes::indexes_of;
use crate::attributes::{Attribute, encoding};
use crate::failure::{Failure, Reason};
use crate::fields::Fields;
use crate::session::Session;
use crate::version::V2_0;

pub(super) async fn get_attributes(session: &mut Session<'_>, payload: &Item) -> Response {
    let references = payload.all(tag::ATTRIBUTE_NAME).chain(payload.all(tag::ATTRIBUTE_REFERENCE));
    let names = references.map(encoding::parse_reference).collect::<Result<BTreeSet<_>, _>>()?;
    let object = session.load(payload).await?;
    let version = session.version;
    let mut attributes = attributes_of(&object);
    // Attributes that PyKMIP cannot parse are normally omitted. It cannot parse an Alternative Name
    // either, so a response that has one may as well be complete.
    let is_complete =
        attributes.iter().any(|attribute| attribute.item.tag == tag::ALTERNATIVE_NAME);
    let is_wanted = |attribute: &Attribute| {
        attribute.exists_in(version)
            && if names.is_empty() {
                is_complete || !attribute.is_returned_only_by_name(version)
            } else {
                names.contains(&attribute.name)
            }
    };
    if is_wanted(&digest_placeholder()) {
        attributes.extend(digest_of(session, &object).await?);
    }
    attributes.retain(is_wanted);

    let mut indexes = BTreeMap::<String, _>::new();
    for Attribute { name, .. } in &attributes {
        indexes.entry(name.clone()).or_insert_with(|| {
            let count = attributes.iter().filter(|other| other.name == *name).count();
            indexes_of(&object.stored.attributes, name, count).into_iter()
        });
    }
    let attributes = attributes.into_iter().map(|attribute| {
        let index = indexes.get_mut(&attribute.name).and_then(Iterator::next);
        encoding::render(attribute, index.unwrap_or(0), version)
    });
    let attributes = if version < V2_0 {
        attributes.collect()
    } else {
        vec![tag::ATTRIBUTES.structure(attributes)]
    };
    Ok([identifier(object.key.id)].into_iter().chain(attributes).collect())
}

pub(super) async fn get_attribute_list(session: &mut Session<'_>, payload: &Item) -> Response {
    let object = session.load(payload).await?;
    let version = session.version;
    let mut seen = BTreeSet::new();
    let mut attributes = attributes_of(&object);
    attributes.extend(object.may_fetch.then(digest_placeholder));
    attributes
        .retain(|attribute| attribute.exists_in(version) && seen.insert(attribute.name.clone()));
    let references =
        attributes.iter().map(|attribute| encoding::render_reference(attribute, version));
    Ok([identifier(object.key.id)].into_iter().chain(references).collect())
}

/// A Digest without its value, which takes a request to compute.
fn digest_placeholder() -> Attribute {
    Attribute::standard(tag::DIGEST.structure([]))
}

/// Checks the usage that the client intends. Any Lease Time is allowed, because leases do not expire.
pub(super) async fn check(session: &mut Session<'_>, payload: &Item) -> Response {
    let mask = payload
        .optional::<i32>(tag::CRYPTOGRAPHIC_USAGE_MASK)?
        .map(|bits| UsageMask(bits.cast_unsigned()));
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
        .filter(|limit| limit.1)
        .filter_map(|(tag, _)| payload.first(tag).cloned())
        .collect();
    if rejected.is_empty() {
        return Ok(vec![identifier(object.key.id)]);
    }
    session.placeholder = None;
    let is_usage_mask = rejected.iter().all(|item| item.tag == tag::CRYPTOGRAPHIC_USAGE_MASK);
    let reason = if is_usage_mask { Reason::UsageMask } else { Reason::PermissionDenied };
    Err(Failure {
        payload: rejected,
        ..reason.because("the object does not allow the usage in the payload")
    })
}
