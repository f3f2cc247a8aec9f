//! Checks that searches, which use an index to skip segments, return the same results as a full
//! scan.

use model_types::TokenRole::{Auditor, User};
use model_types::{Action, Namespace, Span};
use pipeline::RequestTarget;
use service_fixture::{Outcome, Random, for_each_seed, new_key, wait_until};
use values::AuditEntry;

use super::Fixture;
use crate::{AuditQuery, AuditReader};

/// Follows the pages of a search, and returns the indices of the leaves.
fn search_all(fixture: &Fixture, reader: &AuditReader, mut search: AuditQuery) -> Vec<u64> {
    let mut leaves = Vec::new();
    while !search.leaves.is_empty() {
        let page = fixture.node.block_on(reader.search(search.clone())).unwrap();
        assert!(page.entries.len() <= search.limit);
        leaves.extend(page.entries.iter().map(|entry| entry.leaf));
        search.leaves = page.remaining;
    }
    leaves
}

/// Builds a random query with filter values from existing records, so that most queries have
/// results.
fn random_search(random: &mut Random, entries: &[AuditEntry]) -> AuditQuery {
    let entry = random.pick(entries);
    let size = entries.len() as u64;
    let mut filter = |value: &String, one_in| random.one_in(one_in).then(|| value.clone());
    let mut search = AuditQuery {
        principal: filter(&entry.principal, 3),
        action: filter(&entry.action, 3),
        outcome: filter(&entry.outcome, 3),
        operation: filter(&entry.operation, 12),
        request_id: filter(&entry.request_id, 12),
        ..AuditQuery::all(0..u64::MAX, 1)
    };
    (search.limit, search.newest_first) = (1 + random.index(20), random.one_in(2));
    if random.one_in(3) {
        search.leaves = random.below(size)..entry.leaf + 1 + random.below(size);
    }
    if random.one_in(3) {
        search.times = entry.at.0 - random.below(3) * 1_000..=entry.at.0 + random.below(3) * 1_000;
    }
    if let Some(key) = entry.keys.first().filter(|_| random.one_in(2)) {
        search.keys.push(key.name.clone().filter(|_| random.one_in(2)).unwrap_or(key.id.clone()));
    }
    search
}

fn matches(search: &AuditQuery, entry: &AuditEntry) -> bool {
    let fields = [
        (&search.principal, &entry.principal),
        (&search.action, &entry.action),
        (&search.outcome, &entry.outcome),
        (&search.operation, &entry.operation),
        (&search.request_id, &entry.request_id),
    ];
    let has_key = |wanted: &String| {
        entry.keys.iter().any(|key| key.id == *wanted || key.name.as_ref() == Some(wanted))
    };
    search.leaves.contains(&entry.leaf)
        && search.times.contains(&entry.at.0)
        && fields.iter().all(|(wanted, value)| wanted.as_ref().is_none_or(|it| it == *value))
        && (search.keys.is_empty() || search.keys.iter().any(has_key))
}

#[test]
fn a_paged_search_equals_a_filter_over_all_entries() {
    for_each_seed(2, &|random| {
        let fixture = Fixture::start();
        let root = fixture.node.root();
        let reader = fixture.reader();
        root.create_key(new_key("other")).unwrap();
        let callers =
            [root.create_token(&[User]).unwrap(), root.create_token(&[]).unwrap(), root.clone()];
        // Alternate between appending audit records and searching, to test that the newest
        // segment's search index is updated as the segment grows.
        for _ in 0..5 {
            for _ in 0..13 {
                let caller = random.pick(&callers);
                let key = random.pick(&["k", "k", "other"]);
                if random.one_in(6) {
                    drop(caller.rotate(key));
                } else {
                    drop(caller.encrypt(key));
                }
                fixture.node.advance(Span(random.below(2) * 1_000));
            }
            let entries = root.audit_entries();
            assert!(entries.iter().map(|entry| entry.leaf).eq(0..fixture.size()));
            for _ in 0..30 {
                let search = random_search(random, &entries);
                let expected = entries.iter().filter(|entry| matches(&search, entry));
                let mut expected: Vec<_> = expected.map(|entry| entry.leaf).collect();
                if search.newest_first {
                    expected.reverse();
                }
                assert_eq!(search_all(&fixture, &reader, search.clone()), expected, "{search:?}");
            }
        }
    });
}

#[test]
fn an_auditor_of_a_namespace_finds_only_its_leaves() {
    let fixture = Fixture::start();
    let node = &fixture.node;
    let root = fixture.node.root();
    let tenant = root.create_namespace("a");
    tenant.create_key(new_key("k")).unwrap();
    let auditor = tenant.create_token(&[Auditor]).unwrap();
    let [foreign, own] = [&root, &tenant].map(|caller| {
        caller.encrypt("k").unwrap();
        fixture.size() - 1
    });
    let reader = fixture.reader_for(&auditor);
    let uses = AuditQuery {
        keys: vec!["k".into()],
        action: Some("encrypt".into()),
        // The service must replace this namespace with the one that the caller may read.
        namespace: Some(Namespace::default()),
        ..AuditQuery::all(0..u64::MAX, 10)
    };
    assert_eq!(search_all(&fixture, &reader, uses.clone()), [own]);
    assert_eq!(search_all(&fixture, &fixture.reader(), uses), [foreign, own]);
    node.block_on(reader.entry(own)).unwrap();
    node.block_on(reader.entry(foreign)).assert_code("not_found");
}

#[test]
fn reading_needs_the_auditor_role_and_ends_when_the_token_expires() {
    let fixture = Fixture::start();
    let root = fixture.node.root();
    let user = root.create_token(&[User]).unwrap();
    let request = user.request_context(Action::SearchAudit, RequestTarget::Widest.into());
    fixture.service.reader(request).assert_code("forbidden");

    let auditor = root.create_token_with(&[Auditor], |it| it.new.ttl = Some(values::Span(1_000)));
    let reader = fixture.reader_for(&auditor.unwrap());
    wait_until("the reader may continue", &|| reader.is_still_authorized());
    fixture.node.advance(Span(1_000));
    assert!(!reader.is_still_authorized());
}
