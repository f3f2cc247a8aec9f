//! `cargo xtask dist --key` and `cargo xtask publish`: sign a release, and push it to a registry.
//! The scripts in `packaging` call cosign, crane and Helm.

use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::str::FromStr;

use crate::build::target_directory;
use crate::shell::{Failure, Outcome, program, read, root, run};
use crate::{dist, tools};

pub(crate) const KEY_HELP: &str = "The ECDSA P-256 or RSA key that signs the release: a file from \
    `cosign generate-key-pair`, or one of cosign's URIs, such as hashivault://NAME for a key in a \
    Strongroom cluster";

/// The signature of the release's checksums, which `packaging/sign.sh` writes.
const SIGNATURE: &str = "SHA256SUMS.sig";

/// The absolute path of a key file, or a URI that cosign accepts.
#[derive(Clone)]
pub(crate) struct SigningKey(OsString);

/// A registry's host, with an optional port and path.
#[derive(Clone, Debug)]
pub(crate) struct Registry(String);

/// Builds the files of a release, signs their checksums, and returns their folder.
pub(crate) fn signed_dist(key: &SigningKey) -> Outcome<PathBuf> {
    if Path::new(&key.0).starts_with(target_directory()?) {
        return Err(Failure("the key must be outside the target directory".into()));
    }
    // Report an unusable key before the long build.
    run(&mut script("sign.sh", key)?)?;
    let out = dist::dist()?;
    run(script("sign.sh", key)?.arg(&out))?;
    println!("Signed the checksums in {}", out.join(SIGNATURE).display());
    Ok(out)
}

pub(crate) fn publish(registry: &Registry, key: &SigningKey) -> Outcome {
    // The image is labelled with the current commit, which would be false with uncommitted changes.
    let changes = read(&mut program("git", &["status", "--short"]))?;
    if !changes.is_empty() {
        return Err(Failure(format!("commit or remove these changes first:\n{changes}")));
    }
    let out = signed_dist(key)?;
    let outcome = run(script("publish.sh", key)?.arg(&out).arg(&registry.0));
    if outcome.is_err() {
        // This build may differ from one that was already published under the same version.
        // Without a signature, it cannot be uploaded as the release by mistake.
        fs::remove_file(out.join(SIGNATURE))?;
    }
    outcome
}

fn script(name: &str, key: &SigningKey) -> Outcome<Command> {
    let mut command = program(root().join("packaging").join(name), &[]);
    command.arg(&key.0).env("PATH", tools::publishing_programs()?);
    Ok(command)
}

impl FromStr for SigningKey {
    type Err = Failure;

    fn from_str(text: &str) -> Outcome<Self> {
        if text.contains("://") || text.starts_with("pkcs11:") {
            return Ok(Self(text.into()));
        }
        // The scripts run in the root of the checkout, which need not be the current directory.
        Ok(Self(Path::new(text).canonicalize()?.into()))
    }
}

impl FromStr for Registry {
    type Err = Failure;

    fn from_str(text: &str) -> Outcome<Self> {
        let text = text.strip_prefix("oci://").unwrap_or(text).trim_end_matches('/');
        let mut parts = text.split('/');
        let authority = parts.next().unwrap_or_default();
        let (host, has_valid_port) = match authority.split_once(':') {
            Some((host, port)) => (host, is_name(port) && port.parse::<u16>().is_ok()),
            None => (authority, true),
        };
        // Container tools would take any other first part for an account on Docker Hub.
        let is_host = authority.contains(['.', ':']);
        if is_host && has_valid_port && is_name(host) && parts.all(is_name) {
            return Ok(Self(text.into()));
        }
        Err(Failure(
            "a registry must be a host with a dot or a port, and an optional path, all in lower \
             case, such as registry.example/kms or localhost:5000"
                .into(),
        ))
    }
}

fn is_name(text: &str) -> bool {
    let is_alphanumeric = |letter: char| letter.is_ascii_lowercase() || letter.is_ascii_digit();
    text.starts_with(is_alphanumeric)
        && text.ends_with(is_alphanumeric)
        && text.chars().all(|letter| is_alphanumeric(letter) || "._-".contains(letter))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_registry_is_a_host_and_a_path() {
        for (text, expected) in [
            ("localhost:5000", "localhost:5000"),
            ("registry.example/a/b_c/", "registry.example/a/b_c"),
            ("oci://registry.example:443/kms", "registry.example:443/kms"),
        ] {
            assert_eq!(text.parse::<Registry>().unwrap().0, expected);
        }
        for text in [
            "",
            "team/kms",
            "localhost",
            "https://registry.example",
            "registry.example/Kms",
            "registry.example/kms:0.5.0",
            "registry.example//kms",
            "registry.example:+1",
            "registry.example/a|b",
            "-registry.example",
        ] {
            assert!(text.parse::<Registry>().is_err(), "{text}");
        }
    }
}
