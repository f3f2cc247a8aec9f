//! Lists the secrets that are still on this machine, and where each must go.

use std::path::PathBuf;

use crate::commands::setup::description::Description;
use crate::commands::setup::folder::{self, Folder};
use crate::commands::setup::layout::Layout;

pub(super) fn instructions(
    description: &Description,
    layout: &Layout<'_>,
    folder: &Folder,
) -> String {
    let listed = |name: &str| folder::list(&folder.secret(name)).unwrap_or_default();
    let mut obsolete = vec![folder.token("bootstrap"), folder.secret("join")];
    obsolete.extend(layout.targets.iter().map(|target| folder.path(target.name)));
    let tokens = description.tokens.keys().map(|name| folder.token(name)).collect();
    let places: [(Vec<PathBuf>, &str); 6] = [
        (listed("kit"), "Give each share to a different person, who keeps it offline"),
        (listed("operators"), "Give each key to its operator"),
        (
            vec![folder.secret("backup.key"), folder.secret("aws-credentials")],
            "Keep these in at least two places, away from the nodes, the backups and the shares",
        ),
        (tokens, "Give each token to the person with that duty, who must renew it within 90 days"),
        (
            vec![folder.secret("bootstrap")],
            "Guard the bootstrap secret like an HSM's PIN, or delete it: `setup generate --join` does not need it",
        ),
        (obsolete, "Delete these, which hold copies of the nodes' secrets or spent tokens"),
    ];
    let is_placed = |entry: &PathBuf| {
        places.iter().flat_map(|(files, _)| files).any(|file| file.starts_with(entry))
    };
    let others =
        listed("").into_iter().filter(|entry| entry.is_file() && !is_placed(entry)).collect();
    let mut paragraphs = Vec::new();
    for (files, place) in
        places.into_iter().chain([(others, "Delete these, unless another cluster needs them")])
    {
        let lines: Vec<_> = files
            .iter()
            .filter(|file| file.exists())
            .map(|file| format!("  {}", file.display()))
            .collect();
        if !lines.is_empty() {
            paragraphs.push(format!("{place}:\n{}", lines.join("\n")));
        }
    }
    if paragraphs.is_empty() {
        return format!("\nNo secret of the setup is left in {}.", folder.0.display());
    }
    format!(
        "\nTogether, these files unlock every key. Move them off this machine.\n\n{}",
        paragraphs.join("\n\n")
    )
}
