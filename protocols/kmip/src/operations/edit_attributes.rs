//! Add, Modify, Delete and Set Attribute.

use gateway::requests::SetAttributes;
use gateway::{AttributeUpdate, KeyObject};
use ttlv::Item;
use ttlv::tag::{self, Tag};

use super::{Response, identifier};
use crate::attributes::computed::{attributes_of, is_destroyed, properties_of};
use crate::attributes::indexes::{indexes_of, set_indexes};
use crate::attributes::stored::to_stored;
use crate::attributes::{self, Access, Attribute, encoding};
use crate::failure::{Failure, Reason};
use crate::fields::Fields;
use crate::session::{Session, unexpected};
use crate::template::{read_only, set_date, set_enforced};
use crate::version::V2_0;

/// One change to the values of one attribute.
#[derive(Debug)]
struct AttributeEdit {
    name: String,
    old: OldValue,
    new: Option<Attribute>,
}

/// Which of an attribute's current values an edit replaces.
#[derive(Debug)]
enum OldValue {
    None,
    At(usize),
    Equal(Attribute),
    /// The only value, which must exist if this is true.
    Only(bool),
    All,
}

pub(super) async fn add_attribute(session: &mut Session<'_>, payload: &Item) -> Response {
    apply(session, payload, AttributeEdit::setting(payload, OldValue::None)?).await
}

pub(super) async fn set_attribute(session: &mut Session<'_>, payload: &Item) -> Response {
    apply(session, payload, AttributeEdit::setting(payload, OldValue::Only(false))?).await
}

pub(super) async fn modify_attribute(session: &mut Session<'_>, payload: &Item) -> Response {
    let old = match (payload.first(tag::ATTRIBUTE), wrapped(payload, tag::CURRENT_ATTRIBUTE)?) {
        (Some(attribute), _) => {
            OldValue::At(attribute.optional(tag::ATTRIBUTE_INDEX)?.unwrap_or(0))
        }
        (None, Some(current)) => OldValue::Equal(current),
        (None, None) => OldValue::Only(true),
    };
    apply(session, payload, AttributeEdit::setting(payload, old)?).await
}

pub(super) async fn delete_attribute(session: &mut Session<'_>, payload: &Item) -> Response {
    let (name, old) = match (
        wrapped(payload, tag::CURRENT_ATTRIBUTE)?,
        payload.first(tag::ATTRIBUTE_REFERENCE),
    ) {
        (Some(current), _) => (current.name.clone(), OldValue::Equal(current)),
        (None, Some(reference)) => (encoding::parse_reference(reference)?, OldValue::All),
        (None, None) => (
            payload.required::<&str>(tag::ATTRIBUTE_NAME)?.into(),
            OldValue::At(payload.optional(tag::ATTRIBUTE_INDEX)?.unwrap_or(0)),
        ),
    };
    apply(session, payload, AttributeEdit { name, old, new: None }).await
}

/// Parses the attribute inside a New Attribute or Current Attribute of KMIP 2.
fn wrapped(payload: &Item, tag: Tag) -> Result<Option<Attribute>, Failure> {
    payload.first(tag).and_then(|item| item.children().first()).map(encoding::parse).transpose()
}

async fn apply(session: &mut Session<'_>, payload: &Item, edit: AttributeEdit) -> Response {
    for attempt in Session::attempts() {
        attempt?;
        let object = session.load(payload).await?;
        let (update, affected, index) = edit.plan(&object)?;
        if session
            .change_if(object.key.revision, &SetAttributes { name: object.key.name, update })
            .await?
        {
            let affected = (session.version < V2_0)
                .then(|| encoding::render(affected, index, session.version));
            return Ok([identifier(object.key.id)].into_iter().chain(affected).collect());
        }
    }
    Err(unexpected().into())
}

impl AttributeEdit {
    fn setting(payload: &Item, old: OldValue) -> Result<Self, Failure> {
        let new = match wrapped(payload, tag::NEW_ATTRIBUTE)? {
            Some(new) => new,
            None => encoding::parse(payload.child(tag::ATTRIBUTE)?)?,
        };
        Ok(Self { name: new.name.clone(), old, new: Some(new) })
    }

    /// Returns the update for `object`, and the value that it sets or deletes with its index.
    fn plan(&self, object: &KeyObject) -> Result<(AttributeUpdate, Attribute, usize), Failure> {
        if is_destroyed(&object.key) {
            return Err(Reason::Destroyed.because("the object is destroyed"));
        }
        let access = attributes::access(&self.name)?;
        let mut values = attributes_of(object);
        values.retain(|attribute| attribute.name == self.name);
        let mut update = AttributeUpdate {
            attributes: object.stored.attributes.clone(),
            ..AttributeUpdate::default()
        };
        let (affected, index) = match access {
            Access::Server | Access::Creation => return Err(read_only(&self.name)),
            Access::Enforced => {
                let before = properties_of(object).restrictions;
                let affected = self.new.clone().or(values.pop()).ok_or_else(not_found)?;
                let mut restrictions = before;
                match &self.new {
                    Some(new) => set_enforced(&new.item, &mut restrictions, &mut update.life)?,
                    None => set_date(affected.item.tag, None, &mut restrictions, &mut update.life)?,
                }
                update.restrictions = Some(restrictions).filter(|after| *after != before);
                (affected, 0)
            }
            Access::Single | Access::Multiple => {
                let mut indexes = indexes_of(&update.attributes, &self.name, values.len());
                let position = self.position_in(&values, &indexes, access)?;
                let old = values.get(position);
                self.edit_stored(&mut update.attributes, old)?;
                if old.is_none() {
                    indexes.push(indexes.last().map_or(0, |last| last.saturating_add(1)));
                }
                let index = indexes[position];
                match (&self.new, &self.old) {
                    (None, OldValue::All) => indexes.clear(),
                    (None, _) => drop(indexes.remove(position)),
                    (Some(_), _) => {}
                }
                set_indexes(&mut update.attributes, &self.name, &indexes);
                (self.new.clone().or(old.cloned()).ok_or_else(not_found)?, index)
            }
        };
        Ok((update, affected, index))
    }

    /// The position of the value to replace, or the number of values if one is added.
    fn position_in(
        &self,
        values: &[Attribute],
        indexes: &[usize],
        access: Access,
    ) -> Result<usize, Failure> {
        let position = |wanted: &Attribute| {
            let wanted = to_stored(wanted);
            values.iter().position(|value| to_stored(value) == wanted)
        };
        let index = match &self.old {
            // Adding a value again changes nothing, so that a client can repeat the operation.
            OldValue::None => match self.new.as_ref().and_then(position) {
                None if access == Access::Single && !values.is_empty() => {
                    return Err(Reason::SingleValued
                        .because(format!("{} already has a value: modify it", self.name)));
                }
                index => Some(index.unwrap_or(values.len())),
            },
            OldValue::Only(_) if values.len() > 1 => {
                return Err(Reason::InvalidField
                    .because(format!("{} has several values: name the current one", self.name)));
            }
            OldValue::Only(false) => Some(0),
            OldValue::Only(true) | OldValue::All => (!values.is_empty()).then_some(0),
            OldValue::At(index) => indexes.iter().position(|candidate| candidate == index),
            OldValue::Equal(current) => position(current),
        };
        index.ok_or_else(not_found)
    }

    fn edit_stored(
        &self,
        stored: &mut Vec<model::Attribute>,
        old: Option<&Attribute>,
    ) -> Result<(), Failure> {
        let new = self.new.as_ref().map(to_stored).transpose()?;
        let Some(old) = old else {
            stored.extend(new);
            return Ok(());
        };
        // Some values are computed instead of stored, and so cannot be edited: the name of a key
        // that was not created through KMIP, and the Original Creation Date of a generated key.
        let at = stored
            .iter()
            .position(|attribute| attributes::stored::from_stored(attribute).as_ref() == Some(old));
        let at = at.ok_or_else(|| read_only(&self.name))?;
        stored.splice(at..=at, new);
        if matches!(self.old, OldValue::All) {
            stored.retain(|attribute| attribute.name != self.name);
        }
        Ok(())
    }
}

fn not_found() -> Failure {
    Reason::AttributeNotFound.because("the object has no such attribute value")
}
