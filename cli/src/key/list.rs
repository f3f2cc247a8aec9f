//! `key list`.

use clap::Args;
use client::Client;
use wire::{Algorithm, Key, KeyOrder, KeyState, Keys, ListKeys};

use super::show::labels;
use crate::choice::one_of;
use crate::output::{or_dash, rows};
use crate::page::Table;
use crate::{Failure, Global};

#[derive(Args, Debug)]
pub struct List {
    /// List only keys in this state
    #[arg(long, value_parser = one_of!(KeyState))]
    state: Option<KeyState>,
    /// List only keys with this algorithm
    #[arg(long, value_parser = one_of!(Algorithm))]
    algorithm: Option<Algorithm>,
    /// List only keys with this label
    #[arg(long, value_name = "NAME=VALUE")]
    label: Option<String>,
    /// List only keys that this principal created, such as `token:ID`
    #[arg(long, value_name = "PRINCIPAL")]
    owner: Option<String>,
    /// The order; default: name
    #[arg(long, value_name = "ORDER", value_parser = one_of!(KeyOrder))]
    order_by: Option<KeyOrder>,
}

impl List {
    pub(super) async fn run(self, client: &Client, global: &Global) -> Result<(), Failure> {
        let Self { state, algorithm, label, owner, order_by } = self;
        // As it is typed where a key gets one, or as the API has it.
        let label = label.map(|label| match label.split_once('=') {
            Some((name, value)) if !name.contains(':') => format!("{name}:{value}"),
            _ => label,
        });
        let list = ListKeys { state, algorithm, label, owner, order_by, ..ListKeys::default() };
        let keys = client.all_keys(&list).await?;
        global.show(&Keys { keys, next_page_token: None }, |all| table(&all.keys, order_by))
    }
}

fn table(keys: &[Key], order: Option<KeyOrder>) -> Table {
    let table = rows(
        [
            "NAME",
            "ALGORITHM",
            "STATE",
            "VERSION",
            "CREATED",
            "ROTATES",
            "PROTECTION",
            "LABELS",
            "DESCRIPTION",
            "PURPOSE",
            "OWNER",
            "USES",
            "USED",
        ],
        keys.iter().map(|key| {
            [
                key.name.clone(),
                key.algorithm.to_string(),
                key.state.to_string(),
                key.primary_version.to_string(),
                key.created_at.to_string(),
                or_dash(key.rotation.map(|rotation| rotation.next_at)),
                key.protection.to_string(),
                or_dash(Some(labels(key)).filter(|labels| !labels.is_empty())),
                or_dash(Some(&key.description).filter(|text| !text.is_empty())),
                key.purpose.to_string(),
                or_dash(key.owner.as_ref()),
                key.usage.uses.to_string(),
                or_dash(key.usage.last_used_at),
            ]
        }),
    );
    let mut wide = vec!["PROTECTION", "LABELS", "DESCRIPTION", "PURPOSE", "OWNER"];
    if order != Some(KeyOrder::LastUsed) {
        wide.extend(["USES", "USED"]);
    }
    table.spare(["ROTATES", "CREATED", "ALGORITHM"]).wide(wide)
}
