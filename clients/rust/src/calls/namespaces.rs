//! API calls that manage namespaces. To work inside one, see [`Client::in_namespace`].

use http::Method;
use wire::{CreateNamespace, Namespace, Namespaces, UpdateNamespace};

use super::Call;
use crate::request::encode;
use crate::{Client, Error, Request};

const NAMESPACES: &str = "/v1/namespaces";

impl Client {
    /// Creates a namespace.
    pub fn create_namespace(&self, body: &CreateNamespace) -> Call<'_, Namespace> {
        self.value(self.post_request(NAMESPACES.to_owned(), body))
    }

    /// Lists all namespaces that the caller may see.
    pub fn namespaces(&self) -> Call<'_, Vec<Namespace>> {
        let request = Request::get(NAMESPACES);
        self.all_pages(request, |page: Namespaces| (page.namespaces, page.next_page_token))
    }

    /// Returns a namespace with its quotas and usage.
    pub fn namespace(&self, name: &str) -> Call<'_, Namespace> {
        self.value(Ok(Request::get(path(name, ""))))
    }

    /// Changes a namespace's labels or quotas.
    pub fn update_namespace(&self, name: &str, patch: &UpdateNamespace) -> Call<'_, Namespace> {
        self.value(self.change_request(Method::PATCH, path(name, "")).and_then(|it| it.json(patch)))
    }

    /// Deletes an empty namespace. Its name cannot be reused.
    pub async fn delete_namespace(&self, name: &str) -> Result<(), Error> {
        self.delete(&path(name, "")).await
    }

    /// Blocks all key operations and changes in a namespace. Reading and revoking still work.
    pub fn freeze_namespace(&self, name: &str) -> Call<'_, Namespace> {
        self.value(self.change_request(Method::POST, path(name, "/freeze")))
    }

    /// Puts a frozen namespace back into service.
    pub fn thaw_namespace(&self, name: &str) -> Call<'_, Namespace> {
        self.value(self.change_request(Method::POST, path(name, "/thaw")))
    }
}

fn path(name: &str, rest: &str) -> String {
    format!("{NAMESPACES}/{}{rest}", encode(name))
}
