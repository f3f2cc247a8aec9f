//! Requests that were built for a key which has since lost its name.

use gateway::requests;
use model::{DisableKey, KeyChangeTarget};
use model_types::{Action, Namespace, Operation, State};
use pipeline::{ChangeKeys, Error, RequestTarget, ResolvedKey};
use service_fixture::{Caller, key_name, new_key};

use crate::support::{KeyRequests, start_node};

fn create(root: &Caller<'_>) -> ResolvedKey {
    ResolvedKey::new(&root.create_key(new_key("k")).unwrap().key)
}

fn delete(root: &Caller<'_>) {
    root.transition("k", Operation::ScheduleDestruction).unwrap();
    root.send(&requests::ReleaseKeyName { name: key_name("k") }).unwrap();
}

#[test]
fn no_kind_of_request_reaches_the_key_that_took_the_name() {
    let node = start_node();
    let root = node.root();
    let old = create(&root);
    let by_id = root.with_resolved_key(old.clone());
    let needs_name = root.with_resolved_key(ResolvedKey { must_hold_name: true, ..old });
    needs_name.encrypt("k").unwrap();

    delete(&root);
    by_id.show_key("k").unwrap();
    assert_eq!(needs_name.encrypt("k").err(), Some(Error::OutdatedLookup));
    let is_rejection =
        |entry: &&values::AuditEntry| entry.reason.as_deref() == Some("rate_limited");
    assert_eq!(root.audit_entries().iter().filter(is_rejection).count(), 1);

    let new = create(&root);
    let errors = [
        by_id.show_key("k").err(),
        by_id.encrypt("k").err(),
        by_id.dry_run().encrypt("k").err(),
        by_id.transition("k", Operation::ScheduleDestruction).err(),
        by_id.send(&requests::ShowPermissions { key: Some(key_name("k")) }).err(),
    ];
    assert_eq!(errors, [const { Some(Error::OutdatedLookup) }; 5]);
    root.with_resolved_key(new).encrypt("k").unwrap();
}

#[test]
fn a_change_fails_if_the_name_is_taken_between_its_authorization_and_its_commit() {
    let node = start_node();
    let root = node.root();
    let by_id = root.with_resolved_key(create(&root));
    let name = key_name("k");
    let mut context =
        by_id.request_context(Action::DisableKey, RequestTarget::Key(name.clone()).into());
    let requests = &node.pipeline().requests;
    let permit = node.block_on(requests.authorize::<ChangeKeys>(&mut context)).unwrap();

    delete(&root);
    create(&root);
    let target = KeyChangeTarget { namespace: Namespace::default(), name, revision: None };
    let committed = node.block_on(requests.commit(&mut context, permit, DisableKey { target }));
    assert_eq!(committed.err(), Some(Error::Superseded));
    assert_eq!(root.state("k"), State::Enabled);
}

#[test]
fn a_repeated_change_gets_its_result_although_it_renamed_the_key() {
    let node = start_node();
    let root = node.root();
    let old = create(&root);
    delete(&root);
    create(&root);
    delete(&root);
    let name = key_name(&format!("deleted-{}", old.id));
    root.transition(name.as_str(), Operation::CancelDestruction).unwrap();

    let by_id = root.with_resolved_key(ResolvedKey { name: name.clone(), ..old });
    let context =
        by_id.request_context(Action::RestoreKeyName, RequestTarget::Key(name.clone()).into());
    for _attempt in 0..2 {
        let restored = node.block_on(node.keys().restore_name(&mut context.clone(), &name));
        let key = restored.unwrap().value.key;
        assert_eq!((key.id, key.name.as_str()), (old.id, "k"));
    }
}
