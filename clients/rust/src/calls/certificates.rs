//! X.509: what a key signs for itself, and the chains that are stored with it.

use wire::{Certificate, CertificateRequest, Certificates, Csr, CsrRequest, Page, SelfSigned};

use super::{Call, key_path, using, with_page};
use crate::{Client, Request};

impl Client {
    pub fn csr(&self, key: &str, body: &CsrRequest) -> Call<'_, Csr> {
        self.value(using(key, "/csr", body))
    }

    /// The cluster does not store it.
    pub fn self_signed_certificate(&self, key: &str, body: SelfSigned) -> Call<'_, Certificate> {
        let body = CertificateRequest { self_signed: Some(body), pem: None };
        self.value(using(key, "/certificates", &body))
    }

    /// Stores a chain with the version whose certificate comes first in it.
    pub fn store_certificate(&self, key: &str, pem: String) -> Call<'_, Certificate> {
        let body = CertificateRequest { self_signed: None, pem: Some(pem) };
        self.value(self.posting(key_path(key, "/certificates"), &body))
    }

    /// All chains that are stored with a key, page by page.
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
