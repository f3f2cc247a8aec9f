//! The keys to which imported material is sealed.

use model_types::{KeyId, KeyName, Namespace};

use super::state::Key;

const IMPORT_KEY: &str = "import-";

impl Key {
    /// In `_system`, for a key with this id to which material for `target` is sealed.
    pub fn import_key_name(target: KeyId, id: KeyId) -> KeyName {
        KeyName::new(format!("{IMPORT_KEY}{target}-{id}")).expect("ids are hexadecimal")
    }

    pub(super) fn is_import_key(&self) -> bool {
        self.namespace == Namespace::system() && self.name.starts_with(IMPORT_KEY)
    }
}
