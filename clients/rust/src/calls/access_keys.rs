//! API calls for the credentials of AWS clients.

use wire::{AccessKey, AccessKeys, CreateAccessKey, CreatedAccessKey};

use super::Call;
use crate::request::encode;
use crate::{Client, Error, Request};

const ACCESS_KEYS: &str = "/v1/access-keys";

impl Client {
    /// Creates an access key. Its secret cannot be retrieved again.
    ///
    /// The `kind` `xks` is for AWS's External Key Store API. With `keys`, which are names or ids, such an
    /// access key may use only those.
    pub fn create_access_key(&self, body: &CreateAccessKey) -> Call<'_, CreatedAccessKey> {
        self.value(self.post_request(ACCESS_KEYS.to_owned(), body))
    }

    /// Lists all access keys.
    pub fn access_keys(&self) -> Call<'_, Vec<AccessKey>> {
        self.all_pages(Request::get(ACCESS_KEYS), |page: AccessKeys| {
            (page.access_keys, page.next_page_token)
        })
    }

    /// Revokes an access key, given its `id` or its `access_key_id`.
    pub async fn revoke_access_key(&self, id: &str) -> Result<(), Error> {
        self.delete(&format!("{ACCESS_KEYS}/{}", encode(id))).await
    }
}
