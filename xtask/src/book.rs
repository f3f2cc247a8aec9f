//! `cargo xtask book`: builds the manual as a searchable site with mdBook, and checks its links.
//!
//! The pages keep their paths from the repository, so that one relative link works in both places.

mod contents;
mod links;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use crate::build::target_directory;
use crate::shell::{Failure, Outcome, program, repository_files, root, run};
use crate::tools;

/// The default preprocessors would rename each `README.md`, which breaks the links to it.
const CONFIGURATION: &str = r#"
[book]
title = "The Strongroom manual"

[build]
create-missing = false
use-default-preprocessors = false

[output.html]
fold.enable = true
no-section-label = true
print.enable = false
smart-punctuation = false
"#;

/// Builds the site into `target/book`, replacing its content, and returns that folder.
pub(crate) fn build() -> Outcome<PathBuf> {
    let files = repository_files()?;
    let pages: Vec<_> = files.iter().filter(|file| is_page(file)).collect();
    let read_page = |page| fs::read_to_string(root().join(page));
    let summary = contents::summary(&read_page(contents::INDEX)?, &read_page(contents::DECISIONS)?);
    if let Some(page) = pages.iter().find(|page| !summary.contains(&format!("]({page})"))) {
        return Err(Failure(format!("{page} must be listed in {}", contents::INDEX)));
    }

    let target = target_directory()?;
    let source = target.join("book-source");
    let site = target.join("book");
    if source.exists() {
        fs::remove_dir_all(&source)?;
    }
    for page in &pages {
        copy(page, &source.join("src"))?;
    }
    fs::write(source.join("src/SUMMARY.md"), summary)?;
    fs::write(source.join("book.toml"), CONFIGURATION)?;
    run(program(tools::mdbook()?, &["build", "--dest-dir"]).arg(&site).arg(&source))?;

    let mut rendered = BTreeMap::new();
    for page in pages {
        let html = fs::read_to_string(site.join(page).with_extension("html"))?;
        rendered.insert(page.clone(), html);
    }
    let checked = links::check(&rendered, &files);
    for file in &checked.attachments {
        copy(file, &site)?;
    }
    if !checked.broken.is_empty() {
        return Err(Failure(format!("broken links:\n  {}", checked.broken.join("\n  "))));
    }
    println!("The manual is at {}", site.join("index.html").display());
    Ok(site)
}

fn is_page(file: &str) -> bool {
    Path::new(file).extension().is_some_and(|extension| extension == "md")
}

/// Copies a file of the repository to the same path below `folder`.
fn copy(file: &str, folder: &Path) -> Outcome {
    let target = folder.join(file);
    fs::create_dir_all(target.parent().unwrap_or(folder))?;
    fs::copy(root().join(file), target)?;
    Ok(())
}
