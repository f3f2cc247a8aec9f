//! Tests of CA rotation.

use model_types::{Namespace, Span};

use super::changes::*;
use super::replica::*;
use crate::{
    AdvanceAuthority, Change, ClusterCa, CreateKey, DropFormerAuthority, KeyState, RotateAuthority,
    SwitchFormat, view,
};

pub(super) fn rotate(name: &str, epoch: u32, after: Span) -> Change {
    let key = CreateKey { namespace: Namespace::system(), ..initialise().authority_key };
    let number = u64::from(name.as_bytes()[name.len() - 1]);
    let id = model_types::KeyId(id(900 + number));
    let wrapped = wrapped(epoch);
    let key = CreateKey { name: key_name(name), id, wrapped, ..key };
    let authority = ClusterCa { certificate_pem: format!("PEM {name}"), key: key_name(name) };
    Change::from(RotateAuthority { authority, key, after })
}

fn trusted(replica: &Replica) -> Vec<String> {
    view::trusted_cluster_cas(&replica.records).unwrap()
}

#[test]
fn ca_is_trusted_before_and_after_its_issuing_period() {
    let mut replica = Replica::three_nodes();
    let done = "done";
    replica.assert_results([
        (rotate("ca-2", 1, HOUR), "that needs format 3 of the state, which is at format 1"),
        (Change::from(SwitchFormat { to: 3 }), done),
        (Change::from(DropFormerAuthority), "the state does not allow that: no CA was rotated out"),
        (
            rotate("ca-2", 1, Span::from_hours(24 * 91)),
            "the new CA must start issuing within 90 days",
        ),
        (rotate("ca-2", 1, HOUR), done),
        (
            rotate("ca-3", 1, HOUR),
            "the state does not allow that: another rotation of the CA is still in progress",
        ),
        (Change::from(AdvanceAuthority), done),
    ]);
    let issuing = |replica: &Replica| view::cluster_ca(&replica.records).unwrap().unwrap().key;
    assert_eq!(
        (issuing(&replica), trusted(&replica)),
        (key_name("ca"), vec!["PEM".into(), "PEM ca-2".into()])
    );
    replica.advance_time(HOUR);
    replica.expect_ok(AdvanceAuthority);
    assert_eq!(
        (issuing(&replica), trusted(&replica)),
        (key_name("ca-2"), vec!["PEM ca-2".into(), "PEM".into()])
    );
    replica.assert_results([(
        rotate("ca-3", 1, HOUR),
        "the state does not allow that: another rotation of the CA is still in progress",
    )]);
    replica.advance_time(Span::from_hours(24 * 31));
    replica.expect_ok(AdvanceAuthority);
    assert_eq!(trusted(&replica), ["PEM ca-2"]);
    let old = view::key(&replica.records, &Namespace::system(), "ca").unwrap().unwrap();
    assert!(matches!(old.state, KeyState::Destroyed { .. }));

    replica.assert_results([
        (rotate("ca-3", 1, Span(0)), done),
        (Change::from(AdvanceAuthority), done),
        (Change::from(DropFormerAuthority), done),
    ]);
    assert_eq!(trusted(&replica), ["PEM ca-3"]);
}
