//! Lists the key versions that a lost or stolen HSM could decrypt.

use model::{Exposure, Key, KeyState, view};
use model_types::{KeyId, NodeId, Version};
use pipeline::{Error, Page, ReadCluster, ReadResponse, RequestContext, paginate};
use serde::{Deserialize, Serialize};

use crate::handles::Handles;

/// Serves queries about exposed key versions, those that a lost HSM could unwrap.
#[derive(Clone, Debug)]
pub struct ExposureService {
    handles: Handles,
}

/// A lost HSM, and the number of key versions that an attacker with that HSM and the Raft log could
/// still decrypt.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct ExposureView {
    pub exposure: Exposure,
    pub versions: u64,
}

/// A key version that an attacker with a lost HSM and the Raft log could decrypt.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct ExposedVersion {
    pub key: Key,
    pub version: Version,
    pub state: KeyState,
}

impl ExposureService {
    pub(crate) fn new(handles: Handles) -> Self {
        Self { handles }
    }

    /// Returns one page of the key versions that `node`'s lost HSM could unwrap. A version that is
    /// rewrapped during pagination may appear twice, but none is skipped.
    pub async fn versions(
        &self,
        context: &mut RequestContext,
        node: NodeId,
        page: Page,
    ) -> Result<ReadResponse<(Vec<ExposedVersion>, Option<String>)>, Error> {
        let after = page.after.as_deref().map(parse_page_token).transpose()?;
        self.handles
            .requests
            .read::<ReadCluster, _>(context, |view| {
                let exposures = view::exposures(view)?;
                let exposure = exposures.iter().find(|exposure| exposure.node == node);
                let exposure = exposure.ok_or_else(|| {
                    let node = view::node_label(view, node);
                    Error::NotFound(format!("the exposure of {node}").into())
                })?;
                let cursors = view::exposed(view, exposure, after, page.size + 1)?;
                let (cursors, next) = paginate(cursors, &page, encode_page_token);
                let mut versions = Vec::with_capacity(cursors.len());
                for view::ExposureCursor { key, version, .. } in cursors {
                    let known = view::key_by_id(view, key)?.zip(view::version(view, key, version)?);
                    if let Some((key, record)) = known {
                        versions.push(ExposedVersion { key, version, state: record.state });
                    }
                }
                Ok((versions, next))
            })
            .await
    }
}

/// Encodes the position of a page's last item as a page token.
fn encode_page_token(cursor: &view::ExposureCursor) -> String {
    let wrapping_epoch = cursor.under.map_or_else(|| "-".to_owned(), |epoch| epoch.to_string());
    format!("{wrapping_epoch}/{}/{}", cursor.key, cursor.version)
}

fn parse_page_token(text: &str) -> Result<view::ExposureCursor, Error> {
    let parts = || {
        let (wrapping_epoch, rest) = text.split_once('/')?;
        let (key, version) = rest.split_once('/')?;
        let wrapping_epoch = match wrapping_epoch {
            "-" => None,
            epoch => Some(model_types::Epoch(epoch.parse().ok()?)),
        };
        let version = Version(version.parse().ok()?);
        Some(view::ExposureCursor { under: wrapping_epoch, key: KeyId::parse(key)?, version })
    };
    parts().ok_or_else(|| {
        Error::Invalid("`page_token` must come from a previous page of this list".into())
    })
}
