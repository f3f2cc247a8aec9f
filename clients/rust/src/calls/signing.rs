//! API calls for signatures, MACs, hashes and public keys.

use wire::{
    Digest, HashRequest, Jwks, Mac, MakeMac, PublicKey, Sign, Signature, Verified, Verify,
    VerifyMac,
};

use super::{Call, Results, key_operation, key_path};
use crate::{Client, Request};

impl Client {
    /// Signs a message or digest. `salt_length` applies only to RSA-PSS.
    pub fn sign(&self, key: &str, item: &Sign) -> Call<'_, Signature> {
        self.value(key_operation(key, "/sign", item))
    }

    /// Signs several messages in one request, and returns one result per item.
    pub fn sign_batch(&self, key: &str, batch: Vec<Sign>) -> Call<'_, Results<Signature>> {
        let path = key_path(key, "/sign");
        Box::pin(async move { self.batch(&path, batch).await })
    }

    /// Verifies a signature. An invalid signature is not an error: check [`Verified::valid`].
    pub fn verify(&self, key: &str, item: &Verify) -> Call<'_, Verified> {
        self.value(key_operation(key, "/verify", item))
    }

    /// Verifies several signatures in one request, and returns one result per item.
    pub fn verify_batch(&self, key: &str, batch: Vec<Verify>) -> Call<'_, Results<Verified>> {
        let path = key_path(key, "/verify");
        Box::pin(async move { self.batch(&path, batch).await })
    }

    /// Computes the MAC of a message.
    pub fn mac(&self, key: &str, item: &MakeMac) -> Call<'_, Mac> {
        self.value(key_operation(key, "/mac", item))
    }

    /// Computes several MACs in one request, and returns one result per item.
    pub fn mac_batch(&self, key: &str, batch: Vec<MakeMac>) -> Call<'_, Results<Mac>> {
        let path = key_path(key, "/mac");
        Box::pin(async move { self.batch(&path, batch).await })
    }

    /// Verifies a MAC. An invalid MAC is not an error: check [`Verified::valid`].
    pub fn verify_mac(&self, key: &str, item: &VerifyMac) -> Call<'_, Verified> {
        self.value(key_operation(key, "/verify-mac", item))
    }

    /// Verifies several MACs in one request, and returns one result per item.
    pub fn verify_mac_batch(
        &self,
        key: &str,
        batch: Vec<VerifyMac>,
    ) -> Call<'_, Results<Verified>> {
        let path = key_path(key, "/verify-mac");
        Box::pin(async move { self.batch(&path, batch).await })
    }

    /// Computes the digest of a message on the server.
    pub fn hash(&self, body: &HashRequest) -> Call<'_, Digest> {
        self.value(Request::usage("/v1/hash").json(body))
    }

    /// Returns the public key of the given version, or of the primary version.
    pub fn public_key(&self, key: &str, version: Option<u32>) -> Call<'_, PublicKey> {
        let mut request = Request::get(key_path(key, "/public-key"));
        if let Some(version) = version {
            request = request.query("version", version);
        }
        self.value(Ok(request))
    }

    /// Returns the JWK set of all keys labeled `jwks=true`. Needs no credential.
    pub fn jwks(&self) -> Call<'_, Jwks> {
        self.value(Ok(Request::get("/v1/jwks")))
    }
}
