//! Finds token objects and reads their attributes within one session.

use std::sync::Arc;

use cryptoki::context::Function;
use cryptoki::error::{Error, RvError};
use cryptoki::object::{Attribute, AttributeType, ObjectClass, ObjectHandle};
use cryptoki::session::Session as Raw;

use super::faults::{classify, is_stale, retry_ambiguous};
use super::profile::DeviceProfile;
use super::shared::SharedTokenState;
use super::templates::node_key::NodeKeyRole;
use super::templates::{kek, object};
use crate::error::HsmError;
use crate::fault::Fault;
use crate::keys::KekId;

pub(super) struct TokenObjects {
    raw: Option<Raw>,
    shared: Arc<SharedTokenState>,
}

impl TokenObjects {
    pub(super) fn new(raw: Raw, shared: Arc<SharedTokenState>) -> Self {
        Self { raw: Some(raw), shared }
    }

    pub(super) fn raw(&self) -> &Raw {
        self.raw.as_ref().expect("the session is closed only when it is dropped")
    }

    pub(super) fn shared(&self) -> &Arc<SharedTokenState> {
        &self.shared
    }

    pub(super) fn profile(&self) -> DeviceProfile {
        self.shared.profile().clone()
    }

    pub(super) fn close(&mut self) {
        if let Some(raw) = self.raw.take() {
            // Ignore errors: a session that cannot be closed is already invalid.
            let _ = raw.close();
        }
    }

    pub(super) fn find_all(&self, template: &[Attribute]) -> Result<Vec<ObjectHandle>, Fault> {
        self.raw().find_objects(template).map_err(|error| classify(&error))
    }

    /// Looks up an object by ID on the device. Multiple matches are an error, because the right one
    /// cannot be determined.
    pub(super) fn find(
        &self,
        class: ObjectClass,
        id: Vec<u8>,
    ) -> Result<Option<ObjectHandle>, Fault> {
        let template = object::search(class, id);
        let mut reported = self.find_all(&template)?;
        // A node replaces a key that is missing, so one wrong answer must not decide that.
        if reported.is_empty() {
            reported = self.find_all(&template)?;
        }
        match reported[..] {
            [] => Ok(None),
            [one] => Ok(Some(one)),
            _ => Err(Fault::Permanent(HsmError::Refused(format!(
                "the token has {} objects with the same id",
                reported.len()
            )))),
        }
    }

    /// Destroys an object. A stale handle is not an error, since another node sharing the token may
    /// have destroyed it first.
    pub(super) fn destroy(&self, object: ObjectHandle) -> Result<(), Fault> {
        match self.raw().destroy_object(object) {
            Err(error) if !is_stale(&error) => Err(classify(&error)),
            Ok(()) | Err(_) => Ok(()),
        }
    }

    /// Like [`Self::destroy`], but fails if `object` is another of the node's keys than `kek`.
    pub(super) fn destroy_kek(&self, object: ObjectHandle, kek: KekId) -> Result<(), Fault> {
        if is_other_key(self.raw(), object, kek) {
            return Err(Fault::Mismatch("a search for a KEK returned another key"));
        }
        self.destroy(object)
    }

    pub(super) fn private_key(&self, role: NodeKeyRole, name: &str) -> Result<ObjectHandle, Fault> {
        self.find(ObjectClass::PRIVATE_KEY, role.id(name))?
            .ok_or(Fault::Missing(HsmError::NoIdentity))
    }

    /// Checks a key's attributes by reading them back, because devices do not always honour the
    /// template.
    pub(super) fn check_attributes(
        &self,
        key: ObjectHandle,
        key_name: &str,
        expected: &[Attribute],
    ) -> Result<(), Fault> {
        let kinds: Vec<AttributeType> = expected.iter().map(Attribute::attribute_type).collect();
        let reported = self.raw().get_attributes(key, &kinds).map_err(|error| classify(&error))?;
        let is_absent = |attribute: &Attribute| {
            reported.iter().all(|reported| reported.attribute_type() != attribute.attribute_type())
        };
        let is_satisfied = |attribute: &Attribute| {
            reported.contains(attribute) || disables_usage(attribute) && is_absent(attribute)
        };
        match expected.iter().find(|attribute| !is_satisfied(attribute)) {
            None => Ok(()),
            Some(attribute) => Err(Fault::Permanent(HsmError::Refused(format!(
                "{key_name} must have {attribute:?}, but C_GetAttributeValue does not report that for {}",
                attribute.attribute_type()
            )))),
        }
    }
}

/// Destroys an object that this session has just created for `kek`. If the device returned the
/// handle of another key instead, that key is kept and the handle is reported as invalid.
pub(super) fn destroy_own(raw: &Raw, object: ObjectHandle, kek: KekId) -> Result<(), Error> {
    if is_other_key(raw, object, kek) {
        return Err(Error::Pkcs11(RvError::ObjectHandleInvalid, Function::DestroyObject));
    }
    raw.destroy_object(object)
}

/// Like [`destroy_own`], for a test key or a recipient's public key.
pub(super) fn destroy_temporary(raw: &Raw, object: ObjectHandle) -> Result<(), Error> {
    destroy_own(raw, object, kek::TEST_KEK_ID)
}

/// Whether `object` is a node's key, or a KEK other than `kek`. A device may truncate labels.
fn is_other_key(raw: &Raw, object: ObjectHandle, kek: KekId) -> bool {
    let label = retry_ambiguous(|| raw.get_attributes(object, &[AttributeType::Label]));
    matches!(label.as_deref(), Ok([Attribute::Label(label)])
        if label.starts_with(b"strongroom/") && !kek::label(kek).starts_with(label))
}

/// Returns whether the attribute disables a key usage. Devices may omit such attributes for key
/// types that never support the usage.
fn disables_usage(attribute: &Attribute) -> bool {
    matches!(
        attribute,
        Attribute::Decrypt(false)
            | Attribute::Unwrap(false)
            | Attribute::Wrap(false)
            | Attribute::Derive(false)
            | Attribute::Sign(false)
    )
}
