//! Locate: finds objects by their attributes. Those that the client may Get come first, and then the
//! newest.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use gateway::KeyObject;
use gateway::requests::FindObjects;
use model_types::limits::{ATTRIBUTES_MAX, PAGE_SIZE_MAX};
use model_types::{KeyId, Time};
use pipeline::Page;
use ttlv::enums::{group_member, storage};
use ttlv::tag;
use ttlv::{Item, Value};

use super::{Response, identifier};
use crate::attributes::computed::{attributes_of, is_destroyed};
use crate::attributes::stored::to_stored;
use crate::attributes::{Access, Attribute, encoding};
use crate::failure::{Failure, Reason};
use crate::fields::Fields;
use crate::session::Session;
use crate::template::OBJECT;
use crate::version::V1_3;

/// What an object must have to be found.
#[derive(Debug)]
struct Criteria {
    attributes: Vec<Attribute>,
    storage_mask: u32,
}

/// An object that was found. The order of the fields is that of the result.
#[derive(Eq, Ord, PartialEq, PartialOrd)]
struct Match {
    may_fetch: Reverse<bool>,
    created_at: Reverse<Time>,
    id: KeyId,
}

pub(super) async fn locate(session: &mut Session<'_>, payload: &Item) -> Response {
    let criteria = Criteria::parse(payload)?;
    let offset = payload.optional(tag::OFFSET_ITEMS)?.unwrap_or(0);
    // Some clients send 0 when they want no limit.
    let maximum =
        payload.optional(tag::MAXIMUM_ITEMS)?.filter(|count| *count > 0).unwrap_or(usize::MAX);
    let (found, total) = search(session, &criteria, maximum.saturating_add(offset)).await?;
    let ids: Vec<_> = found.iter().skip(offset).take(maximum).map(|found| found.id).collect();
    session.placeholder = if let [only] = ids[..] { Some(only) } else { None };
    let total =
        total.and_then(|count| i32::try_from(count).ok()).filter(|_| session.version >= V1_3);
    Ok(total
        .map(|count| tag::LOCATED_ITEMS.integer(count))
        .into_iter()
        .chain(ids.into_iter().map(identifier))
        .collect())
}

/// Returns the first `wanted` matches in order, and the number of all matches if it is known.
async fn search(
    session: &Session<'_>,
    criteria: &Criteria,
    wanted: usize,
) -> Result<(Vec<Match>, Option<usize>), Failure> {
    let page = Page { size: PAGE_SIZE_MAX as usize, after: None };
    let mut request = FindObjects { attributes: criteria.indexed()?, page };
    let mut first = BinaryHeap::new();
    let mut total = 0;
    let mut fetchable = 0;
    loop {
        let (objects, next) = session.call(&request).await?.value;
        for object in objects.iter().filter(|object| criteria.matches(object)) {
            total += 1;
            fetchable += usize::from(object.may_fetch);
            first.push(Match {
                may_fetch: Reverse(object.may_fetch),
                created_at: Reverse(object.key.created_at),
                id: object.key.id,
            });
            if first.len() > wanted {
                first.pop();
            }
        }
        // Only the pages of an index are ordered by time. Otherwise a newer key may still follow.
        if next.is_none() || (fetchable >= wanted && !request.attributes.is_empty()) {
            return Ok((first.into_sorted_vec(), next.is_none().then_some(total)));
        }
        request.page.after = next;
    }
}

impl Criteria {
    fn parse(payload: &Item) -> Result<Self, Failure> {
        let mut attributes = encoding::parse_all(payload, OBJECT)?;
        if attributes.len() > ATTRIBUTES_MAX {
            return Err(Reason::LimitExceeded
                .because(format!("Locate takes at most {ATTRIBUTES_MAX} attributes")));
        }
        if payload.optional(tag::OBJECT_GROUP_MEMBER)? == Some(group_member::FRESH) {
            attributes.push(Attribute::standard(tag::FRESH.boolean(true)));
        }
        let mask = payload.optional::<i32>(tag::STORAGE_STATUS_MASK)?.filter(|mask| *mask != 0);
        Ok(Self { attributes, storage_mask: mask.map_or(storage::ONLINE, i32::cast_unsigned) })
    }

    /// The attributes that the cluster can look up, names first because they are unique.
    fn indexed(&self) -> Result<Vec<model::Attribute>, Failure> {
        let is_exact = |Attribute { item, .. }: &Attribute| {
            let Value::Structure(fields) = &item.value else {
                return !matches!(item.value, Value::DateTime(_));
            };
            item.tag == tag::NAME
                || (matches!(item.tag, tag::LINK | tag::APPLICATION_SPECIFIC_INFORMATION)
                    && fields.len() == 2)
        };
        let stored = self.attributes.iter().filter(|attribute| {
            matches!(attribute.access(), Access::Single | Access::Multiple) && is_exact(attribute)
        });
        let mut indexed = stored.map(to_stored).collect::<Result<Vec<_>, _>>()?;
        // Many objects share a group, so any other attribute is a better start.
        indexed.sort_by_cached_key(|attribute| {
            (!attribute.is_name(), attribute.name == tag::OBJECT_GROUP.to_string())
        });
        Ok(indexed)
    }

    fn matches(&self, object: &KeyObject) -> bool {
        let storage = if is_destroyed(&object.key) { storage::DESTROYED } else { storage::ONLINE };
        if self.storage_mask & storage == 0 {
            return false;
        }
        let actual = if self.attributes.is_empty() { Vec::new() } else { attributes_of(object) };
        self.attributes.iter().all(|wanted| {
            actual.iter().any(|attribute| {
                attribute.name == wanted.name && self.accepts(wanted, &attribute.item.value)
            })
        })
    }

    fn accepts(&self, wanted: &Attribute, actual: &Value) -> bool {
        match (&wanted.item.value, actual) {
            // Two values of a date attribute are the ends of a range.
            (Value::DateTime(_), Value::DateTime(date)) => {
                let same_name =
                    self.attributes.iter().filter(|attribute| attribute.name == wanted.name);
                let ends = same_name.filter_map(|attribute| {
                    if let Value::DateTime(end) = attribute.item.value { Some(end) } else { None }
                });
                ends.clone().any(|end| end <= *date) && ends.clone().any(|end| end >= *date)
            }
            (Value::Integer(mask), Value::Integer(actual))
                if wanted.item.tag == tag::CRYPTOGRAPHIC_USAGE_MASK =>
            {
                actual & mask == *mask
            }
            (Value::Structure(fields), Value::Structure(actual)) => {
                fields.iter().all(|field| actual.iter().any(|candidate| is_same(field, candidate)))
            }
            (_, actual) => is_same(&wanted.item, &wanted.item.tag.with(actual.clone())),
        }
    }
}

/// Compares two fields. Identifiers are equal in any spelling.
fn is_same(one: &Item, other: &Item) -> bool {
    let id = |item: &Item| {
        let is_identifier =
            matches!(item.tag, tag::UNIQUE_IDENTIFIER | tag::LINKED_OBJECT_IDENTIFIER);
        item.get().ok().filter(|_| is_identifier).and_then(KeyId::parse_any)
    };
    one == other || id(one).is_some_and(|key_id| Some(key_id) == id(other))
}
