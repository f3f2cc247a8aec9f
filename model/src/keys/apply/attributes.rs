//! Stores a key's attributes, and maintains the index that finds keys by them.

use model_types::Operation;

use crate::keys::attributes::{Attribute, AttributeError, KeyAttributes, Restrictions};
use crate::keys::change::SetAttributes;
use crate::keys::state::Key;
use crate::keys::{record_keys as at, view};
use crate::machine::records::FULL_SCAN_LIMIT;
use crate::machine::{ApplyContext, ApplyError, Noun, Receipt, Reject};

/// The limit on the size of a key's attributes before state format 6.
const FORMAT_5_BYTES_MAX: usize = 4 * 1024;

impl ApplyContext<'_> {
    pub(crate) fn set_attributes(&mut self, it: &SetAttributes) -> Result<Receipt, ApplyError> {
        let mut key = self.load_target_for(&it.target, Operation::Update)?;
        let mut stored = view::key_attributes(&self.draft, key.id)?;
        self.check_attributes(&it.attributes)?;
        self.check_names(&key, &it.attributes)?;
        stored.attributes.clone_from(&it.attributes);
        if let Some(restrictions) = it.restrictions {
            let message = "only a KMIP object has these attributes";
            let properties =
                stored.kmip.as_mut().ok_or(Reject::UnsupportedForKey(message.into()))?;
            check_not_relaxed(properties.restrictions, restrictions)?;
            properties.restrictions = restrictions;
        }
        self.amend(&mut key, &it.life)?;
        self.put_attributes(&key, &stored)?;
        self.save_key_with_receipt(crate::view::key_as_of(&self.draft, key, self.now)?)
    }

    /// Checks attributes against the limits of the cluster's state format.
    pub(super) fn check_attributes(&self, attributes: &[Attribute]) -> Result<(), ApplyError> {
        let bytes = Attribute::total_bytes(attributes);
        let checked = Attribute::check_all(attributes);
        let is_valid_but_for_size = matches!(checked, Ok(()) | Err(AttributeError::TooLarge(_)));
        if is_valid_but_for_size && bytes > FORMAT_5_BYTES_MAX && !self.has_format_6()? {
            // The text is part of a stored result, so it must not change.
            let message = format!(
                "the attributes and links have {bytes} bytes, at most {FORMAT_5_BYTES_MAX} are allowed"
            );
            return Err(Reject::Invalid(message).into());
        }
        Ok(checked.map_err(Reject::from)?)
    }

    /// Replaces a key's attributes. The caller must also save the key, so that its revision changes.
    pub(super) fn put_attributes(
        &mut self,
        key: &Key,
        new: &KeyAttributes,
    ) -> Result<(), ApplyError> {
        self.unindex_attributes(key)?;
        self.index_attributes(key, new);
        self.draft.put(at::key_attributes(key.id), new);
        Ok(())
    }

    pub(crate) fn index_attributes(&mut self, key: &Key, attributes: &KeyAttributes) {
        for record in index_records(key, attributes) {
            self.draft.put(record, &key.name);
        }
    }

    pub(super) fn unindex_attributes(&mut self, key: &Key) -> Result<(), ApplyError> {
        for record in index_records(key, &view::key_attributes(&self.draft, key.id)?) {
            self.draft.remove(record);
        }
        Ok(())
    }

    /// Rejects a name that `key` does not have yet if another key has it. A key gives up its names
    /// when its destruction is scheduled, because KMIP clients consider it destroyed from then on.
    pub(super) fn check_names(
        &self,
        key: &Key,
        attributes: &[Attribute],
    ) -> Result<(), ApplyError> {
        let before = view::key_attributes(&self.draft, key.id)?.attributes;
        for name in attributes.iter().filter(|it| it.is_name() && !before.contains(it)) {
            if self.is_name_taken(key, name)? {
                return Err(Reject::already_exists(Noun::KEY, "with this name").into());
            }
        }
        Ok(())
    }

    pub(super) fn is_name_taken(&self, key: &Key, name: &Attribute) -> Result<bool, ApplyError> {
        let mut holders =
            view::keys_with(&self.draft, (&key.namespace, name), None, FULL_SCAN_LIMIT)?;
        if let Some(text) = name.value.text() {
            let native = view::key(&self.draft, &key.namespace, text)?;
            holders.extend(native.filter(|it| !it.traits.is_kmip_object));
        }
        Ok(holders.iter().any(|it| it.id != key.id && !it.is_deleted()))
    }
}

fn index_records(key: &Key, stored: &KeyAttributes) -> Vec<Vec<u8>> {
    let owner = key.kmip_owner().map(Attribute::owner);
    let record = |it| [at::attribute_index(&key.namespace, it), at::index_position(key)].concat();
    stored.attributes.iter().chain(&owner).map(record).collect()
}

fn check_not_relaxed(before: Restrictions, after: Restrictions) -> Result<(), Reject> {
    if (before.is_sensitive && !after.is_sensitive)
        || (before.is_unextractable && !after.is_unextractable)
    {
        let message = "an object that is sensitive or not extractable must stay so";
        return Err(Reject::Invalid(message.into()));
    }
    Ok(())
}
