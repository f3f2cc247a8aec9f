//! Tests the responses that can be sealed to a recipient.

use wire::recipient::{DataKey, Plaintext, PlaintextOrSealed, Random, Sealed, sealing_info};
use wire::{Bytes64, SecretBase64};

#[test]
fn client_types_parse_server_responses() {
    let secret = PlaintextOrSealed::Plaintext(SecretBase64::from(b"hi".to_vec()));
    let response = Plaintext { secret, key: "a".into(), version: 1, compromised: false };
    let json = serde_json::to_string(&response).unwrap();
    let read: wire::Plaintext = serde_json::from_str(&json).unwrap();
    read.plaintext.expose(|bytes| assert_eq!(bytes, b"hi"));
    assert!(serde_json::from_str::<Sealed>(&json).is_err());

    let secret = PlaintextOrSealed::Sealed(Bytes64(b"hi".to_vec()));
    let json = serde_json::to_string(&Plaintext {
        secret,
        key: "a".into(),
        version: 1,
        compromised: false,
    });
    let json = json.unwrap();
    assert_eq!(json, r#"{"sealed":"aGk=","key":"a","version":1}"#);
    let read: Sealed = serde_json::from_str(&json).unwrap();
    assert_eq!(read.info("r", &[0; 32]), sealing_info("r", "a", 1, &[0; 32]));

    let none = DataKey { secret: None, ciphertext: Bytes64(vec![1]), key: "a".into(), version: 1 };
    let json = serde_json::to_string(&none).unwrap();
    assert_eq!(json, r#"{"ciphertext":"AQ==","key":"a","version":1}"#);

    let random = Random::Random(SecretBase64::from(b"hi".to_vec()));
    assert_eq!(serde_json::to_string(&random).unwrap(), r#"{"random":"aGk="}"#);
    let json = serde_json::to_string(&Random::Sealed(Bytes64(vec![1]))).unwrap();
    let read: Sealed = serde_json::from_str(&json).unwrap();
    assert_eq!(read.info("r", &[0; 32]), sealing_info("r", "", 0, &[0; 32]));
}
