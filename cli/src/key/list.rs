//! `key list`.

use std::io::{IsTerminal, stdout};
use std::num::NonZeroU32;

use clap::Args;
use client::Client;
use wire::{Algorithm, Key, KeyOrder, KeyState, Keys, ListKeys};

use super::show::labels;
use crate::choice::one_of;
use crate::output::{notice, or_dash, rows};
use crate::page::Table;
use crate::{Failure, Global};

const ON_A_TERMINAL: u32 = 200;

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
    /// List only the first keys; default: 200 on a terminal, else all
    #[arg(long, value_name = "NUMBER")]
    limit: Option<NonZeroU32>,
}

impl List {
    pub(super) async fn run(self, client: &Client, global: &Global) -> Result<(), Failure> {
        let Self { state, algorithm, label, owner, order_by, limit } = self;
        // As it is typed where a key gets one, or as the API has it.
        let label = label.map(|label| match label.split_once('=') {
            Some((name, value)) if !name.contains(':') => format!("{name}:{value}"),
            _ => label,
        });
        let list = ListKeys { state, algorithm, label, owner, order_by, ..ListKeys::default() };
        let found = match limit.map(u32::from).or(stdout().is_terminal().then_some(ON_A_TERMINAL)) {
            Some(limit) => first(client, list, limit).await?,
            None => Keys { keys: client.all_keys(&list).await?, next_page_token: None },
        };
        global.show(&found, |found| table(&found.keys, order_by))?;
        if limit.is_none() && found.next_page_token.is_some() {
            notice(format!("these are the first {ON_A_TERMINAL}: for more use --limit, or a pipe"));
        }
        Ok(())
    }
}

/// A page may be short though more follow.
async fn first(client: &Client, mut list: ListKeys, mut left: u32) -> Result<Keys, Failure> {
    let mut keys = Vec::new();
    loop {
        list.page_size = Some(left.min(wire::PAGE_SIZE_MAX));
        let page = client.keys(&list).await?;
        left = left.saturating_sub(u32::try_from(page.keys.len()).unwrap_or(u32::MAX));
        keys.extend(page.keys);
        if left == 0 || page.next_page_token.is_none() {
            return Ok(Keys { keys, next_page_token: page.next_page_token });
        }
        list.page_token = page.next_page_token;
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
