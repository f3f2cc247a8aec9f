//! The `key attributes` command, which shows and edits the attributes and links of a key.

use clap::Args;
use client::Client;
use model_types::KeyId;
use wire::{Attribute, Key, KeyAttributes, Link, LinkKind, Purpose, SetAttributes};

use super::name_and_value;
use crate::display::output::{facts, notice, rows};
use crate::display::page::Page;
use crate::{CliError, GlobalOptions};

#[derive(Args, Debug)]
pub struct Attributes {
    /// The name of the key
    name: String,
    /// Set an attribute, replacing its current values. KMIP clients see its name if it is standard or
    /// begins with `x-`
    #[arg(long, value_name = "NAME=VALUE", value_parser = name_and_value)]
    set: Vec<(String, String)>,
    /// Remove every value of an attribute
    #[arg(long, value_name = "NAME")]
    remove: Vec<String>,
    /// Link to another key, replacing the links of that kind, such as `parent` or `certificate`
    #[arg(long, value_name = "KIND=KEY", value_parser = kind_and_key)]
    link: Vec<(LinkKind, String)>,
    /// Remove the links of a kind
    #[arg(long, value_name = "KIND")]
    unlink: Vec<LinkKind>,
}

impl Attributes {
    pub(super) async fn run(self, client: &Client, global: &GlobalOptions) -> Result<(), CliError> {
        let current = client.key_attributes(&self.name).await?;
        let mut links = Vec::new();
        for (kind, key) in &self.link {
            links.push(Link { kind: *kind, key: client.key(key).await?.id });
        }
        let edited = self.edited(&current, links);
        if (&edited.attributes, &edited.links) == (&current.attributes, &current.links) {
            return global.show(&current, page);
        }
        global.show(
            &client.set_key_attributes(&self.name, &edited, Some(current.revision)).await?,
            page,
        )
    }

    fn edited(&self, current: &KeyAttributes, new_links: Vec<Link>) -> SetAttributes {
        let KeyAttributes { mut attributes, mut links, .. } = current.clone();
        attributes.retain(|it| {
            !self.remove.contains(&it.name) && self.set.iter().all(|(name, _)| *name != it.name)
        });
        let text = |(name, value): &(String, String)| Attribute {
            name: name.clone(),
            value: Some(value.clone()),
            binary: None,
        };
        attributes.extend(self.set.iter().map(text));
        links.retain(|it| {
            !self.unlink.contains(&it.kind) && new_links.iter().all(|new| new.kind != it.kind)
        });
        links.extend(new_links);
        SetAttributes { attributes, links }
    }
}

/// Warns if KMIP's Re-key has moved this key's name to another key, which the user probably meant.
pub(super) async fn warn_if_replaced(client: &Client, key: &Key) {
    // Clients get the material of almost all KMIP objects. Spare other keys the extra request.
    if !key.exportable && key.purpose != Purpose::Raw {
        return;
    }
    let links = client.key_attributes(&key.name).await.map_or_default(|it| it.links);
    let replacement = links.iter().find(|it| it.kind == LinkKind::Replacement);
    if let Some(id) = replacement.and_then(|it| KeyId::parse_any(&it.key)) {
        notice(format!(
            "warning: KMIP clients have replaced {} with the key {}, which is unchanged",
            key.name,
            id.to_uuid()
        ));
    }
}

fn kind_and_key(text: &str) -> Result<(LinkKind, String), String> {
    let (kind, key) = name_and_value(text)?;
    Ok((kind.parse().map_err(|error: wire::UnknownWord| error.to_string())?, key))
}

fn page(shown: &KeyAttributes) -> Page {
    let attribute = |it: &Attribute| {
        let binary = || it.binary.as_ref().map_or_default(|bytes| format!("base64:{bytes}"));
        [it.name.clone(), it.value.clone().unwrap_or_else(binary)]
    };
    let link = |it: &Link| [format!("Link ({})", it.kind), it.key.clone()];
    let all = shown.attributes.iter().map(attribute).chain(shown.links.iter().map(link));
    let table = rows(["ATTRIBUTE", "VALUE"], all).when_empty("the key has no attributes");
    match &shown.kmip {
        None => table.into(),
        Some(object) => facts([
            ("unique identifier", object.unique_identifier.clone()),
            ("usage mask", format!("{:#x}", object.usage_mask)),
            ("export", object.export.to_string()),
        ])
        .and(table),
    }
}
