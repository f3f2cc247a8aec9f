//! Locates the service account token of a Kubernetes pod.

use std::path::{Path, PathBuf};

use crate::CliError;

/// The directory in which Kubernetes mounts a pod's tokens.
pub(super) const SECRETS_DIR: &str = "/var/run/secrets";
const PROJECTED: &str = "strongroom/token";
const AUTOMOUNTED: &str = "kubernetes.io/serviceaccount/token";

/// Returns the path of the pod's projected service account token. Falls back to the automounted
/// token, which an issuer may be configured to accept.
pub(super) fn token_file(secrets: &Path) -> Result<PathBuf, CliError> {
    let files = [secrets.join(PROJECTED), secrets.join(AUTOMOUNTED)];
    // Treat an inaccessible file as present, so that reading it reports the real error.
    let existing = files.into_iter().find(|file| file.try_exists().unwrap_or(true));
    existing.ok_or_else(|| {
        CliError::local(format_args!("found no service account token: {}", remedy()))
    })
}

/// Returns a tip for a rejected login if `file` is the automounted token, which usually has the
/// wrong audience.
pub(super) fn advice(file: &Path) -> Option<String> {
    file.ends_with(AUTOMOUNTED).then(|| {
        format!(
            "{} is meant for the Kubernetes API server, so its audience is usually not the issuer's: {}",
            file.display(),
            remedy()
        )
    })
}

fn remedy() -> String {
    format!(
        "mount a projected token with `audience: strongroom` and `expirationSeconds: 3600` at \
         {SECRETS_DIR}/{PROJECTED}, or name one with --jwt-file"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_projected_token_comes_before_the_automounted_one() {
        let secrets = tempfile::tempdir().unwrap();
        let mount = |name| {
            let file = secrets.path().join(name);
            std::fs::create_dir_all(file.parent().unwrap()).unwrap();
            std::fs::write(&file, "").unwrap();
            file
        };
        let none = token_file(secrets.path()).unwrap_err().to_string();
        assert!(none.contains("/var/run/secrets/strongroom/token"), "{none}");
        let automounted = mount(AUTOMOUNTED);
        assert_eq!(token_file(secrets.path()).unwrap(), automounted);
        assert!(advice(&automounted).unwrap().contains("meant for the Kubernetes API server"));
        let projected = mount(PROJECTED);
        assert_eq!(advice(&projected), None);
        assert_eq!(token_file(secrets.path()).unwrap(), projected);
    }
}
