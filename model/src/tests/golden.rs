//! Golden tests for the on-disk encoding: this release must read and write the same bytes as
//! earlier ones.
//!
//! Each line of a golden file is `name hex`. After *adding* a format, regenerate the files with
//! `GOLDEN=write cargo test -p model golden` and review the diff. If an existing line changes,
//! clusters will fail to start after an upgrade.

use model_types::{Namespace, Revision, Time, TokenId};
use trust::{
    AdmissionGrant, GrantStatement, KitStatement, OperatorsLink, OperatorsStatement, Statement,
    Undecodable, Voucher, decode, encode,
};

use std::fmt::Write as _;
use std::path::PathBuf;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::samples;
use crate::machine::deduplication::{Answered, Memory};
use crate::machine::expiry::Expiring;
use crate::{
    Authority, CertificateNames, Change, Cluster, Command, Enrolment, Exposure, FormerAuthority,
    Founding, Join, JoinChange, JoinToken, KekEpoch, KekPolicy, Key, KeyVersion, Kit, KitChange,
    Member, MemberChange, NextAuthority, Outcome, Settings, Succession, Token, Wraps,
};

type Again = fn(&[u8]) -> Result<Vec<u8>, Undecodable>;

/// Decodes the bytes as a `T` and encodes the value again.
fn again<T: Serialize + DeserializeOwned>(bytes: &[u8]) -> Result<Vec<u8>, Undecodable> {
    decode::<T>(bytes).map(|value| encode(&value))
}

struct Sample {
    name: String,
    bytes: Vec<u8>,
    again: Again,
}

fn records(replica: super::replica::Replica) -> Vec<Sample> {
    replica
        .records
        .into_iter()
        .map(|(record, bytes)| Sample {
            again: match record[0] {
                1 => again::<Key>,
                2 => again::<(Namespace, String)>,
                3 => again::<KeyVersion>,
                4 => again::<Token>,
                5 | 62 | 63 => again::<TokenId>,
                6 => again::<Member>,
                7 => again::<KekEpoch>,
                8 => again::<JoinToken>,
                9 => again::<Join>,
                10 => again::<Memory>,
                11 => again::<Answered>,
                12 => again::<Expiring>,
                13 | 15 | 28 => again::<u64>,
                14 | 16 | 27 => again::<()>,
                17 => again::<Cluster>,
                18 => again::<Settings>,
                19 | 41 => again::<Time>,
                20 => again::<Authority>,
                21 => again::<Kit>,
                22 | 52 | 70 => again::<Vec<u8>>,
                23 => again::<Succession>,
                24 => again::<Wraps>,
                25 => again::<KekPolicy>,
                26 => again::<Exposure>,
                29 => again::<Enrolment>,
                30 => again::<AdmissionGrant>,
                31 => again::<NextAuthority>,
                32 => again::<FormerAuthority>,
                33 => again::<Revision>,
                34 => again::<OperatorsLink>,
                35 => again::<Founding>,
                36 => again::<CertificateNames>,
                37 => again::<bool>,
                39 => again::<merkle_log::Hash>,
                38 => again::<crate::AuditHead>,
                40 => again::<crate::AuditMark>,
                42 => again::<crate::AuditLog>,
                43 => again::<crate::Cosigned>,
                44 => again::<crate::AuditSettings>,
                45 => again::<crate::Tallied>,
                46 => again::<crate::Usage>,
                47 => again::<crate::Sink>,
                48 => again::<crate::Witness>,
                49 => again::<crate::Witnessed>,
                50 => again::<Vec<crate::Transition>>,
                51 => again::<model_types::KeyId>,
                53 => again::<crate::KeySettings>,
                54 => again::<crate::Sweep>,
                55 => again::<model_types::Version>,
                56 => again::<crate::Deletion>,
                57 => again::<crate::Access>,
                58 => again::<crate::NamespaceRecord>,
                59 => again::<crate::Counts>,
                60 => again::<crate::Account>,
                61 => again::<crate::TokenDetails>,
                64..=66 => again::<crate::Binding>,
                67 => again::<crate::Policy>,
                68 => again::<(model_types::Scope, model_types::Name)>,
                69 => again::<crate::Issuer>,
                71 => again::<crate::KeysFetched>,
                72 => again::<crate::Machine>,
                73 => again::<model_types::MachineId>,
                74 => again::<crate::MachineSecret>,
                75 => again::<(model_types::MachineId, TokenId)>,
                76 => again::<crate::RefusedCredential>,
                77 => again::<crate::Sighting>,
                79 => again::<model_types::Scope>,
                80 => again::<crate::Staging>,
                81 => again::<crate::keys::follow_up::Acceptance>,
                other => panic!("table {other} is not known here"),
            },
            name: hex::encode(record),
            bytes,
        })
        .collect()
}

fn commands(commands: Vec<Command>) -> Vec<Sample> {
    commands
        .into_iter()
        .zip(1..)
        .map(|(command, number)| Sample {
            name: format!("{number}-{}", samples::name(&command.change)),
            bytes: encode(&command),
            again: again::<Command>,
        })
        .collect()
}

fn outcomes() -> Vec<Sample> {
    let outcomes = samples::outcomes().into_iter();
    outcomes
        .map(|(name, outcome)| Sample {
            name: name.into(),
            bytes: encode(&outcome),
            again: again::<Outcome>,
        })
        .collect()
}

fn statements() -> Vec<Sample> {
    let statement = super::changes::statement(2);
    let bytes = statement.to_bytes();
    let Change::Join(JoinChange::GrantJoins(granted)) = super::changes::grant(50, |grant| {
        (grant.name_pattern, grant.zone) = (Some("kms-*".into()), Some("a".into()));
    }) else {
        panic!("it grants")
    };
    let grant = granted.grant;
    let voucher = Voucher { grant: grant.clone(), signature: vec![8; 64] };
    let replica = super::replica::Replica::of_three();
    let Change::Member(MemberChange::RotateOperators(it)) =
        super::operators::hand_over(&replica, 1, |_| {})
    else {
        panic!("they hand over")
    };
    let operators = it.link.statement;
    let Change::Kit(KitChange::PinKit(it)) = super::changes::kit(40, |_| {}) else {
        panic!("it pins a kit")
    };
    let kit = it.kit;
    vec![
        Sample { name: "statement".into(), bytes, again: again::<Statement> },
        Sample { name: "kit".into(), bytes: kit.statement, again: again::<KitStatement> },
        Sample { name: "grant".into(), bytes: grant.statement, again: again::<GrantStatement> },
        Sample { name: "operators".into(), bytes: operators, again: again::<OperatorsStatement> },
        Sample { name: "voucher".into(), bytes: encode(&voucher), again: again::<Voucher> },
    ]
}

fn all() -> Vec<Sample> {
    [
        records(samples::life_of_an_heir().0),
        commands(samples::commands()),
        commands(samples::commands_of_2()),
        records(samples::life_of_3().0),
        commands(samples::commands_of_3()),
        commands(samples::commands_of_an_heir()),
        records(samples::life_of_enrolment().0),
        commands(samples::commands_of_enrolment()),
        records(samples::life_of_founding().0),
        commands(samples::commands_of_founding()),
        outcomes(),
        statements(),
    ]
    .into_iter()
    .flatten()
    .collect()
}

fn compare(file: &str, samples: Vec<Sample>) {
    let path = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/golden").join(file);
    let mut text = String::new();
    for Sample { name, bytes, again } in samples {
        assert_eq!(again(&bytes).as_ref(), Ok(&bytes), "{name}: what is written is read");
        writeln!(text, "{name} {}", hex::encode(bytes)).expect("a string takes all");
    }
    if std::env::var("GOLDEN").is_ok_and(|verb| verb == "write") {
        std::fs::write(&path, &text).expect("the golden file is written");
    }
    let golden = std::fs::read_to_string(&path).expect("the golden file is there");
    for (found, expected) in text.lines().zip(golden.lines()) {
        assert_eq!(found, expected, "{file}: the bytes differ from the golden ones");
    }
    assert_eq!(text.lines().count(), golden.lines().count(), "{file}: as many lines");
}

#[test]
fn records_are_the_golden_ones() {
    compare("records.txt", records(samples::life().0));
    compare("records-2.txt", records(samples::life_of_2().0));
    compare("records-3.txt", records(samples::life_of_3().0));
    compare("records-heir.txt", records(samples::life_of_an_heir().0));
    compare("records-enrolment.txt", records(samples::life_of_enrolment().0));
    compare("records-founding.txt", records(samples::life_of_founding().0));
}

#[test]
fn commands_are_the_golden_ones() {
    compare("commands.txt", commands(samples::commands()));
    compare("commands-2.txt", commands(samples::commands_of_2()));
    compare("commands-3.txt", commands(samples::commands_of_3()));
    compare("commands-heir.txt", commands(samples::commands_of_an_heir()));
    compare("commands-enrolment.txt", commands(samples::commands_of_enrolment()));
    compare("commands-founding.txt", commands(samples::commands_of_founding()));
}

/// Compares the commands, audit leaves and records of a test history with three golden files.
fn compare_audited((replica, told): (super::replica::Replica, Vec<Command>), files: [&str; 3]) {
    let command = |it: &Command| Sample {
        name: it.change.name().into(),
        bytes: it.to_bytes(),
        again: |bytes| Ok(Command::from_bytes(bytes)?.to_bytes()),
    };
    let leaf = |bytes: &Vec<u8>| Sample {
        name: merkle_log::Leaf::parse(bytes).unwrap().action,
        bytes: bytes.clone(),
        again: |bytes| Ok(merkle_log::Leaf::parse(bytes).unwrap().into_bytes()),
    };
    compare(files[0], told.iter().map(command).collect());
    compare(files[1], replica.leaves.iter().map(leaf).collect());
    compare(files[2], records(replica));
}

#[test]
fn the_audit_log_is_the_golden_one() {
    compare_audited(
        super::audit::life(),
        ["commands-audit.txt", "leaves.txt", "records-audit.txt"],
    );
}

#[test]
fn the_options_of_issuers_and_sinks_are_the_golden_ones() {
    let files = ["commands-options.txt", "leaves-options.txt", "records-options.txt"];
    compare_audited(super::integrations::applied(), files);
}

#[test]
fn access_is_the_golden_one() {
    let files = ["commands-access.txt", "leaves-access.txt", "records-access.txt"];
    compare_audited(super::access_changes::life(), files);
}

#[test]
fn the_life_of_keys_is_the_golden_one() {
    let (replica, told) = super::lifecycle::life();
    compare("commands-life.txt", commands(told));
    compare("records-life.txt", records(replica));
}

#[test]
fn key_changes_of_format_5_are_the_golden_ones() {
    let files = ["commands-keys-5.txt", "leaves-keys-5.txt", "records-keys-5.txt"];
    compare_audited(super::key_format_5::history(), files);
}

#[test]
fn outcomes_are_the_golden_ones() {
    compare("outcomes.txt", outcomes());
}

#[test]
fn statements_are_the_golden_ones() {
    compare("statements.txt", statements());
}

#[test]
fn what_is_cut_is_refused_at_every_length() {
    for Sample { name, bytes, again } in all() {
        for length in 0..bytes.len() {
            let cut = again(&bytes[..length]);
            let expected = length > 0;
            assert_eq!(cut == Err(Undecodable::Empty), !expected, "{name} cut at {length}");
            assert_eq!(
                matches!(cut, Err(Undecodable::Malformed(_))),
                expected,
                "{name} cut at {length}: {cut:?}"
            );
        }
    }
}

#[test]
fn what_follows_the_end_is_refused() {
    for Sample { name, bytes, again } in all() {
        let longer = [bytes.as_slice(), &[0, 0]].concat();
        assert_eq!(again(&longer), Err(Undecodable::Trailing(2)), "{name}");
    }
}

#[test]
fn an_unknown_format_is_refused() {
    for Sample { name, mut bytes, again } in all() {
        for found in (0..=255).filter(|format| *format != 1) {
            bytes[0] = found;
            assert_eq!(again(&bytes), Err(Undecodable::Format { found }), "{name}");
        }
    }
}

#[test]
fn damage_is_read_or_refused_but_never_a_panic() {
    for Sample { mut bytes, again, .. } in all() {
        for at in 1..bytes.len() {
            for damage in [0x01, 0x80, 0xff] {
                bytes[at] ^= damage;
                drop(again(&bytes));
                bytes[at] ^= damage;
            }
        }
    }
}
