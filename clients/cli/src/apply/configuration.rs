//! Reads the configuration files, and merges them into one set of declarations.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use serde::Deserialize;
use zeroize::Zeroizing;

use super::declaration::{Declaration, ReadFile};
use super::document::{self, Syntax};
use super::id::{Collection, ObjectId};
use super::kinds::{Kind, ca};
use super::resource::Owner;
use super::state::StoredObject;

/// The section that lists the access which files cannot declare, and which is not drift.
pub(super) const ACCEPTED: &str = "accepted";

const IN_SUBFOLDER: &str = "subfolders are not read";
const EMPTY: &str = "it declares nothing, and an empty list counts only beside a `[[namespace]]`";

/// Everything that the files declare.
#[derive(Default)]
pub(super) struct Configuration {
    pub(super) declarations: BTreeMap<ObjectId, Declaration>,
    /// The kinds in each namespace, or in the cluster, from which `--prune` removes undeclared objects.
    pub(super) claims: BTreeSet<Collection>,
    /// The number of declared ancestors of each declared CA, so that a plan can create parents first. A CA has no
    /// entry if its chain of parents runs into a cycle.
    pub(super) ca_depths: BTreeMap<ObjectId, usize>,
    accepted: BTreeSet<Accepted>,
    /// The files that were not read or that declare nothing, each with the reason.
    pub(super) skipped: Vec<String>,
}

/// An `[[accepted]]` entry. It matches an object only while the object has the revision that was reviewed.
#[derive(Deserialize, Eq, Ord, PartialEq, PartialOrd)]
#[serde(deny_unknown_fields)]
struct Accepted {
    path: String,
    /// An alias has no revision.
    revision: Option<u64>,
}

/// What one file declares.
#[derive(Default)]
pub(super) struct ParsedFile {
    pub(super) declarations: Vec<Declaration>,
    /// The kinds that the file gives as an empty list.
    empty_kinds: Vec<Kind>,
    accepted: Vec<Accepted>,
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
        let mut others = Vec::new();
        for path in paths {
            for file in files_of(path, &mut others).map_err(|error| vec![error])? {
                let text = read_text(&file).map_err(|error| vec![error])?;
                parsed.push((parse_file(&file, &text, &mut read_referenced), file));
            }
        }
        let is_among = |files: &BTreeSet<_>, file: &Path| {
            fs::canonicalize(file).is_ok_and(|file| files.contains(&file))
        };
        // A JSON file in the folder can be data that an entry refers to, such as a JWK set.
        parsed.retain(|(content, file)| {
            !content.declarations.is_empty() || !is_among(&referenced, file)
        });
        referenced.extend(parsed.iter().filter_map(|(_, file)| fs::canonicalize(file).ok()));
        others.retain(|(file, _)| !is_among(&referenced, file));
        others.extend(
            parsed
                .iter()
                .filter(|(content, _)| content.is_empty())
                .map(|(_, file)| (file.clone(), EMPTY)),
        );
        others.sort();
        let skipped: Vec<_> = others
            .iter()
            .map(|(file, reason)| format!("{} was skipped: {reason}", file.display()))
            .collect();
        let merged = Self::merge(parsed.into_iter().map(|(content, _)| content))?;
        if merged.claims.is_empty() {
            let paths: Vec<_> = paths.iter().map(|path| path.display().to_string()).collect();
            let paths = paths.join(", ");
            let error = format!("{paths} has no *.toml or *.json file that declares an object");
            return Err([error].into_iter().chain(skipped).collect());
        }
        Ok(Self { skipped, ..merged })
    }

    pub(super) fn merge(files: impl IntoIterator<Item = ParsedFile>) -> Result<Self, Vec<String>> {
        let mut merged = Self::default();
        let mut errors = Vec::new();
        for mut file in files {
            errors.append(&mut file.errors);
            merged.accepted.extend(file.accepted);
            let has =
                |kind| file.declarations.iter().any(|declaration| declaration.id.kind() == kind);
            if has(Kind::Settings) && !has(Kind::Namespace) {
                let kinds =
                    file.empty_kinds.iter().filter(|kind| kind.resource().owner == Owner::Either);
                merged.claims.extend(kinds.map(|kind| Collection::new(*kind, None)));
            }
            for declaration in file.declarations {
                let id = declaration.id.clone();
                merged.claims.insert(Collection { parent: None, ..id.collection.clone() });
                if id.kind() == Kind::Namespace {
                    let kinds = file
                        .empty_kinds
                        .iter()
                        .filter(|kind| kind.resource().owner != Owner::Cluster);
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
        merged.ca_depths = ca::depths(&merged.declarations);
        if errors.is_empty() { Ok(merged) } else { Err(errors) }
    }

    /// Whether the files accept the object as it is now.
    pub(super) fn accepts(&self, id: &ObjectId, stored: &StoredObject) -> bool {
        let revision = stored.response["revision"].as_u64();
        self.accepted.contains(&Accepted { path: stored.path(id), revision })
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

impl ParsedFile {
    /// Whether the file has no effect. Only `issuer = []` needs no other entry to give it a scope.
    fn is_empty(&self) -> bool {
        self.declarations.is_empty()
            && self.accepted.is_empty()
            && !self.empty_kinds.contains(&Kind::Issuer)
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
        if section.name == ACCEPTED {
            for entry in section.entries {
                match serde_json::from_value(entry.members.into()) {
                    Ok(accepted) => parsed.accepted.push(accepted),
                    Err(error) => parsed.errors.push(format!(
                        "{}:{}: {ACCEPTED}: {error}",
                        file.display(),
                        entry.line
                    )),
                }
            }
            continue;
        }
        let Some(kind) = Kind::ALL.into_iter().find(|kind| kind.resource().section == section.name)
        else {
            let expected = Kind::ALL.map(|kind| kind.resource().section).join(", ");
            let message =
                format!("unknown kind `{}`, expected one of {expected}, {ACCEPTED}", section.name);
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

/// The path itself, or the configuration files directly in that folder. Adds the other files, with the reason, to `others`.
fn files_of(path: &Path, others: &mut Vec<(PathBuf, &str)>) -> Result<Vec<PathBuf>, String> {
    if !path.is_dir() {
        return Ok(vec![if path == "-" { "/dev/stdin".into() } else { path.to_owned() }]);
    }
    let mut files = Vec::new();
    let mut folders = vec![path.to_owned()];
    while let Some(folder) = folders.pop() {
        let entries = fs::read_dir(&folder).and_then(Iterator::collect::<Result<Vec<_>, _>>);
        let entries = match entries {
            Err(error) if folder == path => {
                return Err(format!("cannot read {}: {error}", path.display()));
            }
            Err(_) => {
                others.push((folder, IN_SUBFOLDER));
                continue;
            }
            Ok(entries) => entries,
        };
        for entry in entries {
            let file = entry.path();
            // Editors, Git, macOS and Kubernetes keep their own files under names that start with a dot.
            if entry.file_name().as_encoded_bytes().starts_with(b".") {
                let is_entry = syntax(&file).is_some()
                    && !entry.file_name().as_encoded_bytes().starts_with(b"._");
                others.extend(is_entry.then_some((file, "its name starts with a dot")));
            } else if entry.file_type().is_ok_and(|file_type| file_type.is_dir()) {
                folders.push(file);
            } else if folder != path || file.is_dir() {
                others.push((file, IN_SUBFOLDER));
            } else if syntax(&file).is_some() {
                files.push(file);
            } else {
                others.push((file, "its name does not end in .toml or .json"));
            }
        }
    }
    files.sort();
    Ok(files)
}

fn read_text(path: &Path) -> Result<Zeroizing<String>, String> {
    files::read_text(path).map_err(|error| format!("cannot read {error}"))
}
