//! What databases and appliances expect of Locate, Register and attributes.

use chaos_tests::kmip::requests::{
    ENCRYPT_DECRYPT, Operation, activate, attribute, get, key_block, key_kind, locate, name, on,
    register, usage_mask,
};
use chaos_tests::kmip::{self};
use serde_json::json;
use ttlv::enums::{algorithm, hash, key_format, object_type, operation, padding};
use ttlv::tag::{self, Tag};
use ttlv::{Item, Value};
use wire::Minting;

use super::TestClient;
use crate::e2e::support::callers::{TestCaller, one_node, statement};

fn children(payload: &Item, wanted: Tag) -> Vec<&Item> {
    payload.children().iter().filter(|item| item.tag == wanted).collect()
}

fn get_attribute(id: &str, name: &str) -> Operation {
    on(operation::GET_ATTRIBUTES, Some(id), [tag::ATTRIBUTE_NAME.text(name)])
}

impl TestClient {
    async fn located(&mut self, attributes: impl IntoIterator<Item = Item>) -> Vec<String> {
        let payload = self.ok(locate(attributes)).await;
        let ids = children(&payload, tag::UNIQUE_IDENTIFIER).into_iter();
        ids.map(|id| kmip::text(id, tag::UNIQUE_IDENTIFIER).unwrap().to_owned()).collect()
    }

    async fn digest(&mut self, id: &str) -> Option<Vec<u8>> {
        let payload = self.ok(get_attribute(id, "Digest")).await;
        kmip::bytes(&payload, tag::DIGEST_VALUE).map(<[u8]>::to_vec)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn locate_and_digest_depend_on_the_permission_to_get() {
    let cluster = one_node(Minting::Open).await;
    let root = TestCaller::root(&cluster);
    let mut client = TestClient::new(&cluster, 0).await;
    let mut other = TestClient::new(&cluster, 0).await;
    let group = || attribute("Object Group", Value::Text("disks".into()));
    let own = client.create_active([group()]).await;
    let foreign = other.create_active([name("foreign"), group()]).await;
    root.key("default", json!({"name": "native"})).await;

    let by_type = || [attribute("Object Type", Value::Enumeration(object_type::SYMMETRIC_KEY))];
    assert_eq!(client.located(by_type()).await, [&*own]);
    assert_eq!(client.located(key_kind(algorithm::AES, 256)).await, [&*own]);
    assert_eq!(client.located([group()]).await, [&*own, &*foreign], "the older key is fetchable");
    let officer = json!({"name": "officer", "roles": ["officer"]});
    assert_eq!(TestClient::with(&cluster, 0, officer).await.located([group()]).await, [""; 0]);

    let material = other.material(&foreign).await;
    assert_eq!(other.digest(&foreign).await.unwrap(), crypto::sha256(&material));
    assert_eq!(client.digest(&foreign).await, None);
    let sensitive = client.create_active([attribute("Sensitive", Value::Boolean(true))]).await;
    assert_eq!(client.digest(&sensitive).await, None);

    let share = statement("permit", client.principal(), "export_key", "");
    root.put_policy("default/keys/foreign", "share", &share).await.ok();
    assert_eq!(client.digest(&foreign).await.unwrap(), crypto::sha256(&material));
    assert_eq!(client.located([group()]).await, [&*foreign, &*own]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn objects_and_attributes_come_back_as_they_were_given() {
    let cluster = one_node(Minting::Open).await;
    let mut client = TestClient::new(&cluster, 0).await;

    // Rook's key with its wrong and its true length, an XTS key, and a large secret.
    for (bits, bytes) in [(256, 128), (1_024, 128), (512, 64), (65_536, 8_192)] {
        let kind = [
            tag::CRYPTOGRAPHIC_ALGORITHM.enumeration(algorithm::AES),
            tag::CRYPTOGRAPHIC_LENGTH.integer(bits),
        ];
        let object = tag::SYMMETRIC_KEY.structure([key_block(&vec![7; bytes], kind)]);
        let id = client.id(register(object_type::SYMMETRIC_KEY, object, [])).await;
        assert_eq!(client.material(&id).await, vec![7; bytes]);
    }

    let numbers =
        tag::KEY_MATERIAL.structure([tag::KEY.with(Value::BigInteger([7; 8][..].into()))]);
    for (object_type, object_tag, format, material) in [
        (object_type::PUBLIC_KEY, tag::PUBLIC_KEY, key_format::TRANSPARENT_EC_PUBLIC_KEY, numbers),
        (
            object_type::SYMMETRIC_KEY,
            tag::SYMMETRIC_KEY,
            key_format::TRANSPARENT_SYMMETRIC_KEY,
            tag::KEY_MATERIAL.structure([tag::KEY.bytes(&[7; 32])]),
        ),
    ] {
        let number = if object_tag == tag::PUBLIC_KEY { algorithm::EC } else { algorithm::AES };
        let object = object_tag.structure([tag::KEY_BLOCK.structure([
            tag::KEY_FORMAT_TYPE.enumeration(format),
            tag::KEY_VALUE.structure([material]),
            tag::CRYPTOGRAPHIC_ALGORITHM.enumeration(number),
            tag::CRYPTOGRAPHIC_LENGTH.integer(256),
        ])]);
        let id = client.id(register(object_type, object.clone(), [])).await;
        assert_eq!(client.ok(get(Some(&id))).await.first(object_tag), Some(&object));
    }

    let text = |value: &str| Value::Text(value.into());
    let long = (0..30).map(|number| attribute(&format!("x-{number}"), text(&"v".repeat(256))));
    let slots = ["a", "b", "c"].map(|value| attribute("x-slot", text(value)));
    let id = client.create_active(long.chain(slots)).await;
    for index in [0, 1] {
        let fields = [tag::ATTRIBUTE_NAME.text("x-slot"), tag::ATTRIBUTE_INDEX.integer(index)];
        client.ok(on(operation::DELETE_ATTRIBUTE, Some(&id), fields)).await;
    }
    let left = client.ok(get_attribute(&id, "x-slot")).await;
    assert_eq!(children(&left, tag::ATTRIBUTE).len(), 1);
    assert_eq!(kmip::text(&left, tag::ATTRIBUTE_VALUE), Some("c"));
    assert_eq!(kmip::find(&left, tag::ATTRIBUTE_INDEX), Some(&Value::Integer(2)));
    for name in ["Lease Time", "Original Creation Date", "Random Number Generator"] {
        let payload = client.ok(get_attribute(&id, name)).await;
        assert_eq!(kmip::text(&payload, tag::ATTRIBUTE_NAME), Some(name));
    }

    let sha256 =
        tag::CRYPTOGRAPHIC_PARAMETERS.structure([tag::HASHING_ALGORITHM.enumeration(hash::SHA256)]);
    let hashed = client.ok(Operation(operation::HASH, vec![sha256, tag::DATA.bytes(b"a")])).await;
    assert_eq!(kmip::bytes(&hashed, tag::DATA).unwrap(), crypto::sha256(b"a"));
    let draw = Operation(operation::RNG_RETRIEVE, vec![tag::DATA_LENGTH.integer(33)]);
    assert_eq!(kmip::bytes(&client.ok(draw).await, tag::DATA).unwrap().len(), 33);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn oaep_takes_a_label_and_another_hash_for_the_mask() {
    let cluster = one_node(Minting::Open).await;
    let mut client = TestClient::new(&cluster, 0).await;
    let common = key_kind(algorithm::RSA, 2_048).into_iter().chain([usage_mask(ENCRYPT_DECRYPT)]);
    let template = vec![tag::COMMON_TEMPLATE_ATTRIBUTE.structure(common)];
    let pair = client.ok(Operation(operation::CREATE_KEY_PAIR, template)).await;
    let [public, private] = [tag::PUBLIC_KEY_UNIQUE_IDENTIFIER, tag::PRIVATE_KEY_UNIQUE_IDENTIFIER]
        .map(|tag| kmip::text(&pair, tag));
    for id in [public, private] {
        client.ok(activate(id)).await;
    }
    let fields = |label: &[u8], mask_hash, data: &[u8]| {
        let parameters = tag::CRYPTOGRAPHIC_PARAMETERS.structure([
            tag::PADDING_METHOD.enumeration(padding::OAEP),
            tag::HASHING_ALGORITHM.enumeration(hash::SHA256),
            tag::MASK_GENERATOR_HASHING_ALGORITHM.enumeration(mask_hash),
            tag::P_SOURCE.bytes(label),
        ]);
        [parameters, tag::DATA.bytes(data)]
    };
    let encrypted = client.ok(on(operation::ENCRYPT, public, fields(b"a", hash::SHA1, b"x"))).await;
    let ciphertext = kmip::bytes(&encrypted, tag::DATA).unwrap();
    let decrypt =
        |label, mask_hash| on(operation::DECRYPT, private, fields(label, mask_hash, ciphertext));
    assert_eq!(kmip::bytes(&client.ok(decrypt(b"a", hash::SHA1)).await, tag::DATA).unwrap(), b"x");
    for wrong in [decrypt(b"b", hash::SHA1), decrypt(b"a", hash::SHA256)] {
        assert_eq!(client.reason(wrong).await, 0x0A, "Cryptographic Failure");
    }
}
