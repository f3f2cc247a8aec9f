//! Lists the operations that a node serves in the Vault, AWS and KMIP APIs.

use chaos_tests::dev_cluster::DevCluster;
use chaos_tests::kmip::Connection;
use chaos_tests::kmip::requests::Operation;
use chaos_tests::surface::SurfaceList;
use serde_json::json;
use ttlv::enums::{operation, query};
use ttlv::{Item, Value, tag};

use crate::e2e::operations::released::protocols::{
    aws_caller, kmip_connection, send_aws, vault_caller,
};
use crate::e2e::support::callers::text;

/// Lists Vault's paths and their fields, from the help that each mount generates from its routes.
pub(super) async fn vault(cluster: &DevCluster) -> SurfaceList {
    let caller = vault_caller(cluster, 0);
    let mut list = SurfaceList::new();
    for mount in ["auth", "secret", "sys", "transit"] {
        let response = caller.call(&format!("GET /v1/{mount}?help=1")).await.ok();
        list.extend(parse_vault_help(text(&response["help"])));
    }
    list
}

pub(super) fn parse_vault_help(help: &str) -> SurfaceList {
    let mut list = SurfaceList::new();
    let (_, routes) = help.split_once("\n\n").expect("an introduction");
    // The fields of a route are on one indented line below it.
    for route in routes.replace("\n    ", "\t").lines() {
        let (heading, fields) = route.split_once('\t').unwrap_or((route, ""));
        let fields = fields.split_whitespace().map(|field| format!("[{field}]"));
        list.insert(heading.to_owned(), fields.collect());
    }
    list
}

/// Returns those of the `candidates` that the node serves. The AWS KMS API cannot list its
/// operations, so each is called with an empty request.
pub(super) async fn aws(cluster: &DevCluster, candidates: SurfaceList) -> SurfaceList {
    let caller = aws_caller(cluster, 0);
    let is_served = async |operation: &str| {
        let response = send_aws(&caller, operation, &json!({})).await;
        let error = response["__type"].as_str();
        !matches!(error, Some("UnknownOperationException" | "UnsupportedOperationException"))
    };
    for absent in ["NoSuchOperation", "ReplicateKey"] {
        assert!(!is_served(absent).await, "{absent} must not count as served");
    }
    let mut list = SurfaceList::new();
    for (operation, items) in candidates {
        if is_served(&operation).await {
            list.insert(operation, items);
        }
    }
    list
}

/// Lists the operations and object types that Query reports in each version of KMIP.
pub(super) async fn kmip(cluster: &DevCluster) -> SurfaceList {
    let mut connection = kmip_connection(cluster, 0).await;
    let versions = call(&mut connection, operation::DISCOVER_VERSIONS, Vec::new()).await;
    let mut list = SurfaceList::new();
    for version in versions.all(tag::PROTOCOL_VERSION) {
        let [Item { value: Value::Integer(major), .. }, Item { value: Value::Integer(minor), .. }] =
            version.children()
        else {
            panic!("{version:?} is not a version");
        };
        connection.version = (*major, *minor);
        let functions = [query::OPERATIONS, query::OBJECTS];
        let functions = functions.map(|function| tag::QUERY_FUNCTION.enumeration(function));
        let offered = call(&mut connection, operation::QUERY, functions.into()).await;
        let lines = list.entry(format!("KMIP {major}.{minor}")).or_default();
        for (tag, kind) in [(tag::OPERATION, "operation"), (tag::OBJECT_TYPE, "type")] {
            for item in offered.all(tag) {
                let Value::Enumeration(number) = item.value else {
                    panic!("{item:?} is not an enumeration");
                };
                lines.insert(format!("{kind} {number:#04x}"));
            }
        }
    }
    list
}

async fn call(connection: &mut Connection, number: u32, fields: Vec<Item>) -> Item {
    let response = connection.call(Operation(number, fields)).await;
    response.expect("the node responds").expect("the operation succeeds")
}
