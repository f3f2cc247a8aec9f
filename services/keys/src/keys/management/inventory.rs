//! Lists the keys of all namespaces that the caller may read, with what needs attention.

use model::{KeyPosture, Records, view};
use model_types::{KeyFinding, Namespace, Right, Time, Version};
use pipeline::{
    AuthenticatedOnly, AuthorizationContext, Error, Page, ReadResponse, RequestContext, paginate,
};
use serde::{Deserialize, Serialize};

use super::read::invalid_page_token;
use crate::index::{IndexQuery, KeyCounts, KeyFilter, ListPosition};
use crate::keys::{KeyDetails, KeyService};

/// Which keys to list. A field that is `None` matches every key.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct InventoryFilter {
    pub keys: KeyFilter,
    pub namespace: Option<Namespace>,
    /// A part of the key's name, in any case.
    pub search: Option<String>,
    pub finding: Option<KeyFinding>,
}

/// A key with its findings.
#[derive(Debug, Deserialize, Serialize)]
pub struct InventoryEntry {
    pub details: KeyDetails,
    pub last_rotated_at: Option<Time>,
    pub findings: Vec<KeyFinding>,
}

/// A page of the inventory. It may be short even though more keys follow.
#[derive(Debug, Deserialize, Serialize)]
pub struct InventoryPage {
    pub entries: Vec<InventoryEntry>,
    /// The counts for all pages, unless the filter asks for exposed keys.
    pub counts: Option<KeyCounts>,
    pub next: Option<String>,
}

impl KeyService {
    pub async fn inventory(
        &self,
        request: &mut RequestContext,
        filter: &InventoryFilter,
        page: &Page,
    ) -> Result<ReadResponse<InventoryPage>, Error> {
        let wants_exposed = filter.finding == Some(KeyFinding::Exposed);
        let read = |authz: &AuthorizationContext<'_>| {
            let mut namespaces: Vec<_> =
                authz.namespaces_with(&[Right::ListKeys])?.into_keys().collect();
            let can_match = !wants_exposed || !view::exposures(authz)?.is_empty();
            namespaces.retain(|it| {
                can_match && filter.namespace.as_ref().is_none_or(|wanted| wanted == it)
            });
            let after = page
                .after
                .as_deref()
                .map(|token| parse_page_token(token, filter).ok_or_else(invalid_page_token));
            Ok(IndexQuery {
                namespaces,
                filter: filter.clone(),
                after: after.transpose()?,
                limit: page.size + 1,
                now: authz.now(),
            })
        };
        let ReadResponse { value: query, index } =
            self.requests.read::<AuthenticatedOnly, _>(request, read).await?;
        let now = query.now;
        let (positions, counts) = self.query_index(query).await?;
        let token = |(rank, name, namespace): &ListPosition| {
            format!("{} {rank} {name} {namespace}", filter.keys.order)
        };
        let (positions, next) = paginate(positions, page, token);
        let mut entries = Vec::new();
        for position in &positions {
            entries.extend(self.local.read(|view| load_entry(view, position, filter, now))?);
        }
        Ok(ReadResponse {
            value: InventoryPage { entries, counts: (!wants_exposed).then_some(counts), next },
            index,
        })
    }
}

/// Loads a key that the index matched, unless it turns out not to match.
fn load_entry(
    records: &dyn Records,
    (_, name, namespace): &ListPosition,
    filter: &InventoryFilter,
    now: Time,
) -> Result<Option<InventoryEntry>, Error> {
    let key = view::key(records, namespace, name)?
        .map(|key| view::key_as_of(records, key, now))
        .transpose()?;
    let Some(key) = key.filter(|key| filter.keys.matches(key)) else { return Ok(None) };
    let is_exposed = view::key_follow_up(records, &key)?.is_exposed;
    let primary =
        view::version(records, key.id, key.primary)?.filter(|_| key.primary > Version::FIRST);
    let details = KeyDetails::load(records, key)?;
    let findings = KeyPosture::of(&details.key, details.usage.last).findings(is_exposed, now);
    let entry =
        InventoryEntry { details, last_rotated_at: primary.map(|it| it.created_at), findings };
    Ok(filter.finding.is_none_or(|it| entry.findings.contains(&it)).then_some(entry))
}

fn parse_page_token(token: &str, filter: &InventoryFilter) -> Option<ListPosition> {
    let [order, rank, name, namespace] = token.split(' ').collect::<Vec<_>>()[..] else {
        return None;
    };
    (order == filter.keys.order.as_str()).then_some((
        rank.parse().ok()?,
        name.into(),
        Namespace::new(namespace).ok()?,
    ))
}
