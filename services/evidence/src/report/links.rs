//! Describes linked key versions, whose private keys are in a signing token and not in the cluster.

use maud::Markup;
use model::{DeviceClaims, Key, KeyLink, Records, StateReadError, view};
use model_types::Version;
use values::report::ReportLink;

use super::page::{list, table, words};

/// Returns the linked versions of all namespaces that are not destroyed.
pub(super) fn current(records: &dyn Records) -> Result<Vec<ReportLink>, StateReadError> {
    let mut links = Vec::new();
    for linked in view::linked_versions(records)? {
        links.push(describe(&linked.key, linked.version, linked.link));
    }
    Ok(links)
}

/// Returns every link that a key has had, including those of destroyed versions.
pub(super) fn of_key(records: &dyn Records, key: &Key) -> Result<Vec<ReportLink>, StateReadError> {
    let mut links = Vec::new();
    if key.traits.is_linked() {
        for version in (1..=key.latest().0).map(Version) {
            if let Some(link) = view::key_link(records, key.id, version)? {
                links.push(describe(key, version, link));
            }
        }
    }
    Ok(links)
}

fn describe(key: &Key, version: Version, link: KeyLink) -> ReportLink {
    let DeviceClaims { local, sensitive, always_sensitive, extractable, never_extractable } =
        link.claims;
    let mut device_claims = std::collections::BTreeMap::new();
    for (attribute, claim) in [
        ("local", local),
        ("sensitive", sensitive),
        ("always_sensitive", always_sensitive),
        ("extractable", extractable),
        ("never_extractable", never_extractable),
    ] {
        if let Some(claim) = claim {
            device_claims.insert(attribute, claim);
        }
    }
    ReportLink {
        namespace: key.namespace.to_string(),
        key: key.former_name().unwrap_or(&key.name).to_string(),
        key_id: key.id.to_string(),
        version: version.0,
        token: link.token.to_string(),
        object: link.object_label,
        object_id: hex::encode(link.object_id),
        public_key_hash: hex::encode(link.public_key_hash),
        device_serial: link.device_serial,
        device_model: link.device_model,
        device_claims,
    }
}

/// Renders nothing if there are no links.
pub(super) fn render(title: &str, links: &[ReportLink]) -> Markup {
    if links.is_empty() {
        return maud::html! {};
    }
    table!(title, links, |link|
        "Key" => { span.long { (link.namespace) "/" (link.key) } }
        "Version" => { (link.version) }
        "Signing token" => { (link.token) }
        "Object" => { span.long { (link.object) } small { (link.object_id) } }
        "Device and serial number" => { (link.device_model) ", " (link.device_serial) }
        "The device's claims, not verified" => { (claims(link)) }
    )
}

fn claims(link: &ReportLink) -> String {
    list(link.device_claims.iter().map(|(name, claim)| format!("{}: {claim}", words(name))))
}

#[cfg(test)]
pub(super) fn example() -> ReportLink {
    ReportLink {
        namespace: "default".into(),
        key: "release".into(),
        key_id: "01".repeat(16),
        version: 1,
        token: "vault-room".into(),
        object: "signer".into(),
        object_id: "0a".into(),
        public_key_hash: "02".repeat(32),
        device_serial: "SN-7".into(),
        device_model: "Example HSM".into(),
        device_claims: [("never_extractable", true)].into(),
    }
}

#[test]
fn a_link_shows_the_serial_number_and_whose_claims_it_quotes() {
    let page = render("Links", &[example()]).into_string();
    for part in ["SN-7", "claims, not verified", "never extractable: true"] {
        assert!(page.contains(part), "{part}: {page}");
    }
    assert!(render("Links", &[]).into_string().is_empty());
}
