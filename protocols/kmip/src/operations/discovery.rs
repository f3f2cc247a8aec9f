//! Query and Discover Versions.

use gateway::requests::Authenticate;
use ttlv::Item;
use ttlv::enums::query;
use ttlv::tag;

use super::{Operation, Response};
use crate::fields::Fields;
use crate::key_block;
use crate::session::Session;
use crate::version::{SUPPORTED, V1_3, V1_4, V2_0, Version};

const PRODUCT: &str = "Strongroom";
const RELEASE: &str = env!("CARGO_PKG_VERSION");

/// The only operation that an unregistered client may use.
pub(super) async fn discover_versions(_: &mut Session<'_>, payload: &Item) -> Response {
    let offered =
        payload.all(tag::PROTOCOL_VERSION).map(Version::parse).collect::<Result<Vec<_>, _>>()?;
    Ok(SUPPORTED
        .into_iter()
        .filter(|version| offered.is_empty() || offered.contains(version))
        .map(Version::to_item)
        .collect())
}

/// The functions that are not handled here, such as profiles and extensions, have empty results.
pub(super) async fn query(session: &mut Session<'_>, payload: &Item) -> Response {
    let functions =
        payload.all(tag::QUERY_FUNCTION).map(Item::get).collect::<Result<Vec<u32>, _>>()?;
    session.call(&Authenticate {}).await?;
    let version = session.version;
    let mut fields = Vec::new();
    if functions.contains(&query::OPERATIONS) {
        fields.extend(
            Operation::all_in(version)
                .map(|operation| tag::OPERATION.enumeration(operation.number)),
        );
    }
    if functions.contains(&query::OBJECTS) {
        fields.extend(key_block::object_types().map(|number| tag::OBJECT_TYPE.enumeration(number)));
    }
    if functions.contains(&query::SERVER_INFORMATION) {
        let details = [tag::SERVER_VERSION.text(RELEASE), tag::PRODUCT_NAME.text(PRODUCT)];
        fields.push(tag::VENDOR_IDENTIFICATION.text(format!("{PRODUCT} {RELEASE}")));
        fields.push(
            tag::SERVER_INFORMATION.structure(details.into_iter().filter(|_| version >= V2_0)),
        );
    }
    if functions.contains(&query::CAPABILITIES) && version >= V1_3 {
        let absent =
            [tag::STREAMING_CAPABILITY, tag::ASYNCHRONOUS_CAPABILITY, tag::ATTESTATION_CAPABILITY];
        let batches = [
            tag::BATCH_UNDO_CAPABILITY.boolean(false),
            tag::BATCH_CONTINUE_CAPABILITY.boolean(true),
        ];
        let batches = batches.into_iter().filter(|_| version >= V1_4);
        fields.push(
            tag::CAPABILITY_INFORMATION
                .structure(absent.map(|tag| tag.boolean(false)).into_iter().chain(batches)),
        );
    }
    Ok(fields)
}
