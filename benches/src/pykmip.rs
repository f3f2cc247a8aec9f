//! Runs PyKMIP's own server, which stores its objects unencrypted in SQLite.

use std::fs;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use chaos_tests::dev_cluster::reserve_address;
use chaos_tests::kmip::Identity;
use chaos_tests::requirements::tool;
use rustix::process::{Pid, Signal, kill_process_group};
use tempfile::TempDir;
use tokio::time::{Instant, sleep};

use crate::process::{ServerProcess, write_self_signed_certificate};

/// A running server. Dropping it stops the server.
#[derive(Debug)]
pub struct PyKmipServer {
    pub address: String,
    pub identity: Identity,
    process: ServerProcess,
    _folder: TempDir,
}

impl PyKmipServer {
    /// Starts a server that accepts the client certificate of the development cluster with this CA.
    pub async fn start(ca: &Path) -> Self {
        let folder = TempDir::with_prefix("strongroom-pykmip-").expect("a folder");
        let address = reserve_address();
        let certificate = write_self_signed_certificate(folder.path());
        let home = folder.path().display();
        let config = folder.path().join("server.conf");
        let text = format!(
            "[server]\nhostname=127.0.0.1\nport={}\ncertificate_path={home}/tls.crt\nkey_path={home}/tls.key\n\
             ca_path={}\nauth_suite=TLS1.2\npolicy_path={home}\ndatabase_path={home}/objects.db\nlogging_level=WARNING\n",
            address.port(),
            ca.display()
        );
        fs::write(&config, text).expect("a file");
        let mut command =
            Command::new(tool("STRONGROOM_KMIP_PYTHON").with_file_name("pykmip-server"));
        command
            .arg("-f")
            .arg(config)
            .arg("-l")
            .arg(folder.path().join("server.log"))
            .process_group(0);
        let log = folder.path().join("output.log");
        let process = ServerProcess::spawn(&mut command, &log);
        let read =
            |name| fs::read_to_string(ca.with_file_name(name)).expect("`dev` wrote the file");
        let identity =
            Identity::from_pem(&certificate, &read("kmip-cert.pem"), &read("kmip-key.pem"));
        let identity = identity.expect("the files are PEM");
        let address = address.to_string();
        let deadline = Instant::now() + Duration::from_mins(1);
        while let Err(error) = identity.connect(&address).await {
            assert!(Instant::now() < deadline, "{error}: {:?}", fs::read_to_string(log));
            sleep(Duration::from_millis(100)).await;
        }
        Self { address, identity, process, _folder: folder }
    }
}

impl Drop for PyKmipServer {
    /// The server starts two more processes, which would outlive it.
    fn drop(&mut self) {
        if let Some(group) = Pid::from_raw(self.process.id().cast_signed()) {
            let _ = kill_process_group(group, Signal::KILL);
        }
    }
}
