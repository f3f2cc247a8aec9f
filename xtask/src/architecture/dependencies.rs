//! Checks the direction of the dependencies between our crates. Dev-dependencies are exempt.

use std::path::Path;

use serde_json::Value;

use super::finding::Finding;
use crate::build::metadata;
use crate::shell::Outcome;

/// The product's source folders as architectural layers, highest first. A crate may depend only on
/// crates in its own layer or a lower one.
const LAYERS: [&str; 12] = [
    "node",
    "console",
    "clients",
    "api",
    "protocols",
    "gateway",
    "services",
    "pipeline",
    "raft-store",
    "crypto",
    "model",
    "common",
];

/// Test and build tools. They may depend on any crate, and the product must not depend on them.
const TOOLS: [&str; 4] = ["benches", "chaos-tests", "services/fixture", "xtask"];

/// The libraries that services share. Every other crate under `services` is a service.
const SERVICE_LIBRARIES: &str = "services/lib";

/// Crate dependencies that are forbidden even though the layer order would allow them. Each tuple
/// lists the dependent folders, the folders they must not use, and the reason.
const FORBIDDEN: [(&[&str], &[&str], &str); 5] = [
    (
        &["api", "protocols", "console"],
        &["services", "raft-store", "crypto/hsm"],
        "a protocol only calls the gateway",
    ),
    (&["gateway"], &["crypto/hsm"], "only services use the HSM"),
    (
        &["services/evidence"],
        &["services/lib/wrapping", "crypto"],
        "evidence needs no key material",
    ),
    (&["pipeline", "raft-store"], &["crypto"], "authorization and storage never handle keys"),
    (
        &["clients", "api/types"],
        &["protocols", "gateway", "services", "pipeline", "raft-store", "crypto/hsm"],
        "clients use only the public API",
    ),
];

/// Returns each dependency between our crates as a pair of folders: the dependent and its dependency.
pub(super) fn of_workspace() -> Outcome<Vec<(String, String)>> {
    let metadata = metadata()?;
    let folder = |path: &Value| {
        let path = path.as_str()?.strip_prefix(metadata["workspace_root"].as_str()?)?;
        Some(path.trim_end_matches("Cargo.toml").trim_matches('/').to_owned())
    };
    let mut pairs = Vec::new();
    for package in metadata["packages"].as_array().into_iter().flatten() {
        let dependencies = package["dependencies"].as_array().into_iter().flatten();
        for dependency in dependencies.filter(|dependency| dependency["kind"] != "dev") {
            pairs.extend(folder(&package["manifest_path"]).zip(folder(&dependency["path"])));
        }
    }
    Ok(pairs)
}

pub(super) fn findings(dependencies: &[(String, String)]) -> Vec<Finding> {
    let finding = |(from, to): &(String, String)| {
        let message = format!("must not depend on {to}: {}", violation(from, to)?);
        Some(Finding::in_file(&format!("{from}/Cargo.toml"), message))
    };
    dependencies.iter().filter_map(finding).collect()
}

/// Returns the rule that a dependency breaks, if any.
fn violation(from: &str, to: &str) -> Option<&'static str> {
    let is_in =
        |path: &str, folders: &[&str]| folders.iter().any(|it| Path::new(path).starts_with(it));
    if is_in(from, &TOOLS) {
        return None;
    }
    if is_in(to, &TOOLS) {
        return Some("it is a test tool");
    }
    // Client crates must not depend on the server-side `api` and `model` crates. They may use
    // crates in subfolders of those two, such as `model/types`.
    if is_in(from, &["clients"]) && ["api", "model"].contains(&to) {
        return Some("clients use only the public API");
    }
    if is_in(from, &["services"]) && is_in(to, &["services"]) && !is_in(to, &[SERVICE_LIBRARIES]) {
        return Some("only the gateway and the node may depend on a service");
    }
    let layer = |path| LAYERS.iter().position(|layer| is_in(path, &[layer]));
    match layer(from).zip(layer(to)) {
        None => Some("one of the two folders is missing from LAYERS in xtask"),
        Some((dependent, dependency)) if dependent > dependency => Some("it is in a higher layer"),
        Some(_) => FORBIDDEN
            .iter()
            .find(|(dependents, dependencies, _)| {
                is_in(from, dependents) && is_in(to, dependencies)
            })
            .map(|(_, _, reason)| *reason),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_permitted_downward_dependencies_pass() {
        for (from, to, is_allowed) in [
            ("api", "gateway", true),
            ("services/keys", "services/lib/wrapping", true),
            ("clients/rust", "api/types", true),
            ("services/fixture", "gateway", true),
            ("gateway", "api/types", false),
            ("services/keys", "services/access", false),
            ("services/lib/backup-store", "services/backups", false),
            ("raft-store/wal", "crypto", false),
            ("protocols/kmip", "services/keys", false),
            ("clients/cli", "api", false),
            ("node", "services/fixture", false),
            ("unlisted", "model", false),
        ] {
            assert_eq!(violation(from, to).is_none(), is_allowed, "{from} -> {to}");
        }
    }

    #[test]
    fn the_workspace_is_read_without_dev_dependencies() {
        let pairs = of_workspace().unwrap();
        assert!(pairs.contains(&("raft-store".into(), "raft-store/wal".into())));
        assert!(!pairs.contains(&("raft-store".into(), "common/golden".into())));
    }
}
