//! For each key purpose, a pair of operations such as encrypt and decrypt, or sign and verify.

use crypto::key::Key;
use crypto::raw_aes::Cipher;
use gateway::{
    AgreeItem, DecapsulateItem, DecryptItem, DeriveItem, MacItem, OperationResult, RawDecryptItem,
    SignItem, Signable, UnwrapItem, VerifyItem, VerifyMacItem, WrapItem, requests,
};
use model_types::{CipherMode, Purpose};
use pipeline::Error;
use service_fixture::{Caller, PLAINTEXT, plaintext_of, secret, single};

/// Encrypts, signs or otherwise uses the key's primary version, according to the key's purpose.
pub(crate) fn protect(caller: &Caller<'_>, key: &model::Key) -> Result<OperationResult, Error> {
    let name = key.name.clone();
    match key.purpose {
        Purpose::EncryptDecrypt | Purpose::SignAndEncrypt => caller.encrypt(name.as_str()),
        Purpose::SignVerify => {
            single(caller.send(&requests::Sign { name, items: vec![sign_item()] }))
        }
        Purpose::Mac => {
            let items = vec![MacItem {
                message: PLAINTEXT.to_vec(),
                version: None,
                algorithm: None,
                transit_hash: None,
            }];
            single(caller.send(&requests::Mac { name, items }))
        }
        Purpose::Wrap => {
            let item = WrapItem { material: secret(PLAINTEXT), scheme: None };
            caller.send(&requests::Wrap { name, item })
        }
        Purpose::Encapsulate => caller.send(&requests::Encapsulate { name, recipient: None }),
        Purpose::KeyAgreement => {
            let public_key = Key::generate(key.algorithm).unwrap().public().unwrap().spki();
            let item = AgreeItem { public_key, version: None };
            caller.send(&requests::Agree { name, item, recipient: None })
        }
        Purpose::Derive => {
            let item = DeriveItem { context: PLAINTEXT.to_vec(), bits: 256, version: None };
            caller.send(&requests::Derive { name, item, recipient: None })
        }
        Purpose::Raw => {
            let request = requests::RawEncrypt {
                name,
                plaintext: secret(PLAINTEXT),
                cipher: cipher(),
                version: None,
            };
            caller.send(&request).map(|raw| OperationResult {
                secret: None,
                bytes: raw.ciphertext,
                public_key: Vec::new(),
                scheme: None,
                is_invalid: false,
                is_compromised: false,
                key: key.name.to_string(),
                version: raw.version,
            })
        }
        Purpose::Opaque | Purpose::PublicOnly | Purpose::CertificateAuthority => {
            panic!("{name} has no such operation")
        }
    }
}

/// Decrypts or verifies a result of [`protect`] and checks the output. Returns `None` if the key's
/// purpose has no such operation.
pub(crate) fn process(
    caller: &Caller<'_>,
    key: &model::Key,
    protected: &OperationResult,
    accept_compromised: bool,
) -> Option<Result<OperationResult, Error>> {
    let name = key.name.clone();
    let bytes = protected.bytes.clone();
    let version = None;
    let is_valid = |output: &OperationResult| assert!(!output.is_invalid, "{}", key.name);
    let is_plaintext =
        |output: &OperationResult| assert_eq!(plaintext_of(output), PLAINTEXT, "{}", key.name);
    Some(match key.purpose {
        Purpose::EncryptDecrypt | Purpose::SignAndEncrypt => {
            let item =
                DecryptItem { ciphertext: bytes, accept_compromised, ..DecryptItem::default() };
            let request = requests::Decrypt { name, items: vec![item], recipients: Vec::new() };
            single(caller.send(&request)).inspect(is_plaintext)
        }
        Purpose::SignVerify => {
            let item =
                VerifyItem { signed: sign_item(), signature: bytes, version, accept_compromised };
            single(caller.send(&requests::Verify { name, items: vec![item] })).inspect(is_valid)
        }
        Purpose::Mac => {
            let message = PLAINTEXT.to_vec();
            let item = VerifyMacItem {
                message,
                mac: bytes,
                version,
                accept_compromised,
                algorithm: None,
                transit_hash: None,
            };
            single(caller.send(&requests::VerifyMac { name, items: vec![item] })).inspect(is_valid)
        }
        Purpose::Wrap => {
            let item = UnwrapItem { wrapped: bytes, scheme: None, version, accept_compromised };
            caller.send(&requests::Unwrap { name, item, recipient: None }).inspect(is_plaintext)
        }
        Purpose::Encapsulate => {
            let version = Some(protected.version);
            let item = DecapsulateItem { ciphertext: bytes, version, accept_compromised };
            let result = caller.send(&requests::Decapsulate { name, item, recipient: None });
            result.inspect(|output| assert_eq!(plaintext_of(output), plaintext_of(protected)))
        }
        Purpose::Raw => {
            let item =
                RawDecryptItem { ciphertext: bytes, cipher: cipher(), version, accept_compromised };
            caller.send(&requests::RawDecrypt { name, item }).inspect(is_plaintext)
        }
        Purpose::KeyAgreement
        | Purpose::Derive
        | Purpose::Opaque
        | Purpose::PublicOnly
        | Purpose::CertificateAuthority => {
            return None;
        }
    })
}

/// The parameters for raw AES keys.
pub(crate) fn cipher() -> Cipher {
    Cipher { iv: vec![7; 12], ..Cipher::new(CipherMode::Gcm) }
}

pub(crate) fn sign_item() -> SignItem {
    let what = Signable::Message(PLAINTEXT.to_vec());
    SignItem {
        what,
        scheme: None,
        encoding: None,
        context: Vec::new(),
        salt_length: model_types::SaltLength::Hash,
        version: None,
        hash: None,
    }
}
