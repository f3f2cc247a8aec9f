//! Installs the binaries that the tests in `chaos-tests/kubernetes` need to run a real Kubernetes
//! cluster.

use std::ffi::OsString;
use std::fs;

use crate::shell::{Failure, Outcome, on_path};
use crate::tools;

/// The conda-forge packages for the Kubernetes tests. curl is pinned to the version in the Helm
/// chart's `test.image` value.
const CONDA_PACKAGES: [&str; 6] = [
    "kubernetes-server=1.34.3",
    "kubernetes-client=1.34.3",
    "kubernetes-helm=4.2.0",
    "etcd=3.4.16",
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
    let home = tools::cache()?.join("tools/kubernetes");
    // This marker file is written last, so that an interrupted installation is repeated.
    let installed = home.join("installed");
    let wanted = CONDA_PACKAGES.join(" ");
    if fs::read_to_string(&installed).ok().as_ref() != Some(&wanted) {
        if !on_path("micromamba") {
            return Err(Failure(
                "it needs micromamba, to install Kubernetes from conda-forge".into(),
            ));
        }
        println!("Installing Kubernetes into {}", home.display());
        tools::conda_environment(&home, &CONDA_PACKAGES)?;
        fs::write(installed, wanted)?;
    }
    tools::system_packages(&[("nftables", "nft"), ("jq", "jq"), ("binutils", "strip")])?;
    let mut path = home.join("bin").into_os_string();
    for (package, program) in DEBIAN_PACKAGES {
        let mut folder = tools::unpack(package, program)?;
        folder.pop();
        path.push(":");
        path.push(folder);
    }
    Ok(("KUBERNETES_PATH", path))
}
