//! A minimal OTLP/HTTP collector that keeps the spans that nodes send it.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex};

use serde_json::Value;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinHandle;

use crate::sync::lock;

/// Listens on loopback until it is dropped.
#[derive(Debug)]
pub struct Collector {
    pub endpoint: String,
    spans: Arc<Mutex<Vec<Span>>>,
    task: JoinHandle<()>,
}

/// A received span.
#[derive(Clone, Debug)]
pub struct Span {
    pub node: String,
    pub attributes: BTreeMap<String, String>,
    /// The whole span as OTLP encodes it.
    pub json: Value,
}

impl Collector {
    pub async fn start() -> io::Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let endpoint = format!("http://{}", listener.local_addr()?);
        let spans = Arc::<Mutex<Vec<Span>>>::default();
        let shared = Arc::clone(&spans);
        let task = tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                // A paused node must not keep the others waiting.
                tokio::spawn(receive(BufReader::new(stream), Arc::clone(&shared)));
            }
        });
        Ok(Self { endpoint, spans, task })
    }

    /// All spans so far.
    pub fn spans(&self) -> Vec<Span> {
        lock(&self.spans).clone()
    }
}

impl Drop for Collector {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn receive(mut stream: BufReader<TcpStream>, spans: Arc<Mutex<Vec<Span>>>) -> io::Result<()> {
    let mut head = String::new();
    while stream.read_line(&mut head).await? > "\r\n".len() {}
    let length = head.lines().find_map(|line| line.strip_prefix("Content-Length: ")?.parse().ok());
    let mut body = vec![0; length.unwrap_or(0)];
    stream.read_exact(&mut body).await?;
    let request: Value = serde_json::from_slice(&body)?;
    let batch = &request["resourceSpans"][0];
    let node = &attributes(&batch["resource"])["service.instance.id"];
    for json in batch["scopeSpans"][0]["spans"].as_array().into_iter().flatten() {
        lock(&spans).push(Span {
            node: node.clone(),
            attributes: attributes(json),
            json: json.clone(),
        });
    }
    stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n").await
}

fn attributes(owner: &Value) -> BTreeMap<String, String> {
    let text = |value: &Value| value.as_str().expect("attributes are strings").to_owned();
    let pairs = owner["attributes"].as_array().into_iter().flatten();
    pairs.map(|pair| (text(&pair["key"]), text(&pair["value"]["stringValue"]))).collect()
}
