//! Tests that `backup_before_use` applies to the keys of CAs.

use std::thread;

use gateway::requests;
use model_types::{Namespace, Version};
use service_fixture::{Outcome, TestNode, first_page, key_name, name};
use values::certificates::{CreateCa, RollOverCa};

use crate::issuing::{create_ca, sign_one};

#[test]
fn a_late_ca_key_shows_no_certificate_or_request() {
    let node = TestNode::start();
    node.require_backup_before_use();
    let root = node.with_backup(|| create_ca(&node));
    let old_chain = sign_one(&root).unwrap().chain;
    let new =
        |ca: &str| CreateCa { name: ca.into(), subject: "CN=B".into(), ..CreateCa::default() };
    let create = |new| root.send(&requests::CreateCa { new, link: None });
    thread::scope(|scope| {
        scope.spawn(|| assert_eq!(create(new("root")).unwrap().value.chain, None));
        scope.spawn(|| create(CreateCa { external: true, ..new("external") }).unwrap());
        let rollover = requests::RollOverCa {
            ca: name("a"),
            options: RollOverCa { ttl: None },
            keeps_subject: false,
            link: None,
        };
        let ca = root.send(&rollover).unwrap().value;
        assert_eq!((ca.version, ca.backed_up), (1, Some(false)));
    });
    let namespace = &Namespace::default();
    let check = |code, chains| {
        node.certificates().ca_chain(namespace, &name("root"), None).assert_code(code);
        node.certificates().ca_chain(namespace, &name("a"), Some(Version(2))).assert_code(code);
        root.send(&requests::ShowCaCsr { ca: name("external") }).assert_code(code);
        let list = requests::ListCertificates { name: key_name("ca-a"), page: first_page(9) };
        assert_eq!(root.send(&list).unwrap().value.0.len(), chains);
    };
    check("not_backed_up", 1);
    node.block_on(node.certificates().revocation_list(namespace, &name("root"), None))
        .assert_code("not_backed_up");
    create(CreateCa { parent: Some("root".into()), ..new("child") }).assert_code("not_backed_up");
    assert_eq!(sign_one(&root).unwrap().chain, old_chain);
    node.report_backup();
    check("ok", 2);
    assert_ne!(sign_one(&root).unwrap().chain, old_chain);
}
