//! What `arbiter = true` in `[node]` changes: the node has no HSM, no listener for clients and no
//! secret of the cluster.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use super::hsm::{HsmConfig, Token};
use super::reader::{ConfigReader, Section};

pub(super) fn reject_unused_sections<'a>(reader: &mut ConfigReader<'a>, root: &mut Section<'a>) {
    let reasons: [(&[&str], &str); 3] = [
        (&["api", "tls", "aws", "kmip", "vault", "console", "crl"], "it serves no clients"),
        (&["hsm", "backup"], "it holds no keys"),
        (&["bootstrap"], "the shared secret would let it obtain the KEK. Use [join]"),
    ];
    for (names, reason) in reasons {
        for name in names {
            if root.has(name) {
                let line = reader.section(root, name, false).line();
                reader.add_error(line, format!("an arbiter must not have [{name}]: {reason}"));
            }
        }
    }
}

/// Returns the embedded token in which an arbiter keeps the key for its TLS connections to peers.
pub(super) fn identity_token(data_dir: &Path) -> HsmConfig {
    HsmConfig {
        token: Token::Embedded {
            path: data_dir.join("identity.token"),
            pin_file: data_dir.join("identity.pin"),
            own_pin_file: None,
        },
        workers: 1,
        // The first start generates keys, possibly on a very small machine.
        deadline: Duration::from_secs(30),
        environment: BTreeMap::new(),
    }
}
