//! What slots in other hands could open.

use model::{Exposure, Key, KeyState, view};
use model_types::{KeyId, NodeId, Version};
use pipeline::{Error, Invocation, Page, ReadCluster, Seen};
use serde::{Deserialize, Serialize};

use crate::handles::Handles;

#[derive(Clone, Debug)]
pub struct Exposures {
    handles: Handles,
}

/// A lost slot, and how much it and the log open still.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct ExposureView {
    pub exposure: Exposure,
    pub versions: u64,
}

/// A version that a lost slot and the log open.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct ExposedVersion {
    pub key: Key,
    pub version: Version,
    pub state: KeyState,
}

impl Exposures {
    pub(crate) fn new(handles: Handles) -> Self {
        Self { handles }
    }

    /// What the lost slot of a node and the log open still, page by page. A version that is re-wrapped
    /// while the pages are read may stand on two of them; none is left out.
    pub async fn versions(
        &self,
        invocation: &mut Invocation,
        node: NodeId,
        page: Page,
    ) -> Result<Seen<(Vec<ExposedVersion>, Option<String>)>, Error> {
        let after = page.after.as_deref().map(place).transpose()?;
        self.handles
            .requests
            .read::<ReadCluster, _>(invocation, |view| {
                let exposures = view::exposures(view)?;
                let exposure = exposures.iter().find(|exposure| exposure.node == node);
                let exposure = exposure.ok_or_else(|| {
                    Error::NotFound(format!("the exposure of node {node}").into())
                })?;
                let mut found = view::exposed(view, exposure, after, page.size + 1)?;
                let more = found.len() > page.size;
                found.truncate(page.size);
                let next = found.last().filter(|_| more).map(text);
                let mut versions = Vec::with_capacity(found.len());
                for view::ExposedPlace { key, version, .. } in found {
                    let known = view::key_by_id(view, key)?.zip(view::version(view, key, version)?);
                    if let Some((key, held)) = known {
                        versions.push(ExposedVersion { key, version, state: held.state });
                    }
                }
                Ok((versions, next))
            })
            .await
    }
}

/// Where a page ended, as a page token says it.
fn text(place: &view::ExposedPlace) -> String {
    let under = place.under.map_or_else(|| "-".to_owned(), |epoch| epoch.to_string());
    format!("{under}/{}/{}", place.key, place.version)
}

fn place(text: &str) -> Result<view::ExposedPlace, Error> {
    let parts = || {
        let (under, rest) = text.split_once('/')?;
        let (key, version) = rest.split_once('/')?;
        let under = match under {
            "-" => None,
            epoch => Some(model_types::Epoch(epoch.parse().ok()?)),
        };
        let version = Version(version.parse().ok()?);
        Some(view::ExposedPlace { under, key: KeyId::parse(key)?, version })
    };
    parts().ok_or_else(|| Error::Invalid("`page_token` is not one that this list gave".into()))
}
