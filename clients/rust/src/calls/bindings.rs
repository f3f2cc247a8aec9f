//! API calls for role bindings.

use wire::{Binding, Bindings, CreateBinding, TokenRole};

use super::{Call, Place};
use crate::request::encode;
use crate::{Client, Error, Request};

impl Client {
    /// Grants a role to a principal or group.
    pub async fn create_binding(
        &self,
        scope: &Place,
        body: &CreateBinding,
    ) -> Result<Binding, Error> {
        self.value(self.post_request(path(scope)?, body)).await
    }

    /// Lists all role bindings in a scope, optionally filtered by subject or role.
    pub fn bindings(
        &self,
        scope: &Place,
        subject: Option<&str>,
        role: Option<TokenRole>,
    ) -> Call<'_, Vec<Binding>> {
        let mut request = match path(scope) {
            Ok(path) => Request::get(path),
            Err(error) => return Box::pin(std::future::ready(Err(error))),
        };
        if let Some(subject) = subject {
            request = request.query("subject", subject);
        }
        if let Some(role) = role {
            request = request.query("role", role);
        }
        self.all_pages(request, |page: Bindings| (page.bindings, page.next_page_token))
    }

    /// Deletes a role binding.
    pub async fn delete_binding(&self, scope: &Place, id: &str) -> Result<(), Error> {
        self.delete(&format!("{}/{}", path(scope)?, encode(id))).await
    }
}

fn path(scope: &Place) -> Result<String, Error> {
    match scope {
        Place::Cluster | Place::Namespace => Ok(scope.path("/bindings")),
        Place::Key(_) => Err(Error::Local("a key has no bindings: give it a policy".to_owned())),
    }
}
