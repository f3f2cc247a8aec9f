//! API calls for the attributes and links that are stored with a key.

use wire::{KeyAttributes, SetAttributes};

use super::{Call, key_path};
use crate::{Client, Request};

impl Client {
    /// Returns the attributes and links of `key`.
    pub fn key_attributes(&self, key: &str) -> Call<'_, KeyAttributes> {
        self.value(Ok(Request::get(key_path(key, "/attributes"))))
    }

    /// Replaces the attributes and links of `key`. With `revision`, fails if the key has changed since.
    pub fn set_key_attributes(
        &self,
        key: &str,
        body: &SetAttributes,
        revision: Option<u64>,
    ) -> Call<'_, KeyAttributes> {
        let request = self.put_request(key_path(key, "/attributes"), body);
        self.value(request.map(|request| match revision {
            Some(revision) => {
                let tag =
                    format!("\"{revision}\"").try_into().expect("digits are a valid header value");
                request.header(http::header::IF_MATCH, tag)
            }
            None => request,
        }))
    }
}
