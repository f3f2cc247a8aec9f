//! Checks that removed credentials keep their names, and who may see those names.

use gateway::requests::RevokeToken;
use model_types::TokenRole::{Admin, Auditor, User};
use model_types::{Action, TokenId};
use pipeline::RequestTarget;
use service_fixture::{Caller, new_key};

use super::Fixture;
use crate::AuditQuery;

fn create_and_use<'n>(admin: &Caller<'n>, name: &str) -> Caller<'n> {
    let token = admin.create_token_with(&[User], |request| request.new.name = name.into()).unwrap();
    token.encrypt("k").unwrap();
    token
}

fn revoke(admin: &Caller<'_>, token: &Caller<'_>) {
    admin.send(&RevokeToken { id: TokenId::parse(token.id()).unwrap() }).unwrap();
}

/// Returns the principals of the records that a search for `name` finds, oldest first.
fn search(fixture: &Fixture, auditor: &Caller<'_>, name: &str) -> Vec<String> {
    let query = AuditQuery { principal: Some(name.into()), ..AuditQuery::all(0..u64::MAX, 100) };
    let page = fixture.node.block_on(fixture.reader_for(auditor).search(query)).unwrap();
    page.entries.into_iter().map(|entry| entry.principal).collect()
}

#[test]
fn a_name_finds_the_records_of_every_token_that_had_it() {
    let fixture = Fixture::start();
    let root = fixture.node.root();
    let old = create_and_use(&root, "ci");
    revoke(&root, &old);
    fixture.grow_to(fixture.size() + 2 * super::SEGMENT_LEAVES);
    let new = create_and_use(&root, "ci");
    for name in ["ci-2", "stranger", &old.principal] {
        create_and_use(&root, name);
    }

    let both = [old.principal.as_str(), new.principal.as_str()];
    for (name, expected) in [
        ("ci", &both[..]),
        ("token:ci", &both[..]),
        (both[0], &both[..1]),
        (&both[0][..14], &both[..1]),
        ("machine:ci", &[]),
        ("stranger", &[]),
    ] {
        assert_eq!(search(&fixture, &root, name), expected, "{name}");
    }
}

#[test]
fn a_name_is_kept_until_the_revocation_is_pruned() {
    let fixture = Fixture::start();
    let root = fixture.node.root();
    let token = create_and_use(&root, "ci");
    let principal = model::Principal::parse(&token.principal).unwrap();
    fixture.grow_to(3 * super::SEGMENT_LEAVES);
    revoke(&root, &token);
    fixture.grow_to(6 * super::SEGMENT_LEAVES);
    for (segments, expected) in [(3, Some("ci")), (4, None)] {
        let before = segments * super::SEGMENT_LEAVES;
        assert_eq!(fixture.prune(before, Some(fixture.consent_to_prune(before))).unwrap(), before);
        let name = fixture.service.read(|view| model::view::principal_name(view, &principal));
        assert_eq!(name.unwrap().as_deref(), expected);
    }
}

#[test]
fn the_name_of_a_revoked_token_stays_within_its_namespace() {
    let fixture = Fixture::start();
    let root = fixture.node.root();
    let tenant = root.create_namespace("a");
    tenant.create_key(new_key("k")).unwrap();
    let token = create_and_use(&tenant, "ci");
    // The denied request leaves a record that the auditor of `default` can read.
    assert!(token.in_namespace("default").encrypt("k").is_err());
    revoke(&tenant, &token);

    let foreign_auditor = root.create_token(&[Auditor]).unwrap();
    assert_eq!(search(&fixture, &foreign_auditor, &token.principal).len(), 1);
    assert!(search(&fixture, &foreign_auditor, "ci").is_empty());
    for (role, caller, by_id, by_name) in [
        ("auditor", tenant.create_token(&[Auditor]).unwrap(), true, true),
        ("admin", tenant.create_token(&[Admin]).unwrap(), true, true),
        ("user", tenant.create_token(&[User]).unwrap(), true, false),
        ("none", tenant.create_token(&[]).unwrap(), false, false),
        ("foreign auditor", foreign_auditor, false, false),
    ] {
        for (term, is_visible) in [(token.principal.as_str(), by_id), ("ci", by_name)] {
            let request = &mut caller
                .request_context(Action::ShowPrincipalNames, RequestTarget::Cluster.into());
            let terms = [term.to_owned()];
            let found = fixture
                .node
                .block_on(fixture.service.requests.find_credentials(request, &terms))
                .unwrap();
            let name = found.get(&token.principal).map(|credential| credential.name.as_str());
            assert_eq!(name, is_visible.then_some("ci"), "{role}: {term}");
        }
    }
}
