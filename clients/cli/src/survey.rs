//! A look into all namespaces, for a remark. The API lists one at a time, and a remark must not take long.

use std::time::Duration;

use client::Client;
use model_types::Namespace;

const NAMESPACES_MAX: usize = 100;
/// For all calls of a remark together.
pub(crate) const PATIENCE: Duration = Duration::from_secs(5);

/// Runs `look` in the client's own namespace, then in the others that the caller can list. Returns whether it
/// got through all of them.
pub(crate) async fn each(client: &Client, mut look: impl AsyncFnMut(&Client, &str)) -> bool {
    let all = async {
        let own = client.namespace_name().unwrap_or(Namespace::DEFAULT);
        look(client, own).await;
        let Ok(mut others) = client.namespaces().await else { return false };
        others.retain(|namespace| namespace.name != own);
        for namespace in others.iter().take(NAMESPACES_MAX) {
            look(&client.in_namespace(&namespace.name), &namespace.name).await;
        }
        others.len() <= NAMESPACES_MAX
    };
    tokio::time::timeout(PATIENCE, all).await.unwrap_or(false)
}
