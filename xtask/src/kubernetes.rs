//! Installs the programs of a real Kubernetes cluster, or only its API server and etcd.

use std::ffi::OsString;
use std::path::PathBuf;

use crate::shell::Outcome;
use crate::tools;

const SERVER_PACKAGE: &str = "kubernetes-server=1.34.3";
const ETCD_PACKAGE: &str = "etcd=3.4.16";

/// The conda-forge packages for the Kubernetes tests. curl is pinned to the version in the Helm
/// chart's `test.image` value.
const CONDA_PACKAGES: [&str; 6] = [
    SERVER_PACKAGE,
    "kubernetes-client=1.34.3",
    tools::HELM_PACKAGE,
    ETCD_PACKAGE,
    "coredns=1.8.4",
    "curl=8.11.1",
];

/// Debian packages, each with the path of a program that it contains. They are only unpacked, so
/// they neither start services nor replace an installed Docker.
const DEBIAN_PACKAGES: [(&str, &str); 3] = [
    ("containerd", "usr/bin/containerd"),
    ("runc", "usr/sbin/runc"),
    ("containernetworking-plugins", "usr/lib/cni/host-local"),
];

/// Installs Kubernetes. Returns an environment variable that lists the folders of its programs.
pub(crate) fn install() -> Outcome<(&'static str, OsString)> {
    tools::system_packages(&[("nftables", "nft"), tools::JQ, ("binutils", "strip")])?;
    let mut path = tools::conda_packages("kubernetes", &CONDA_PACKAGES)?.into_os_string();
    for (package, program) in DEBIAN_PACKAGES {
        let mut folder = tools::unpack(package, program)?;
        folder.pop();
        path.push(":");
        path.push(folder);
    }
    Ok(("KUBERNETES_PATH", path))
}

/// Installs the API server and etcd. Returns an environment variable that names their folder.
pub(crate) fn install_api_server() -> Outcome<(&'static str, PathBuf)> {
    let folder = tools::conda_packages("kubernetes-api-server", &[SERVER_PACKAGE, ETCD_PACKAGE])?;
    Ok(("KUBERNETES_API_SERVER_FOLDER", folder))
}
