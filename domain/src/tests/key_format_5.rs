//! The changes to keys that format 5 adds.

use terms::Version;

use super::changes::*;
use super::replica::*;
use super::trail::audited;
use crate::{Change, Command, RotateKey, SetPrimary, StageVersion, SwitchFormat};

fn stage(from: Version) -> Change {
    StageVersion(RotateKey { target: target("k"), from, wrapped: wrapped(1) }).into()
}

/// One of each change and record, for the golden files.
pub(super) fn history() -> (Replica, Vec<Command>) {
    let mut replica = audited();
    let changes = [
        SwitchFormat { to: 5 }.into(),
        stage(V1),
        SetPrimary { target: target("k"), version: V2 }.into(),
        stage(V2),
    ];
    let commands = changes.map(|change| {
        let command = replica.command(change);
        replica.run(&command).unwrap();
        command
    });
    (replica, commands.into())
}

#[test]
fn format_4_rejects_the_new_changes() {
    assert!(audited().no(stage(V1)).to_string().contains("format 5"));
}
