//! Tests of the issuer and audit sink options that state format 5 added.

use model_types::Minting;
use model_types::issuer::JwtOptions;

use super::access_changes::{issuer_keys, put_issuer};
use super::audit::audited;
use super::replica::Replica;
use super::sinks::file;
use crate::*;

/// Returns a replica at state format 4, and one change for each option that format 5 added.
fn changes() -> (Replica, [Change; 4]) {
    let mut replica = audited();
    replica.expect_ok(BeginAccess { minting: Minting::Open });
    let Change::Issuer(IssuerChange::PutIssuer(mut issuer)) =
        put_issuer("kms", Some(issuer_keys(1)))
    else {
        panic!("expected a PutIssuer change")
    };
    let options = JwtOptions {
        require_groups: true,
        groups_filter: ["kms-*".into()].into(),
        require_verified_email: Some(false),
        client_secret: Some("public".into()),
    };
    issuer.config.vouches =
        CredentialRules::JwtsWithOptions(issuer.config.jwts().unwrap().clone().into(), options);
    let sink = |id, destination| PutSink { destination, ..file(id) }.into();
    let url = "https://siem.example/a";
    let header = "api-key";
    let changes = [
        (*issuer).into(),
        sink(
            "s",
            Destination::SyslogWithNewlines {
                address: "siem.example:514".into(),
                tls: true,
                ca: None,
            },
        ),
        sink(
            "w",
            Destination::WebhookWithHeader { url: url.into(), ca: None, header: header.into() },
        ),
        sink("o", Destination::OtlpWithHeader { url: url.into(), ca: None, header: header.into() }),
    ];
    (replica, changes)
}

pub(super) fn applied() -> (Replica, Vec<Command>) {
    let (mut replica, changes) = changes();
    replica.expect_ok(SwitchFormat { to: 5 });
    let commands = changes.map(|change| replica.command(change));
    for command in &commands {
        replica.run(command).unwrap();
    }
    (replica, commands.into())
}

#[test]
fn format_4_rejects_the_new_options() {
    let (mut replica, changes) = changes();
    for change in changes {
        assert_eq!(replica.expect_rejection(change), Reject::NeedsFormat { needed: 5, current: 4 });
    }
}
