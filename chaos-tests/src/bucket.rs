//! A bucket on a real S3 server, SeaweedFS, which listens on loopback and requires signatures.

mod proxy;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;
use std::{env, fs, io};

use crypto::backup::Identities;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::json;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

pub(crate) use self::proxy::{BucketFault, BucketProxy};
use crate::aws::Credentials;
use crate::dev_cluster::reserve_address;
use crate::run::RunError;
use crate::run::poller::{Poller, SHORT_INTERVAL};
use crate::run::process::NodeProcess;

const NAME: &str = "backups";
const REGION: &str = "us-east-1";
const TIMEOUT: Duration = Duration::from_mins(1);

/// A running server with one bucket, and the files that nodes need to back up to it. Dropping it
/// kills the server and deletes its data.
#[derive(Debug)]
pub struct Bucket {
    pub address: SocketAddr,
    /// The file with the private key that decrypts the backups.
    pub identity: PathBuf,
    pub recipient: String,
    administrator: Credentials,
    /// The credentials of restores, which can only list and read.
    reader: Credentials,
    server: NodeProcess,
    /// SeaweedFS creates these outside its folder, and has no option to move them.
    sockets: Vec<PathBuf>,
    folder: TempDir,
}

/// What a listing says about an object.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct StoredObject {
    pub bytes: u64,
    /// After a multipart upload, this ends with a hyphen and the number of parts.
    pub etag: String,
    pub modified: String,
}

impl Bucket {
    /// Starts the program in `WEED_BIN`, or else the `weed` in the `PATH`, with an empty bucket.
    pub async fn start() -> Result<Self, RunError> {
        let bucket = Self::spawn()?;
        let poller = Poller::with_interval(TIMEOUT, SHORT_INTERVAL);
        // SeaweedFS 4.18 accepts one upload, and then stalls the next until 15 s after its start.
        for (path, body) in [("", ""), ("/first", "1"), ("/second", "2")] {
            while let Err(error) = bucket.request("PUT", path, body).await {
                if !bucket.server.is_running() {
                    let log = fs::read_to_string(bucket.folder.path().join("weed.log"))?;
                    return Err(RunError::Start(format!("SeaweedFS exited:\n{log}")));
                }
                poller.retry(format!("SeaweedFS is not ready: {error}")).await?;
            }
        }
        Ok(bucket)
    }

    /// Like [`Self::start`], with versioning and a retention of one day for every new object.
    pub async fn start_with_object_lock() -> Result<Self, RunError> {
        let bucket = Self::start().await?;
        let versioning =
            "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";
        bucket.request("PUT", "?versioning=", versioning).await?;
        let lock = "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule>\
            <DefaultRetention><Mode>COMPLIANCE</Mode><Days>1</Days></DefaultRetention>\
            </Rule></ObjectLockConfiguration>";
        bucket.request("PUT", "?object-lock=", lock).await?;
        Ok(bucket)
    }

    fn spawn() -> Result<Self, RunError> {
        let folder = TempDir::with_prefix("strongroom-bucket-")?;
        let path = |name: &str| folder.path().join(name);
        let administrator = new_credentials("administrator");
        let writer = new_credentials("writer");
        let reader = new_credentials("reader");
        let user = |Credentials { id, secret, .. }: &Credentials, actions: &[&str]| {
            let credentials = json!([{"accessKey": id, "secretKey": secret}]);
            json!({"name": id, "actions": actions, "credentials": credentials})
        };
        let users = [
            user(&administrator, &["Admin"]),
            user(&writer, &["Read", "List", "Write"]),
            user(&reader, &["Read", "List"]),
        ];
        fs::write(path("s3.json"), json!({"identities": users}).to_string())?;
        fs::write(path("credentials"), profile(&writer))?;
        let identities = Identities::generate();
        fs::write(path("identity"), identities.to_file())?;

        let mut command = Command::new(env::var_os("WEED_BIN").unwrap_or_else(|| "weed".into()));
        // The user's own variables and files must not configure the server.
        command.env_clear().envs(env::var_os("PATH").map(|path| ("PATH", path)));
        command.env("HOME", folder.path()).current_dir(folder.path());
        command.args(["-logtostderr", "server", "-dir=.", "-ip=127.0.0.1"]);
        // A master without peers skips its election.
        command.args(["-master.telemetry=false", "-master.peers=none"]);
        command.args(["-master.volumeSizeLimitMB=1024", "-volume.max=100"]);
        command.args(["-s3", "-s3.config=s3.json", "-s3.port.iceberg=0"]);
        command.args(["-s3.localSocket=s3.sock", "-filer.localSocket=filer.sock"]);
        let address = reserve_address();
        let mut sockets = Vec::new();
        for service in ["master", "volume", "filer", "s3"] {
            let port = if service == "s3" { address } else { reserve_address() }.port();
            let grpc_port = reserve_address().port();
            command.arg(format!("-{service}.port={port}"));
            command.arg(format!("-{service}.port.grpc={grpc_port}"));
            sockets.push(format!("/tmp/seaweedfs-{service}-grpc-{grpc_port}.sock").into());
        }
        let server = NodeProcess::default();
        server.start(&mut command, &path("weed.log"))?;
        let identity = path("identity");
        let recipient = identities.recipients()[0].to_string();
        Ok(Self { address, identity, recipient, administrator, reader, server, sockets, folder })
    }

    /// Returns the sections with which a node writes a daily full backup and its increments.
    pub fn node_config(&self, prefix: &str) -> String {
        self.node_config_through(self.address, prefix)
    }

    /// Like [`Self::node_config`], for a node that connects to a proxy at `endpoint`.
    pub(crate) fn node_config_through(&self, endpoint: SocketAddr, prefix: &str) -> String {
        format!(
            "\n[backup]\ninterval = '24h'\nrecipients = ['{}']\n[backup.s3]\nbucket = '{NAME}'\n\
             prefix = '{prefix}'\nregion = '{REGION}'\nendpoint = 'http://{endpoint}'\n\
             credentials_file = '{}'\n",
            self.recipient,
            self.folder.path().join("credentials").display()
        )
    }

    /// Returns the credentials of the nodes and those of restores, each as a file in AWS's format.
    pub fn credentials_files(&self) -> io::Result<[String; 2]> {
        Ok([fs::read_to_string(self.folder.path().join("credentials"))?, profile(&self.reader)])
    }

    /// Returns the argument with which commands name the backups under `prefix`.
    pub fn url(prefix: &str) -> String {
        format!("s3://{NAME}/{prefix}")
    }

    /// Lets a command read this bucket, and hides the user's own settings for AWS from it.
    pub fn grant_read_access(&self, command: &mut Command) {
        for (name, _) in env::vars_os() {
            if name.to_string_lossy().starts_with("AWS_") {
                command.env_remove(name);
            }
        }
        command.env("AWS_ENDPOINT_URL", format!("http://{}", self.address));
        command.env("AWS_REGION", REGION).env("AWS_ACCESS_KEY_ID", &self.reader.id);
        command.env("AWS_SECRET_ACCESS_KEY", &self.reader.secret);
    }

    /// Lists the objects under `prefix` whose names end with `suffix`.
    pub async fn list(
        &self,
        prefix: &str,
        suffix: &str,
    ) -> io::Result<BTreeMap<String, StoredObject>> {
        const RESERVED: &AsciiSet =
            &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
        let encode = |text: &str| utf8_percent_encode(text, RESERVED).to_string();
        let mut objects = BTreeMap::<String, _>::new();
        loop {
            let marker = objects.last_key_value().map_or("", |(name, _)| name);
            let query = format!("?marker={}&prefix={}%2F", encode(marker), encode(prefix));
            let page = self.request("GET", &query, "").await?;
            for entry in page.split("<Contents>").skip(1) {
                let object = StoredObject {
                    bytes: element(entry, "Size")?.parse().map_err(io::Error::other)?,
                    etag: element(entry, "ETag")?.replace("&#34;", ""),
                    modified: element(entry, "LastModified")?.to_owned(),
                };
                objects.insert(element(entry, "Key")?.to_owned(), object);
            }
            if element(&page, "IsTruncated")? == "false" {
                objects.retain(|name, _| name.ends_with(suffix));
                return Ok(objects);
            }
        }
    }

    /// Sends a request as the administrator, and returns the successful response with its headers.
    /// `target` follows the bucket's name. Its query must be in the canonical form for signing.
    pub async fn request(&self, method: &str, target: &str, body: &str) -> io::Result<String> {
        let host = self.address.to_string();
        let target = format!("/{NAME}{target}");
        let mut headers = self.administrator.s3_headers(method, &host, &target, body.as_bytes());
        headers.extend([("host", host), ("content-length", body.len().to_string())]);
        let lines: Vec<_> =
            headers.iter().map(|(name, value)| format!("{name}: {value}")).collect();
        // A response in HTTP/1.0 has no chunks, and ends with the connection.
        let request = format!("{method} {target} HTTP/1.0\r\n{}\r\n\r\n{body}", lines.join("\r\n"));
        let mut stream = TcpStream::connect(self.address).await?;
        stream.write_all(request.as_bytes()).await?;
        let mut response = String::new();
        timeout(TIMEOUT, stream.read_to_string(&mut response)).await??;
        if response.starts_with("HTTP/1.0 2") {
            Ok(response)
        } else {
            Err(io::Error::other(response))
        }
    }
}

impl Drop for Bucket {
    fn drop(&mut self) {
        self.server.kill();
        for socket in &self.sockets {
            let _ = fs::remove_file(socket);
        }
    }
}

fn profile(Credentials { id, secret, .. }: &Credentials) -> String {
    format!("[default]\naws_access_key_id = {id}\naws_secret_access_key = {secret}\n")
}

fn new_credentials(id: &str) -> Credentials {
    let secret = getrandom::u64().expect("the operating system has randomness");
    Credentials { id: id.into(), secret: format!("{secret:016x}"), region: REGION.into() }
}

/// Returns the text of the first XML element with this name.
fn element<'a>(xml: &'a str, name: &str) -> io::Result<&'a str> {
    let text = xml.split_once(&format!("<{name}>")).and_then(|(_, rest)| rest.split('<').next());
    text.ok_or_else(|| io::Error::other(format!("the listing has no {name}: {xml}")))
}
