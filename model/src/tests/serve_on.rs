//! Tests of the `serve_on` setting, which state format 5 added.

use model_types::{Minting, ServeOn};

use super::audit::audited;
use super::replica::*;
use crate::{
    BeginAccess, Change, Command, PatchAuditSettings, PatchKeySettings, PatchSafeguards,
    PatchServeOn, SwitchFormat, view,
};

fn patch(serve_on: ServeOn, minting: Option<Minting>) -> Change {
    let (settings, kek, safeguards, audit, keys) = Default::default();
    let others =
        PatchAuditSettings { others: PatchSafeguards { settings, kek, safeguards }, audit };
    PatchServeOn { others: PatchKeySettings { others, keys }, minting, serve_on }.into()
}

/// Changes the setting together with another one, for the golden files.
pub(super) fn history() -> (Replica, Vec<Command>) {
    let mut replica = audited();
    let changes = [
        SwitchFormat { to: 5 }.into(),
        BeginAccess { minting: Minting::Open }.into(),
        patch(ServeOn::Any, Some(Minting::Within)),
    ];
    let commands = changes.map(|change| {
        let command = replica.command(change);
        replica.run(&command).unwrap();
        command
    });
    (replica, commands.into())
}

#[test]
fn the_setting_defaults_to_leader_and_needs_format_5() {
    let mut replica = audited();
    assert!(replica.expect_rejection(patch(ServeOn::Any, None)).to_string().contains("format 5"));
    assert_eq!(view::serve_on(&replica.records).unwrap(), ServeOn::Leader);
}

#[test]
fn the_setting_changes_together_with_others_and_survives_a_restore() {
    let (mut replica, _) = history();
    assert_eq!(view::minting(&replica.records).unwrap(), Minting::Within);
    replica.create_successor(&plan(&replica)).unwrap();
    assert_eq!(view::serve_on(&replica.records).unwrap(), ServeOn::Any);
}
