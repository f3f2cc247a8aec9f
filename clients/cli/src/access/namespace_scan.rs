//! Repeats a query in every namespace, within a time limit, because the API can query only one
//! namespace at a time. Commands use this for optional hints, such as which namespace a token is
//! in.

use std::time::Duration;

use client::Client;
use model_types::Namespace;

const NAMESPACES_MAX: usize = 100;
/// The total time limit for scanning the namespaces.
pub(crate) const SCAN_TIMEOUT: Duration = Duration::from_secs(5);

/// Runs the callback in the client's namespace, then in every other one that the caller can list.
/// Returns whether all were visited.
pub(crate) async fn each(client: &Client, mut visit: impl AsyncFnMut(&Client, &str)) -> bool {
    let all = async {
        let own = client.namespace_name().unwrap_or(Namespace::DEFAULT);
        visit(client, own).await;
        let Ok(mut others) = client.namespaces().await else { return false };
        others.retain(|namespace| namespace.name != own);
        for namespace in others.iter().take(NAMESPACES_MAX) {
            visit(&client.in_namespace(&namespace.name), &namespace.name).await;
        }
        others.len() <= NAMESPACES_MAX
    };
    tokio::time::timeout(SCAN_TIMEOUT, all).await.unwrap_or(false)
}
