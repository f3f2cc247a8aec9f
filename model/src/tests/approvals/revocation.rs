//! Tests that a request ends with its requester.

use merkle_log::Leaf;
use model_types::{Action, ApprovalId, Namespace, Roles, Span};

use crate::machine::tables;
use crate::tests::access_changes::{JOB, issue, token_id, with_access};
use crate::tests::audit::attribution;
use crate::tests::aws::create_access_key;
use crate::tests::kmip::{new_machine, register};
use crate::tests::replica::Replica;
use crate::*;

fn in_format(to: u16) -> Replica {
    let mut replica = with_access();
    replica.expect_ok(SwitchFormat { to });
    replica
}

/// Stores a request that the records in `anchors` have authenticated.
fn request(replica: &mut Replica, number: u8, by: Principal, anchors: Vec<ReadSetEntry>) {
    let mut change = super::request(number, replica.now);
    if let Change::Approval(ApprovalChange::RequestApproval(new)) = &mut change {
        new.request.requester = by.clone();
    }
    let read_set = ReadSet {
        key: None,
        by,
        roles: Roles::default(),
        namespace: None,
        policies: Vec::new(),
        anchors,
        valid_until: None,
    };
    let attribution =
        Attribution { basis: Some(Box::new(read_set)), ..attribution(Action::RequestApproval) };
    let command = Command { attribution: Some(Box::new(attribution)), ..replica.command(change) };
    replica.run(&command).unwrap();
}

/// The numbers of the requests whose cancellation is in the audit log.
fn cancelled(replica: &Replica) -> Vec<u8> {
    let leaves = replica.leaves.iter().map(|bytes| Leaf::parse(bytes).unwrap());
    let number = |leaf: Leaf| {
        let (_, id) = leaf.details.iter().find(|(name, _)| name == "approval").unwrap();
        let id = ApprovalId::parse(id).unwrap();
        assert!(view::approval(&replica.records, id).unwrap().unwrap().closed.is_some());
        id.0[0]
    };
    leaves.filter(|leaf| leaf.action == "cancel_approval").map(number).collect()
}

#[test]
fn a_request_is_cancelled_once_when_its_token_expires() {
    for namespace in ["default", "team"] {
        let mut replica = in_format(6);
        replica.expect_ok(issue(10, |new| {
            new.details.namespace = Namespace::new(namespace).unwrap();
            new.details.ttl = Some(Span(3_000));
        }));
        request(&mut replica, 1, Principal::Token(token_id(10)), Vec::new());
        for expected in [&[][..], &[1], &[1]] {
            replica.advance_time(Span(2_000));
            assert_eq!(cancelled(&replica), expected, "{namespace}");
        }
    }
}

#[test]
fn a_revocation_in_format_5_cancels_only_after_the_upgrade() {
    let mut replica = in_format(5);
    replica.expect_ok(issue(10, |_| {}));
    request(&mut replica, 1, Principal::Token(token_id(10)), Vec::new());
    replica.expect_ok(RevokeToken { id: token_id(10) });
    replica.advance_time(Span(1));
    assert!(cancelled(&replica).is_empty());
    replica.expect_ok(SwitchFormat { to: 6 });
    replica.advance_time(Span(1));
    assert_eq!(cancelled(&replica), [1]);
}

#[test]
fn revoking_one_credential_of_a_machine_cancels_only_the_requests_that_it_made() {
    let mut replica = in_format(6);
    let machine = Principal::Machine(JOB);
    replica.expect_ok(register(20, 20, new_machine()));
    replica.expect_ok(create_access_key(21, CredentialHolder::Existing(machine.clone())));
    for (number, table) in [(1, tables::CLIENT_CERTIFICATE), (2, tables::ACCESS_KEY)] {
        let (record, value) =
            replica.records.iter().find(|(record, _)| record[0] == table).unwrap();
        let entry = ReadValidation::entry_for_change(record, Some(value)).unwrap().unwrap();
        request(&mut replica, number, machine.clone(), vec![entry]);
    }
    request(&mut replica, 3, machine, Vec::new());
    replica.expect_ok(RevokeCertificate { namespace: Namespace::default(), id: token_id(20) });
    assert_eq!(cancelled(&replica), [1]);
    replica.expect_ok(RevokeAccessKey {
        namespace: Namespace::default(),
        handle: token_id(21).into(),
    });
    assert_eq!(cancelled(&replica), [1, 2]);
}
