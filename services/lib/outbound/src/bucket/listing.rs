//! Parses the pages of `ListObjectsV2`.

use percent_encoding::percent_decode_str;

use crate::aws::xml;

/// The entries directly inside a folder, sorted by name.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Listing {
    /// The name of each file, and its size in bytes.
    pub files: Vec<(String, u64)>,
    /// The name of each subfolder, without a slash.
    pub folders: Vec<String>,
}

impl Listing {
    /// Not every server sorts its entries or honours `start-after`, and a folder can span pages.
    pub(super) fn sorted_after(mut self, start_after: Option<&str>) -> Self {
        self.files.retain(|(name, _)| Some(name.as_str()) > start_after);
        self.files.sort();
        self.files.dedup();
        self.folders.retain(|name| Some(name.as_str()) > start_after);
        self.folders.sort();
        self.folders.dedup();
        self
    }
}

pub(crate) struct Page {
    pub(super) entries: Listing,
    /// The token for the next page. Even a page without entries can have one.
    pub(super) next: Option<String>,
}

impl Page {
    /// About how much memory a listing needs to keep the entries and the token.
    pub(super) fn memory_bytes(&self) -> usize {
        let files = self.entries.files.iter().map(|(name, _)| name);
        let texts = files.chain(&self.entries.folders).chain(&self.next);
        texts.map(|text| text.len() + size_of::<(String, u64)>()).sum()
    }
}

/// Parses a page of the keys that start with `prefix`. An invalid entry makes the whole page
/// invalid, because a restore would take a skipped entry for a file that does not exist.
pub(crate) fn parse_page(body: &[u8], prefix: &str) -> Option<Page> {
    let document = xml::parse(body)?;
    let result = xml::find(&document, "ListBucketResult")?;
    // Some servers ignore the request to encode keys.
    let is_encoded = xml::text(result, "EncodingType") == Some("url");
    let relative = |key: &str| {
        let key = if is_encoded { decode(key) } else { key.to_owned() };
        key.strip_prefix(prefix).map(str::to_owned)
    };
    let mut entries = Listing::default();
    for entry in result.children() {
        match entry.tag_name().name() {
            "Contents" => {
                let size = xml::text(entry, "Size")?.parse().ok()?;
                entries.files.push((relative(xml::text(entry, "Key")?)?, size));
            }
            "CommonPrefixes" => {
                let name = relative(xml::text(entry, "Prefix")?)?;
                entries.folders.push(name.strip_suffix('/')?.to_owned());
            }
            _ => {}
        }
    }
    // Web consoles create an empty object to represent a folder.
    let is_name = |name: &str| !matches!(name, "" | "." | "..") && !name.contains('/');
    entries.files.retain(|(name, _)| is_name(name));
    entries.folders.retain(|name| is_name(name));
    let is_truncated: bool = xml::text(result, "IsTruncated")?.parse().ok()?;
    let next = if is_truncated { Some(xml::text(result, "NextContinuationToken")?) } else { None };
    Some(Page { entries, next: next.map(str::to_owned) })
}

/// S3 encodes a key like a form, with `+` for a space.
fn decode(key: &str) -> String {
    percent_decode_str(&key.replace('+', " ")).decode_utf8_lossy().into_owned()
}
