//! A minimal ACME client that sends typed requests to an in-process node.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use certificate_service::{AcmeObject, AcmeResource, new_nonce};
use crypto::key::{Key, SigningInput};
use crypto::x509::Chain;
use gateway::{SecretOutput, requests};
use model_types::{Algorithm, Encoding, MachineId, Scheme};
use pipeline::Error;
use rcgen::{CertificateParams, DistinguishedName, KeyPair, SigningKey};
use serde_json::{Value, json};
use service_fixture::{TestNode, name};
use values::certificates::CreateAcmeBinding;

pub(crate) struct Account<'n> {
    node: &'n TestNode,
    id: MachineId,
    key: Key,
}

/// A certificate in DER, and its private key.
pub(crate) struct Issued {
    pub(crate) der: Vec<u8>,
    key: KeyPair,
}

impl<'n> Account<'n> {
    /// Binds an account to `pattern` under the profile `web` of the CA `a`.
    pub(crate) fn register(node: &'n TestNode, pattern: &str) -> Self {
        let new = CreateAcmeBinding { name: "b".into(), dns_names: vec![pattern.into()] };
        let request = requests::CreateAcmeBinding { ca: name("a"), profile: name("web"), new };
        let (id, secret) = node.root().send(&request).unwrap().value;
        let SecretOutput::Plain(secret) = secret else { panic!("the secret is sealed") };
        let account = Self { node, id, key: Key::generate(Algorithm::Ed25519).unwrap() };
        let jwk = jwk(account.key.public().unwrap().raw());
        let resource = AcmeResource::NewAccount;
        let header = json!({"alg": "HS256", "kid": id.to_string(), "url": account.url(resource)});
        let mac_key = Key::new(Algorithm::HmacSha256, secret);
        let proof = jws(&header, &jwk, &|bytes| mac_key.mac(bytes).unwrap());
        let payload = json!({"externalAccountBinding": proof});
        let jws = account.signed(resource, json!({"jwk": jwk}), &payload, &|it| account.sign(it));
        node.root().send(&requests::ChangeAcmeAccount { jws }).unwrap();
        account
    }

    pub(crate) fn principal(&self) -> String {
        format!("machine:{}", self.id)
    }

    /// Orders a certificate for `host`, and finalizes the order.
    pub(crate) fn issue(&self, host: &str) -> Result<Issued, Error> {
        let payload = json!({"identifiers": [{"type": "dns", "value": host}]});
        let jws = self.request(AcmeResource::NewOrder, &payload);
        let (_, order) = self.node.root().send(&requests::CreateAcmeOrder { jws })?;
        let AcmeObject::Order(order) = order else { panic!("{order:?}") };
        let key = KeyPair::generate_for(&rcgen::PKCS_ED25519).unwrap();
        let mut params = CertificateParams::new([host.to_owned()]).unwrap();
        params.distinguished_name = DistinguishedName::new();
        let csr = URL_SAFE_NO_PAD.encode(params.serialize_request(&key).unwrap().der());
        let jws = self.request(AcmeResource::Finalize(order.id), &json!({"csr": csr}));
        let (_, order) = self.node.root().send(&requests::FinalizeAcmeOrder { jws })?;
        let AcmeObject::Order(order) = order else { panic!("{order:?}") };
        Ok(Issued { der: order.certificate.unwrap(), key })
    }

    pub(crate) fn revoke(&self, der: &[u8]) -> Result<(), Error> {
        let jws = self.request(AcmeResource::RevokeCertificate, &revocation(der));
        self.node.root().send(&requests::RevokeThroughAcme { jws }).map(drop)
    }

    pub(crate) fn revoke_pem(&self, pem: &str) -> Result<(), Error> {
        self.revoke(&Chain::parse_pem(pem).unwrap().der)
    }

    /// Signs the revocation with the certificate's key instead of the account's.
    pub(crate) fn revoke_with_its_key(&self, Issued { der, key }: &Issued) -> Result<(), Error> {
        let signer = json!({"jwk": jwk(key.public_key_raw())});
        let sign = |bytes: &[u8]| key.sign(bytes).unwrap();
        let jws = self.signed(AcmeResource::RevokeCertificate, signer, &revocation(der), &sign);
        self.node.root().send(&requests::RevokeThroughAcme { jws }).map(drop)
    }

    pub(crate) fn request(&self, resource: AcmeResource, payload: &Value) -> String {
        let signer = json!({"kid": self.url(AcmeResource::Account)});
        self.signed(resource, signer, payload, &|bytes| self.sign(bytes))
    }

    fn signed(
        &self,
        resource: AcmeResource,
        mut header: Value,
        payload: &Value,
        sign: &dyn Fn(&[u8]) -> Vec<u8>,
    ) -> String {
        let local = &self.node.pipeline().local;
        let (term, _) = local.watch_leader().borrow().unwrap();
        let random = local.environment().random_id().unwrap();
        header["nonce"] = new_nonce(term, local.now(), random).into();
        header["alg"] = "EdDSA".into();
        header["url"] = self.url(resource).into();
        jws(&header, payload, sign).to_string()
    }

    fn sign(&self, bytes: &[u8]) -> Vec<u8> {
        self.key.sign(Scheme::Ed25519, SigningInput::Message(bytes), &[], Encoding::Raw).unwrap()
    }

    fn url(&self, resource: AcmeResource) -> String {
        format!("https://n1.test/acme/{}/{resource}", self.id)
    }
}

fn revocation(der: &[u8]) -> Value {
    json!({"certificate": URL_SAFE_NO_PAD.encode(der)})
}

fn jwk(public_key: &[u8]) -> Value {
    json!({"kty": "OKP", "crv": "Ed25519", "x": URL_SAFE_NO_PAD.encode(public_key)})
}

fn jws(header: &Value, payload: &Value, sign: &dyn Fn(&[u8]) -> Vec<u8>) -> Value {
    let protected = URL_SAFE_NO_PAD.encode(header.to_string());
    let payload = URL_SAFE_NO_PAD.encode(payload.to_string());
    let signature = URL_SAFE_NO_PAD.encode(sign(format!("{protected}.{payload}").as_bytes()));
    json!({"protected": protected, "payload": payload, "signature": signature})
}
