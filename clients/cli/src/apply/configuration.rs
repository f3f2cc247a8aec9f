//! Reads the configuration files, and merges them into one set of declarations.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use zeroize::Zeroizing;

use super::declaration::{Declaration, ReadFile};
use super::document::{self, Syntax};
use super::kind::{Collection, Kind, ObjectId};

/// Everything that the files declare.
#[derive(Default)]
pub(super) struct Configuration {
    pub(super) declarations: BTreeMap<ObjectId, Declaration>,
    /// The kinds in each namespace, or in the cluster, from which `--prune` removes undeclared objects.
    pub(super) claims: BTreeSet<Collection>,
}

/// What one file declares.
#[derive(Default)]
pub(super) struct ParsedFile {
    pub(super) declarations: Vec<Declaration>,
    /// The kinds that the file gives as an empty list.
    empty_kinds: Vec<Kind>,
    /// Each starts with the file and line.
    pub(super) errors: Vec<String>,
}

impl Configuration {
    /// Reads files and folders. Returns every error, so that one run shows them all.
    pub(super) fn load(paths: &[PathBuf]) -> Result<Self, Vec<String>> {
        let mut referenced = BTreeSet::new();
        let mut read_referenced = |path: &Path| {
            referenced.extend(fs::canonicalize(path));
            read_text(path)
        };
        let mut parsed = Vec::new();
        for path in paths {
            for file in files_of(path).map_err(|error| vec![error])? {
                let text = read_text(&file).map_err(|error| vec![error])?;
                parsed.push((parse_file(&file, &text, &mut read_referenced), file));
            }
        }
        // A JSON file in the folder can be data that an entry refers to, such as a JWK set.
        parsed.retain(|(content, file)| {
            !content.declarations.is_empty()
                || !fs::canonicalize(file).is_ok_and(|file| referenced.contains(&file))
        });
        Self::merge(parsed.into_iter().map(|(content, _)| content))
    }

    pub(super) fn merge(files: impl IntoIterator<Item = ParsedFile>) -> Result<Self, Vec<String>> {
        let mut merged = Self::default();
        let mut errors = Vec::new();
        for mut file in files {
            errors.append(&mut file.errors);
            for declaration in file.declarations {
                let id = declaration.id.clone();
                merged.claims.insert(Collection { parent: None, ..id.collection.clone() });
                if id.kind() == Kind::Namespace {
                    let kinds = file.empty_kinds.iter().filter(|kind| !kind.is_cluster_wide());
                    merged.claims.extend(kinds.map(|kind| Collection::new(*kind, Some(&id.name))));
                }
                if let Some(first) = merged.declarations.get(&id) {
                    let first = format!("{}:{}", first.source.file.display(), first.source.line);
                    errors.push(
                        declaration.problem("", format_args!("duplicate of the entry at {first}")),
                    );
                } else {
                    merged.declarations.insert(id, declaration);
                }
            }
            if file.empty_kinds.contains(&Kind::Issuer) {
                merged.claims.insert(Collection::new(Kind::Issuer, None));
            }
        }
        if errors.is_empty() { Ok(merged) } else { Err(errors) }
    }

    /// The objects that the files declare or refer to.
    pub(super) fn mentioned(&self) -> BTreeSet<ObjectId> {
        let dependencies = self.declarations.values().flat_map(Declaration::dependencies);
        self.declarations.keys().cloned().chain(dependencies).collect()
    }

    /// The collections that `--prune` covers. A claim extends to the policies of the declared keys, and to the
    /// profiles of the declared CAs.
    pub(super) fn claimed_collections(&self) -> BTreeSet<Collection> {
        let attached =
            self.declarations.keys().flat_map(|id| [Some(id.collection.clone()), id.attached()]);
        let is_claimed = |collection: &Collection| {
            self.claims.contains(&Collection { parent: None, ..collection.clone() })
        };
        let unattached = self.claims.iter().filter(|claim| claim.kind != Kind::Profile).cloned();
        attached.flatten().filter(is_claimed).chain(unattached).collect()
    }
}

pub(super) fn parse_file(file: &Path, text: &str, read: &mut ReadFile<'_>) -> ParsedFile {
    let mut parsed = ParsedFile::default();
    let is_json =
        syntax(file).map_or(text.trim_start().starts_with('{'), |syntax| syntax == Syntax::Json);
    // Git converts line endings, also in strings of several lines, which must not change their meaning.
    let text = Zeroizing::new(text.replace("\r\n", "\n"));
    let sections = document::parse(&text, if is_json { Syntax::Json } else { Syntax::Toml });
    let sections = sections.unwrap_or_else(|error| {
        parsed.errors.push(format!("{}:{}: {}", file.display(), error.line, error.message));
        Vec::new()
    });
    for section in sections {
        let Some(kind) = Kind::ALL.into_iter().find(|kind| kind.schema().section == section.name)
        else {
            let expected = Kind::ALL.map(|kind| kind.schema().section).join(", ");
            let message = format!("unknown kind `{}`, expected one of {expected}", section.name);
            parsed.errors.push(format!("{}:{}: {message}", file.display(), section.line));
            continue;
        };
        parsed.empty_kinds.extend(section.entries.is_empty().then_some(kind));
        for entry in section.entries {
            match Declaration::parse(kind, entry, file, read) {
                Ok(declaration) => parsed.declarations.push(declaration),
                Err(error) => parsed.errors.push(error),
            }
        }
    }
    parsed
}

fn syntax(file: &Path) -> Option<Syntax> {
    match file.extension()?.to_ascii_lowercase().to_str()? {
        "toml" => Some(Syntax::Toml),
        "json" => Some(Syntax::Json),
        _ => None,
    }
}

/// The path itself, or the configuration files directly in that folder.
fn files_of(path: &Path) -> Result<Vec<PathBuf>, String> {
    if !path.is_dir() {
        return Ok(vec![if path == "-" { "/dev/stdin".into() } else { path.to_owned() }]);
    }
    let unreadable = |error| format!("cannot read {}: {error}", path.display());
    let mut files = Vec::new();
    for entry in fs::read_dir(path).map_err(unreadable)? {
        let file = entry.map_err(unreadable)?.path();
        // Editors, macOS and Kubernetes keep their own files under names that start with a dot.
        let is_hidden =
            file.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"."));
        if syntax(&file).is_some() && !is_hidden && !file.is_dir() {
            files.push(file);
        }
    }
    if files.is_empty() {
        return Err(format!(
            "{} has no *.toml or *.json file; subfolders are not read",
            path.display()
        ));
    }
    files.sort();
    Ok(files)
}

fn read_text(path: &Path) -> Result<Zeroizing<String>, String> {
    files::read_text(path).map_err(|error| format!("cannot read {error}"))
}
