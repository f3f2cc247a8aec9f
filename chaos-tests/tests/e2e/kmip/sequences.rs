//! The operations that some products are documented to send. We wrote these requests ourselves: they
//! were not captured from the products.

use chaos_tests::kmip::requests::{
    ENCRYPT_DECRYPT, Operation, activate, attribute, create, destroy, get, key_block, key_kind,
    locate, name, on, register, register_aes_256, revoke, usage_mask,
};
use ttlv::enums::{algorithm, key_format, object_type, operation, query, secret_type, state};
use ttlv::{Item, Value, tag};
use wire::Minting;

use super::TestClient;
use crate::e2e::support::callers::one_node;

/// Stands for the first Unique Identifier that the sequence has received.
const ID: &str = "(id)";
const KEY: [u8; 32] = [0x5a; 32];

/// One message, and the items that its responses must contain at any depth.
struct Step {
    operations: Vec<Operation>,
    present: Vec<Item>,
    absent: Vec<Item>,
}

fn step<const N: usize, const M: usize>(operations: [Operation; N], present: [Item; M]) -> Step {
    Step { operations: operations.into(), present: present.into(), absent: Vec::new() }
}

impl Step {
    fn without(mut self, item: Item) -> Self {
        self.absent.push(item);
        self
    }
}

fn text_attribute(name: &str, text: &str) -> Item {
    attribute(name, Value::Text(text.into()))
}

fn in_state(state: u32) -> Item {
    attribute("State", Value::Enumeration(state))
}

fn attributes(id: Option<&str>, names: &[&str]) -> Operation {
    on(operation::GET_ATTRIBUTES, id, names.iter().map(|it| tag::ATTRIBUTE_NAME.text(*it)))
}

fn query_all() -> Operation {
    let functions = [query::OPERATIONS, query::OBJECTS, query::SERVER_INFORMATION];
    Operation(operation::QUERY, functions.map(|it| tag::QUERY_FUNCTION.enumeration(it)).into())
}

fn the_id() -> Item {
    tag::UNIQUE_IDENTIFIER.text(ID)
}

fn percona_mongodb() -> Vec<Step> {
    vec![
        step([register_aes_256(&KEY, [usage_mask(ENCRYPT_DECRYPT)])], [the_id()]),
        step([attributes(Some(ID), &["State"])], [in_state(state::PRE_ACTIVE)]),
        step([activate(Some(ID))], [the_id()]),
        step(
            [get(Some(ID))],
            [tag::KEY_MATERIAL.bytes(&KEY), tag::CRYPTOGRAPHIC_LENGTH.integer(256)],
        ),
        step([attributes(Some(ID), &["State"])], [in_state(state::ACTIVE)]),
    ]
}

fn percona_mysql() -> Vec<Step> {
    let group = || text_attribute("Object Group", "mysql");
    let secret =
        [tag::SECRET_DATA_TYPE.enumeration(secret_type::PASSWORD), key_block(b"password", [])];
    let secret = register(
        object_type::SECRET_DATA,
        tag::SECRET_DATA.structure(secret),
        [name("INNODBKey-1"), group()],
    );
    let of_type = |it| locate([attribute("Object Type", Value::Enumeration(it)), group()]);
    vec![
        step([secret], [the_id()]),
        step([of_type(object_type::SECRET_DATA)], [the_id()]),
        step([of_type(object_type::SYMMETRIC_KEY)], []).without(the_id()),
        // This client fails on attributes that KMIP 1.0 does not have.
        step([attributes(Some(ID), &[])], [name("INNODBKey-1"), group()])
            .without(tag::ATTRIBUTE_NAME.text("Fresh")),
        step([revoke(Some(ID))], [the_id()]),
        step([get(Some(ID))], [tag::KEY_MATERIAL.bytes(b"password")]),
        step([destroy(Some(ID))], [the_id()]),
        step([of_type(object_type::SECRET_DATA)], []).without(the_id()),
    ]
}

fn vmware() -> Vec<Step> {
    let add = |name, text| on(operation::ADD_ATTRIBUTE, Some(ID), [text_attribute(name, text)]);
    vec![
        step(
            [Operation(operation::DISCOVER_VERSIONS, Vec::new())],
            [tag::PROTOCOL_VERSION_MINOR.integer(1)],
        ),
        // Encrypt came with KMIP 1.2.
        step([query_all()], [tag::OPERATION.enumeration(operation::CREATE)])
            .without(tag::OPERATION.enumeration(operation::ENCRYPT)),
        step([create([usage_mask(ENCRYPT_DECRYPT)])], [the_id()]),
        step(
            [add("x-Vendor", "VMware"), add("x-Product", "vSphere"), add("x-Component", "Host")],
            [text_attribute("x-Product", "vSphere")],
        ),
        step(
            [get(Some(ID))],
            [
                tag::KEY_FORMAT_TYPE.enumeration(key_format::RAW),
                tag::CRYPTOGRAPHIC_LENGTH.integer(256),
            ],
        ),
        step(
            [attributes(Some(ID), &[])],
            [text_attribute("x-Vendor", "VMware"), usage_mask(ENCRYPT_DECRYPT)],
        ),
    ]
}

fn storage_array() -> Vec<Step> {
    let drive = |serial| [text_attribute("x-array", "A1"), text_attribute("x-drive", serial)];
    let opaque = |bytes| {
        tag::OPAQUE_OBJECT.structure([
            tag::OPAQUE_DATA_TYPE.enumeration(0x8000_0001),
            tag::OPAQUE_DATA_VALUE.bytes(bytes),
        ])
    };
    vec![
        step([register(object_type::OPAQUE_OBJECT, opaque(&KEY), drive("7"))], [the_id()]),
        step([register(object_type::OPAQUE_OBJECT, opaque(b"other"), drive("8"))], []),
        step(
            [query_all(), locate(drive("7")), get(None), attributes(None, &["x-drive"])],
            [the_id(), opaque(&KEY), text_attribute("x-drive", "7")],
        ),
    ]
}

fn renaming_array() -> Vec<Step> {
    let policy = || text_attribute("Operation Policy Name", "default");
    vec![
        step([create([name("volume"), policy()]), activate(None)], [the_id()]),
        step([on(operation::MODIFY_ATTRIBUTE, Some(ID), [name("volume 2")])], [name("volume 2")]),
        step([locate([name("volume 2")]), attributes(None, &[])], [the_id(), policy()]),
        step(
            [on(operation::REKEY, Some(ID), []), attributes(None, &[])],
            [name("volume 2"), tag::LINKED_OBJECT_IDENTIFIER.text(ID)],
        ),
        step([locate([name("volume 2")])], []).without(the_id()),
    ]
}

fn veeam() -> Vec<Step> {
    let pair = vec![
        tag::COMMON_TEMPLATE_ATTRIBUTE.structure(key_kind(algorithm::RSA, 2048)),
        tag::PRIVATE_KEY_TEMPLATE_ATTRIBUTE.structure([name("backup private"), usage_mask(0x08)]),
        tag::PUBLIC_KEY_TEMPLATE_ATTRIBUTE.structure([name("backup public"), usage_mask(0x04)]),
    ];
    let format = || tag::KEY_FORMAT_TYPE.enumeration(key_format::PKCS1);
    vec![
        step(
            [Operation(operation::CREATE_KEY_PAIR, pair), activate(None)],
            [tag::PRIVATE_KEY_UNIQUE_IDENTIFIER.text(ID)],
        ),
        step(
            [locate([name("backup public")]), activate(None), get(None)],
            [tag::OBJECT_TYPE.enumeration(object_type::PUBLIC_KEY), format()],
        ),
        step(
            [locate([name("backup public")]), attributes(None, &["Link"])],
            [tag::LINKED_OBJECT_IDENTIFIER.text(ID)],
        ),
        step([get(Some(ID))], [tag::OBJECT_TYPE.enumeration(object_type::PRIVATE_KEY), format()])
            .without(usage_mask(0x08)),
    ]
}

fn with_id(item: &Item, id: &str) -> Item {
    if let Value::Structure(items) = &item.value {
        return item.tag.structure(items.iter().map(|it| with_id(it, id)));
    }
    if item.value == Value::Text(ID.into()) { item.tag.text(id) } else { item.clone() }
}

fn contains(item: &Item, wanted: &Item) -> bool {
    item == wanted || item.children().iter().any(|it| contains(it, wanted))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_sequences_of_databases_hypervisors_arrays_and_backup_software_pass() {
    let cluster = one_node(Minting::Open).await;
    let sequences = [
        ("Percona Server for MongoDB", (1, 0), percona_mongodb()),
        ("Percona Server for MySQL", (1, 0), percona_mysql()),
        ("VMware", (1, 1), vmware()),
        ("storage array", (1, 2), storage_array()),
        ("array that renames and replaces keys", (1, 2), renaming_array()),
        ("Veeam", (1, 4), veeam()),
    ];
    for (product, version, steps) in sequences {
        let mut client = TestClient::new(&cluster, 0).await;
        let mut id = String::new();
        client.connection.version = version;
        for (number, Step { operations, present, absent }) in (1..).zip(steps) {
            let request = operations
                .iter()
                .map(|it| Operation(it.0, it.1.iter().map(|it| with_id(it, &id)).collect()));
            let responses: Result<Vec<_>, _> =
                client.connection.batch(request).await.unwrap().into_iter().collect();
            let payloads =
                responses.unwrap_or_else(|it| panic!("{product}, step {number}: {it:?}"));
            assert_eq!(payloads.len(), operations.len());
            let all = tag::RESPONSE_MESSAGE.structure(payloads);
            if id.is_empty() {
                id = chaos_tests::kmip::text(&all, tag::UNIQUE_IDENTIFIER)
                    .unwrap_or_default()
                    .into();
            }
            for (items, expected) in [(present, true), (absent, false)] {
                for item in items {
                    assert_eq!(
                        contains(&all, &with_id(&item, &id)),
                        expected,
                        "{product}, step {number}: {item:?} in {all:?}"
                    );
                }
            }
        }
    }
}
