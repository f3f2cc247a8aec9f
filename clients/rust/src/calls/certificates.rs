//! API calls for a key's X.509 signing requests, self-signed certificates and stored chains.

use wire::{Certificate, CertificateRequest, Certificates, Csr, CsrRequest, Page, SelfSigned};

use super::{Call, key_operation, key_path, with_page};
use crate::{Client, Request};

impl Client {
    /// Creates a certificate signing request, signed by `key`.
    pub fn csr(&self, key: &str, body: &CsrRequest) -> Call<'_, Csr> {
        self.value(key_operation(key, "/csr", body))
    }

    /// Creates a self-signed certificate for `key`. The cluster does not store it.
    pub fn self_signed_certificate(&self, key: &str, body: SelfSigned) -> Call<'_, Certificate> {
        let body = CertificateRequest { self_signed: Some(body), pem: None };
        self.value(key_operation(key, "/certificates", &body))
    }

    /// Stores a certificate chain with the key version that matches its leaf certificate.
    pub fn store_certificate(&self, key: &str, pem: String) -> Call<'_, Certificate> {
        let body = CertificateRequest { self_signed: None, pem: Some(pem) };
        self.value(self.post_request(key_path(key, "/certificates"), &body))
    }

    /// Lists all certificate chains stored with a key.
    pub fn certificates(&self, key: &str) -> Call<'_, Vec<Certificate>> {
        let path = key_path(key, "/certificates");
        Box::pin(async move {
            let mut page = Page::default();
            let mut all = Vec::new();
            loop {
                let request = with_page(Request::get(&path), &page);
                let Certificates { certificates, next_page_token } =
                    self.value(Ok(request)).await?;
                all.extend(certificates);
                page.page_token = next_page_token;
                if page.page_token.is_none() {
                    return Ok(all);
                }
            }
        })
    }
}
