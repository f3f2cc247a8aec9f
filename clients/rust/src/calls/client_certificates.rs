//! API calls for the certificates with which KMIP clients authenticate.

use wire::{ClientCertificate, ClientCertificates, RegisterCertificate, RegisteredCertificate};

use super::Call;
use crate::request::encode;
use crate::{Client, Error, Request};

const CERTIFICATES: &str = "/v1/client-certificates";

impl Client {
    /// Creates or registers a client certificate. A generated private key cannot be retrieved again.
    pub fn register_certificate(
        &self,
        body: &RegisterCertificate,
    ) -> Call<'_, RegisteredCertificate> {
        self.value(self.post_request(CERTIFICATES.to_owned(), body))
    }

    /// Lists all client certificates.
    pub fn client_certificates(&self) -> Call<'_, Vec<ClientCertificate>> {
        self.all_pages(Request::get(CERTIFICATES), |page: ClientCertificates| {
            (page.client_certificates, page.next_page_token)
        })
    }

    /// Revokes a client certificate. Its principal keeps its roles and its KMIP objects.
    pub async fn revoke_client_certificate(&self, id: &str) -> Result<(), Error> {
        self.delete(&format!("{CERTIFICATES}/{}", encode(id))).await
    }
}
