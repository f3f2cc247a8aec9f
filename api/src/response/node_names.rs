//! Adds the names of nodes to response headers.

use std::collections::BTreeMap;
use std::sync::{Arc, PoisonError, RwLock};

use axum::http::{HeaderName, HeaderValue};
use axum::response::Response;
use gateway::{Dispatcher, Node};
use model_types::NodeId;

pub(crate) const NODE_NAME: HeaderName = HeaderName::from_static(wire::header::NODE_NAME);
pub(crate) const COMPUTED_BY_NAME: HeaderName =
    HeaderName::from_static(wire::header::COMPUTED_BY_NAME);

/// Caches node names as header values, because every response has one and a node id never changes
/// its name. Clones share the cache.
#[derive(Clone, Default)]
pub(crate) struct NodeNameHeaders(Arc<RwLock<BTreeMap<NodeId, HeaderValue>>>);

impl NodeNameHeaders {
    /// Sets `header` to the name of `node`, if it is known.
    pub(crate) fn insert(
        &self,
        response: &mut Response,
        header: HeaderName,
        node: NodeId,
        dispatcher: &Dispatcher<impl Node>,
    ) {
        let cached = self.0.read().unwrap_or_else(PoisonError::into_inner).get(&node).cloned();
        if let Some(name) = cached.or_else(|| self.cache(node, dispatcher.node_label(node).name?)) {
            response.headers_mut().insert(header, name);
        }
    }

    fn cache(&self, node: NodeId, name: String) -> Option<HeaderValue> {
        let name = HeaderValue::try_from(name).ok()?;
        self.0.write().unwrap_or_else(PoisonError::into_inner).insert(node, name.clone());
        Some(name)
    }
}
