//! A proxy in front of the S3 server that makes the bucket slow, full or unreachable.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt, copy, sink};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::sleep;

const FULL_BODY: &str =
    "<Error><Code>QuotaExceeded</Code><Message>The bucket is full.</Message></Error>";

/// How the bucket fails.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum BucketFault {
    /// Each request is delayed by this time.
    Slow(Duration),
    /// Uploads are rejected, but listings and downloads work.
    Full,
    /// Every connection is closed, even in the middle of a request.
    Outage,
}

/// A running proxy. Dropping it closes its connections.
pub(crate) struct BucketProxy {
    pub(crate) address: SocketAddr,
    fault: watch::Sender<Option<BucketFault>>,
    _listener: JoinSet<()>,
}

impl BucketProxy {
    pub(crate) async fn start(server: SocketAddr) -> io::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let address = listener.local_addr()?;
        let (fault, current_fault) = watch::channel(None);
        let accept = async move {
            let mut connections = JoinSet::new();
            while let Ok((client, _)) = listener.accept().await {
                connections.spawn(serve(client, server, current_fault.clone()));
                while connections.try_join_next().is_some() {}
            }
        };
        Ok(Self { address, fault, _listener: JoinSet::from_iter([accept]) })
    }

    pub(crate) fn set_fault(&self, fault: Option<BucketFault>) {
        self.fault.send_replace(fault);
    }
}

async fn serve(
    client: TcpStream,
    server: SocketAddr,
    mut fault: watch::Receiver<Option<BucketFault>>,
) {
    let forwarding = forward(client, server, fault.clone());
    tokio::select! {
        biased;
        _ = fault.wait_for(|fault| *fault == Some(BucketFault::Outage)) => {}
        _ = forwarding => {}
    }
}

async fn forward(
    mut client: TcpStream,
    server: SocketAddr,
    fault: watch::Receiver<Option<BucketFault>>,
) -> io::Result<()> {
    let mut server = TcpStream::connect(server).await?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    let mut request = vec![0; 1 << 16];
    let mut response = vec![0; 1 << 16];
    loop {
        let bytes = tokio::select! {
            length = client.read(&mut request) => &request[..length?],
            length = server.read(&mut response) => {
                let length @ 1.. = length? else { return Ok(()) };
                client.write_all(&response[..length]).await?;
                continue;
            }
        };
        if bytes.is_empty() {
            return Ok(());
        }
        // Nodes do not pipeline their requests, so a request begins at the start of a read.
        let starts_write = bytes.starts_with(b"PUT /") || bytes.starts_with(b"POST /");
        let starts_read = bytes.starts_with(b"GET /") || bytes.starts_with(b"HEAD /");
        let fault = *fault.borrow();
        match fault {
            Some(BucketFault::Slow(delay)) if starts_write || starts_read => sleep(delay).await,
            Some(BucketFault::Full) if starts_write => return reject_upload(client).await,
            _ => {}
        }
        server.write_all(bytes).await?;
    }
}

async fn reject_upload(mut client: TcpStream) -> io::Result<()> {
    let response = format!(
        "HTTP/1.1 507 Insufficient Storage\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{FULL_BODY}",
        FULL_BODY.len()
    );
    client.write_all(response.as_bytes()).await?;
    client.shutdown().await?;
    // Closing with unread data would reset the connection before the node has read the response.
    copy(&mut client, &mut sink()).await.map(drop)
}
