//! Requests that read public keys and manage the certificates of keys.

use access_service::ListPage;
use key_service::{CertificateItem, CsrItem, PublicVersion, StoredChain};
use model_types::{KeyName, Version};
use pipeline::{ChangeResponse, Page, ReadResponse};

use super::declare::requests;
use super::sealing::{OperationResult, to_result};

requests! {
    /// Creates a certificate signing request for a key.
    MakeCsr { item: CsrItem };
}

requests! {
    |request, services, context|

    /// Reads a public key.
    ShowPublicKey { name: KeyName, version: Option<Version> } -> ReadResponse<PublicVersion>,
        on &request.name, services.keys.public_key(context, &request.name, request.version);

    /// Stores a PEM certificate chain with a key.
    StoreCertificate { name: KeyName, pem: String } -> ChangeResponse<StoredChain>,
        on &request.name, services.keys.store_chain(context, &request.name, &request.pem);

    /// Lists the certificate chains that are stored with a key.
    ListCertificates { name: KeyName, page: Page } -> ListPage<StoredChain>,
        on &request.name, services.keys.list_chains(context, &request.name, &request.page);

    /// Creates a self-signed certificate for a key.
    SignCertificate { name: KeyName, item: CertificateItem } -> OperationResult,
        on &request.name,
        async {
            let signed = services.keys.sign_certificate(context, &request.name, &request.item);
            to_result(signed.await?, None, context)
        };
}
