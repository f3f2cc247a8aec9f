//! The attributes of an object, or of a template.

use std::collections::BTreeMap;

use cryptoki_sys::*;

use crate::error::{Result, error};

/// Values are kept as the bytes that the C interface exchanges.
#[derive(Clone, Debug, Default)]
pub(crate) struct Attributes(BTreeMap<CK_ATTRIBUTE_TYPE, Vec<u8>>);

impl Attributes {
    /// The attributes that every object has, with the values of a public token object.
    pub(super) fn of_storage_object(class: CK_OBJECT_CLASS, label: &str) -> Self {
        Self::default()
            .with_number(CKA_CLASS, class)
            .with(CKA_LABEL, label.as_bytes())
            .with_flags(&[CKA_TOKEN, CKA_DESTROYABLE], true)
            .with_flags(&[CKA_PRIVATE, CKA_MODIFIABLE, CKA_COPYABLE], false)
    }

    pub(crate) fn get(&self, kind: CK_ATTRIBUTE_TYPE) -> Option<&[u8]> {
        self.0.get(&kind).map(Vec::as_slice)
    }

    /// Treats an empty value as absent.
    pub(super) fn non_empty(&self, kind: CK_ATTRIBUTE_TYPE) -> Option<&[u8]> {
        self.get(kind).filter(|value| !value.is_empty())
    }

    pub(crate) fn flag(&self, kind: CK_ATTRIBUTE_TYPE) -> Result<Option<bool>> {
        Ok(self.sized(kind)?.map(|[value]| value != CK_FALSE))
    }

    pub(crate) fn number(&self, kind: CK_ATTRIBUTE_TYPE) -> Result<Option<CK_ULONG>> {
        Ok(self.sized(kind)?.map(CK_ULONG::from_ne_bytes))
    }

    pub(crate) fn class(&self) -> Result<CK_OBJECT_CLASS> {
        self.number(CKA_CLASS)?
            .ok_or_else(|| error!(CKR_TEMPLATE_INCOMPLETE, "CKA_CLASS is missing"))
    }

    fn sized<const N: usize>(&self, kind: CK_ATTRIBUTE_TYPE) -> Result<Option<[u8; N]>> {
        let wrong_size =
            |_| error!(CKR_ATTRIBUTE_VALUE_INVALID, "attribute {kind:#x} must have {N} bytes");
        self.get(kind).map(|value| value.try_into().map_err(wrong_size)).transpose()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (CK_ATTRIBUTE_TYPE, &[u8])> {
        self.0.iter().map(|(kind, value)| (*kind, value.as_slice()))
    }

    pub(crate) fn set(&mut self, kind: CK_ATTRIBUTE_TYPE, value: &[u8]) {
        self.0.insert(kind, value.to_vec());
    }

    /// Adds the attributes of `other` that are missing here.
    pub(crate) fn complete_from(&mut self, other: &Self) {
        for (kind, value) in other.iter() {
            self.0.entry(kind).or_insert_with(|| value.to_vec());
        }
    }

    pub(super) fn with(mut self, kind: CK_ATTRIBUTE_TYPE, value: &[u8]) -> Self {
        self.set(kind, value);
        self
    }

    pub(super) fn with_number(self, kind: CK_ATTRIBUTE_TYPE, value: CK_ULONG) -> Self {
        self.with(kind, &value.to_ne_bytes())
    }

    pub(crate) fn with_flag(self, kind: CK_ATTRIBUTE_TYPE, value: bool) -> Self {
        self.with(kind, &[value.into()])
    }

    pub(super) fn with_flags(self, kinds: &[CK_ATTRIBUTE_TYPE], value: bool) -> Self {
        kinds.iter().fold(self, |all, kind| all.with_flag(*kind, value))
    }

    pub(super) fn with_empty(self, kinds: &[CK_ATTRIBUTE_TYPE]) -> Self {
        kinds.iter().fold(self, |all, kind| all.with(*kind, &[]))
    }
}
