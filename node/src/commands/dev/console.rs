//! Gives a development cluster's console one address, which keeps working while nodes are killed.

use std::sync::Arc;

use tokio::net::{TcpListener, TcpStream};

use super::files::set_variable;
use super::plan::ClusterPlan;

/// How far the console's port is from the first API port.
const PORT_OFFSET: u16 = 6;

/// Starts relaying connections to the first of `nodes` that accepts them. Returns the console's URL.
pub(super) async fn start(
    plan: &ClusterPlan,
    nodes: Vec<Option<String>>,
) -> Result<Option<String>, String> {
    let nodes: Arc<[String]> = nodes.into_iter().flatten().collect();
    if nodes.is_empty() {
        return Ok(None);
    }
    let address = format!("127.0.0.1:{}", plan.nodes[0].base + PORT_OFFSET);
    let listener =
        TcpListener::bind(&address).await.map_err(|error| format!("{address}: {error}"))?;
    tokio::spawn(async move {
        while let Ok((browser, _)) = connection_limiter::accept(&listener).await {
            tokio::spawn(relay(browser, Arc::clone(&nodes)));
        }
    });
    let url = format!("http://{address}/ui/");
    set_variable(plan, "STRONGROOM_CONSOLE_URL", &url).map_err(|error| error.to_string())?;
    Ok(Some(url))
}

async fn relay(mut browser: TcpStream, nodes: Arc<[String]>) -> std::io::Result<()> {
    for node in nodes.iter() {
        if let Ok(mut node) = TcpStream::connect(node).await {
            browser.set_nodelay(true)?;
            node.set_nodelay(true)?;
            return tokio::io::copy_bidirectional(&mut browser, &mut node).await.map(drop);
        }
    }
    Ok(())
}

/// Returns a link that signs a browser in with the cluster's first token, unless that was revoked.
pub(super) async fn sign_in_link(plan: &ClusterPlan, url: &str) -> Option<String> {
    let code = plan.client().ok()?.create_sign_in_link().await.ok()?.code?;
    Some(format!("{url}link?code={}", code.expose()))
}
