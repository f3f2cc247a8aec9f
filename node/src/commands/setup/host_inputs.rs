//! Checks that a host will have the files that its configuration makes the server read.

use std::path::Path;

use cli::CliError;

use super::description::Description;
use super::host_files::CONFIG_FOLDER;
use super::layout::Target;
use super::settings::Settings;

/// The files that the server writes, or that it does without.
const OPTIONAL_FILES: [&str; 3] = ["node.zone_file", "hsm.own_pin_file", "bootstrap.token_file"];
/// systemd provides these files only while the service runs.
const SERVICE_CREDENTIALS: &str = "/run/credentials";

/// Fails unless each input in the configuration folder is `installed`. Returns the other inputs,
/// which only `install.sh` can check.
pub(super) fn check<'a>(
    description: &Description,
    target: &'a Target<'_>,
    installed: &[&str],
) -> Result<Vec<&'a str>, CliError> {
    let mut others = Vec::new();
    for (key, value) in target.settings.leaves() {
        let Some(text) = value.as_str().and_then(|text| input(&target.settings, &key, text)) else {
            continue;
        };
        let path = Path::new(text);
        if !path.is_absolute() {
            let rule =
                format!("must be an absolute path: `files` are installed in {CONFIG_FOLDER}");
            return Err(target.error(description, &key, rule));
        }
        match path.strip_prefix(CONFIG_FOLDER) {
            Ok(name) if installed.iter().any(|file| name == Path::new(file)) => {}
            Ok(_) => {
                let rule = format!(
                    "names {text}, which {} does not get: list the file in `files`, or provide it \
                     yourself outside {CONFIG_FOLDER}",
                    target.name
                );
                return Err(target.error(description, &key, rule));
            }
            Err(_) if path.starts_with(SERVICE_CREDENTIALS) => {}
            Err(_) => others.push(text),
        }
    }
    Ok(others)
}

/// Whether the files that open the HSM exist before the service runs.
pub(super) fn can_probe(settings: &Settings) -> bool {
    !settings.leaves().iter().any(|(key, value)| {
        key.starts_with("hsm.")
            && value.as_str().is_some_and(|text| Path::new(text).starts_with(SERVICE_CREDENTIALS))
    })
}

/// Returns the path in a setting, if the server must be able to read that file.
fn input<'a>(settings: &Settings, key: &str, text: &'a str) -> Option<&'a str> {
    let (section, name) = key.rsplit_once('.')?;
    if section == "access.reviewers" {
        return text.split_once('=').map(|(_, file)| file);
    }
    let is_input = match name {
        "certificate" | "client_ca" | "client_certificate" | "client_key" => true,
        // The `key` of a seal is not a file.
        "key" => settings.get(&format!("{section}.certificate")).is_some(),
        // The loader searches for a module without a directory.
        "module" => text.contains('/'),
        _ => name.ends_with("_file") && !OPTIONAL_FILES.contains(&key),
    };
    (is_input && !section.ends_with(".environment")).then_some(text)
}
