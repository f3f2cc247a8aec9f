//! Starts the third-party servers that the benchmarks compare with.

use std::fs::{self, File};
use std::path::Path;
use std::process::{Child, Command, Stdio};

/// A server process, killed on drop.
#[derive(Debug)]
pub(crate) struct ServerProcess(Child);

impl ServerProcess {
    /// Starts `command`, and sends its output to the file `log`.
    pub(crate) fn spawn(command: &mut Command, log: &Path) -> Self {
        let output = File::create(log).expect("a log file");
        let errors = output.try_clone().expect("a file can be opened twice");
        let child = command.stdin(Stdio::null()).stdout(output).stderr(errors).spawn();
        let program = command.get_program().display();
        Self(child.unwrap_or_else(|error| panic!("cannot start {program}: {error}")))
    }

    pub(crate) fn id(&self) -> u32 {
        self.0.id()
    }
}

impl Drop for ServerProcess {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Returns a command that does not inherit the variables whose names start with `prefix`, so that
/// the user's own settings cannot configure the program or point it to another server.
pub(crate) fn command_without_variables(program: &Path, prefix: &str) -> Command {
    let mut command = Command::new(program);
    for (name, _) in std::env::vars_os() {
        if name.to_string_lossy().starts_with(prefix) {
            command.env_remove(name);
        }
    }
    command
}

/// Writes `tls.crt` and `tls.key` for 127.0.0.1 into `folder`, and returns the certificate.
pub(crate) fn write_self_signed_certificate(folder: &Path) -> String {
    let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).expect("a key");
    let params = rcgen::CertificateParams::new(["127.0.0.1".to_owned()]).expect("an address");
    let certificate = params.self_signed(&key).expect("a certificate").pem();
    fs::write(folder.join("tls.crt"), &certificate).expect("a file");
    fs::write(folder.join("tls.key"), key.serialize_pem()).expect("a file");
    certificate
}
