//! API calls for certificate authorities (CAs), their profiles and their ACME bindings.

use http::Method;
use wire::{
    AcmeBinding, AcmeBindings, CaCsr, CertificateAuthorities, CertificateAuthority,
    CreateAcmeBinding, CreateCa, CreatedAcmeBinding, IssuedCertificate, Profile, Profiles,
    PutProfile, RevokeIssued, RevokedCertificate, RollOverCa, SetCaCertificate, SignCsr,
    SignIntermediate,
};

use super::Call;
use crate::request::encode;
use crate::{Client, Error, Request};

const CAS: &str = "/v1/cas";

impl Client {
    /// Creates a CA and its key. With `link`, the private key stays in a signing token.
    pub fn create_ca(&self, body: &CreateCa) -> Call<'_, CertificateAuthority> {
        self.value(self.post_request(CAS.to_owned(), body))
    }

    /// Lists all CAs.
    pub fn certificate_authorities(&self) -> Call<'_, Vec<CertificateAuthority>> {
        self.all_pages(Request::get(CAS), |page: CertificateAuthorities| {
            (page.cas, page.next_page_token)
        })
    }

    /// Returns a CA with all its keys.
    pub fn certificate_authority(&self, ca: &str) -> Call<'_, CertificateAuthority> {
        self.value(Ok(Request::get(path(ca, ""))))
    }

    /// Returns the certificate request that an external CA must sign for the CA's newest key.
    pub fn ca_csr(&self, ca: &str) -> Call<'_, CaCsr> {
        self.value(Ok(Request::usage(path(ca, "/csr"))))
    }

    /// Stores the certificate that an external CA has issued.
    pub fn set_ca_certificate(
        &self,
        ca: &str,
        body: &SetCaCertificate,
    ) -> Call<'_, CertificateAuthority> {
        self.value(
            self.change_request(Method::PUT, path(ca, "/certificate"))
                .and_then(|put| put.json(body)),
        )
    }

    /// Gives a CA a new key. Its earlier keys go on signing their revocation lists. With
    /// `keep_subject`, the new key gets the CA's subject without its version as `serialNumber`.
    pub fn roll_over_ca(&self, ca: &str, body: &RollOverCa) -> Call<'_, CertificateAuthority> {
        self.value(self.post_request(path(ca, "/rollover"), body))
    }

    /// Certifies an intermediate CA whose key is elsewhere.
    pub fn sign_intermediate(
        &self,
        ca: &str,
        body: &SignIntermediate,
    ) -> Call<'_, IssuedCertificate> {
        self.value(self.post_request(path(ca, "/sign-intermediate"), body))
    }

    /// Creates or replaces a profile.
    pub fn put_profile(&self, ca: &str, profile: &str, body: &PutProfile) -> Call<'_, Profile> {
        self.value(self.put_request(profile_path(ca, profile, ""), body))
    }

    /// Lists all profiles of a CA.
    pub fn profiles(&self, ca: &str) -> Call<'_, Vec<Profile>> {
        self.all_pages(Request::get(path(ca, "/profiles")), |page: Profiles| {
            (page.profiles, page.next_page_token)
        })
    }

    /// Returns a profile.
    pub fn profile(&self, ca: &str, profile: &str) -> Call<'_, Profile> {
        self.value(Ok(Request::get(profile_path(ca, profile, ""))))
    }

    /// Deletes a profile and its ACME bindings.
    pub async fn delete_profile(&self, ca: &str, profile: &str) -> Result<(), Error> {
        self.delete(&profile_path(ca, profile, "")).await
    }

    /// Issues a certificate under a profile.
    pub fn issue_certificate(
        &self,
        ca: &str,
        profile: &str,
        body: &SignCsr,
    ) -> Call<'_, IssuedCertificate> {
        self.value(Request::usage(profile_path(ca, profile, "/sign")).json(body))
    }

    /// Revokes a certificate that the CA has issued.
    pub fn revoke_issued(&self, ca: &str, body: &RevokeIssued) -> Call<'_, RevokedCertificate> {
        self.value(self.post_request(path(ca, "/revoke"), body))
    }

    /// Creates an ACME binding. Its secret cannot be retrieved again.
    pub fn create_acme_binding(
        &self,
        ca: &str,
        profile: &str,
        body: &CreateAcmeBinding,
    ) -> Call<'_, CreatedAcmeBinding> {
        self.value(self.post_request(profile_path(ca, profile, "/acme-bindings"), body))
    }

    /// Lists all ACME bindings of a profile.
    pub fn acme_bindings(&self, ca: &str, profile: &str) -> Call<'_, Vec<AcmeBinding>> {
        let request = Request::get(profile_path(ca, profile, "/acme-bindings"));
        self.all_pages(request, |page: AcmeBindings| (page.bindings, page.next_page_token))
    }

    /// Deletes an ACME binding, which ends its account.
    pub async fn delete_acme_binding(
        &self,
        ca: &str,
        profile: &str,
        name: &str,
    ) -> Result<(), Error> {
        self.delete(&profile_path(ca, profile, &format!("/acme-bindings/{}", encode(name)))).await
    }
}

fn path(ca: &str, rest: &str) -> String {
    format!("{CAS}/{}{rest}", encode(ca))
}

fn profile_path(ca: &str, profile: &str, rest: &str) -> String {
    path(ca, &format!("/profiles/{}{rest}", encode(profile)))
}
