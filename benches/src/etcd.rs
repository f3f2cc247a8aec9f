//! Runs a three-node etcd cluster for comparison, with TLS for clients and peers and otherwise
//! default settings.
//!
//! Only two gRPC requests are needed, so they are encoded directly with the field numbers from
//! `etcdserverpb`.

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use chaos_tests::dev_cluster::reserve_address;
use tempfile::TempDir;
use tokio::time::sleep;

use crate::load::{LoadTarget, Request, Workload};
use crate::process::{ServerProcess, command_without_variables, write_self_signed_certificate};
use crate::scrape;

const NODES: usize = 3;
const START_TIMEOUT: Duration = Duration::from_mins(1);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// A local three-node etcd cluster, killed on drop.
#[derive(Debug)]
pub struct EtcdCluster {
    nodes: Vec<EtcdNode>,
    ca: String,
    version: String,
    // Declared last, so that the directory is deleted only after the etcd processes have stopped.
    folder: TempDir,
}

#[derive(Debug)]
struct EtcdNode {
    process: ServerProcess,
    client: SocketAddr,
    metrics: SocketAddr,
}

impl EtcdCluster {
    /// Starts three etcd processes and waits until they have a leader.
    pub async fn start() -> Self {
        let program = program();
        let folder = TempDir::with_prefix("strongroom-etcd-").expect("a temporary folder");
        let ca = write_self_signed_certificate(folder.path());

        let ports: Vec<_> = (0..NODES).map(|_| [(); 3].map(|()| reserve_address())).collect();
        let peer = |n: usize| format!("e{}=https://{}", n + 1, ports[n][1]);
        let peers = (0..NODES).map(peer).collect::<Vec<_>>().join(",");
        let nodes = ports.iter().enumerate().map(|(n, [client, peer, metrics])| {
            let name = format!("e{}", n + 1);
            let client_url = format!("https://{client}");
            let peer_url = format!("https://{peer}");
            let mut command = command_without_variables(&program, "ETCD_");
            command
                .current_dir(folder.path())
                .args(["--name", &name, "--data-dir", &name])
                .args(["--listen-client-urls", &client_url, "--advertise-client-urls", &client_url])
                .args(["--listen-peer-urls", &peer_url])
                .args(["--initial-advertise-peer-urls", &peer_url])
                .args(["--initial-cluster", &peers, "--initial-cluster-state", "new"])
                .args(["--listen-metrics-urls", &format!("http://{metrics}")])
                .args(["--cert-file", "tls.crt", "--key-file", "tls.key"])
                .args(["--peer-cert-file", "tls.crt", "--peer-key-file", "tls.key"])
                .args(["--peer-trusted-ca-file", "tls.crt", "--peer-client-cert-auth"])
                .args(["--logger", "zap", "--log-level", "warn"]);
            let process =
                ServerProcess::spawn(&mut command, &folder.path().join(format!("{name}.log")));
            EtcdNode { process, client: *client, metrics: *metrics }
        });
        let nodes = nodes.collect();
        let etcd = Self { nodes, ca, version: version(&program), folder };
        etcd.await_leader().await;
        etcd
    }

    /// Returns a load target for all three etcd nodes, using HTTP/2 for gRPC.
    pub fn target(&self) -> LoadTarget {
        let addresses = self.nodes.iter().map(|node| node.client).collect();
        let processes = self.nodes.iter().map(|node| node.process.id()).collect();
        LoadTarget::new(addresses, processes, "", &self.ca).http2()
    }

    /// Returns the address of each etcd node's metrics endpoint.
    pub fn metrics(&self) -> Vec<SocketAddr> {
        self.nodes.iter().map(|node| node.metrics).collect()
    }

    pub fn version(&self) -> &str {
        &self.version
    }

    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// Returns the index of the etcd node whose metrics report it as leader.
    pub fn leader(&self) -> Option<usize> {
        let mut pages = self.nodes.iter().map(|node| scrape::page(node.metrics));
        pages.position(|page| {
            page.is_ok_and(|page| scrape::read(&page, "etcd_server_is_leader") > 0.0)
        })
    }

    async fn await_leader(&self) {
        let deadline = Instant::now() + START_TIMEOUT;
        let has_leader = |node: &EtcdNode| {
            scrape::page(node.metrics)
                .is_ok_and(|page| scrape::read(&page, "etcd_server_has_leader") > 0.0)
        };
        while !self.nodes.iter().all(has_leader) {
            if Instant::now() > deadline {
                let log = fs::read_to_string(self.folder().join("e1.log")).unwrap_or_default();
                panic!("etcd has no leader within {START_TIMEOUT:?}; the first node says:\n{log}");
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns the number of keys stored in etcd.
    pub async fn count(&self) -> u64 {
        const COUNT: u64 = 4;
        // In etcd, a range whose start and end are both a single zero byte selects all keys.
        let all = [encode_field(1, &[0]), encode_field(2, &[0]), vec![9 << 3, 1]].concat();
        let response = self.target().send(&grpc("/etcdserverpb.KV/Range", &all)).await;
        let message = response.get(5..).expect("a gRPC message has a prefix of five bytes");
        decode_varint_field(message, COUNT).expect("a RangeResponse")
    }
}

/// Returns a workload in which each request puts a `bytes`-long value under a new key that starts
/// with `prefix`.
pub fn put(prefix: &str, bytes: usize) -> Workload {
    let prefix = prefix.to_owned();
    let value = vec![7; bytes];
    Workload::new(move |name| {
        let key = format!("{prefix}-{name}");
        let put = [encode_field(1, key.as_bytes()), encode_field(2, &value)].concat();
        grpc("/etcdserverpb.KV/Put", &put)
    })
}

/// Builds a unary gRPC request: a zero compression flag, the length, and the message.
fn grpc(path: &str, message: &[u8]) -> Request {
    let length = u32::try_from(message.len()).expect("messages are short").to_be_bytes();
    let headers =
        vec![("content-type", "application/grpc".to_owned()), ("te", "trailers".to_owned())];
    let body = [&[0], &length[..], message].concat().into();
    Request { path: path.to_owned(), headers, body }
}

/// Encodes a length-delimited protobuf field.
fn encode_field(number: u8, bytes: &[u8]) -> Vec<u8> {
    let mut field = vec![(number << 3) | 2];
    let mut length = bytes.len();
    while length >= 0x80 {
        field.push(u8::try_from(length & 0x7f).expect("seven bits") | 0x80);
        length >>= 7;
    }
    field.push(u8::try_from(length).expect("seven bits"));
    field.extend_from_slice(bytes);
    field
}

/// Decodes protobuf varint field `wanted`. Returns 0 if it is absent, or `None` if the message is
/// malformed.
fn decode_varint_field(mut message: &[u8], wanted: u64) -> Option<u64> {
    let mut result = 0;
    while !message.is_empty() {
        let tag = varint(&mut message)?;
        let value = varint(&mut message)?;
        match tag & 7 {
            0 if tag >> 3 == wanted => result = value,
            0 => {}
            2 => message = message.get(usize::try_from(value).ok()?..)?,
            _ => return None,
        }
    }
    Some(result)
}

fn varint(message: &mut &[u8]) -> Option<u64> {
    let mut value = 0;
    for shift in (0..64).step_by(7) {
        let (first, rest) = message.split_first()?;
        *message = rest;
        value |= u64::from(first & 0x7f) << shift;
        if first & 0x80 == 0 {
            return Some(value);
        }
    }
    None
}

/// Returns the etcd binary to run: `ETCD_BIN` if set, otherwise `etcd` from `PATH`.
fn program() -> PathBuf {
    std::env::var_os("ETCD_BIN").map_or_else(|| "etcd".into(), PathBuf::from)
}

fn version(program: &Path) -> String {
    let output = Command::new(program).arg("--version").output().expect("etcd can be started");
    let output = String::from_utf8_lossy(&output.stdout);
    let version = output.lines().find_map(|line| line.strip_prefix("etcd Version: "));
    version.expect("etcd prints its version").to_owned()
}

#[cfg(test)]
mod tests {
    use super::{decode_varint_field, encode_field};

    #[test]
    fn fields_use_protobuf_encoding() {
        assert_eq!(encode_field(1, b"ab"), b"\x0a\x02ab");
        assert_eq!(encode_field(2, &[7; 300])[..3], [0x12, 0xac, 0x02]);
    }

    #[test]
    fn varint_field_is_decoded_after_other_fields() {
        let message = [encode_field(1, b"header"), vec![3 << 3, 1, 4 << 3, 0xac, 0x02]].concat();
        assert_eq!(decode_varint_field(&message, 4), Some(300));
        assert_eq!(decode_varint_field(&message, 5), Some(0));
        assert_eq!(decode_varint_field(&message[..message.len() - 1], 4), None);
    }
}
