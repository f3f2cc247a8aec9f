//! Which certificates count as replaced when a CA's audit records are searched for expiries.

use gateway::{CertificateOrder, requests};
use model_types::{CertificateUsage, Span};
use service_fixture::{Caller, TestNode, key_name, name};
use values::Time;
use values::certificates::{CurrentCertificates, ProfileSubject, PutProfile};

use crate::issuing::{create_ca, csr, put, rules, sign_one};

/// Returns the serial numbers of the current certificates of the CA `a`, in the order of their expiry.
fn current_serials(root: &Caller<'_>) -> Vec<String> {
    let mut entries = root.audit_entries();
    entries.reverse();
    let mut current = CurrentCertificates::default();
    assert!(current.add_until_creation("ca-a", &entries));
    let all = current.expiring(&(Time(0)..=Time(u64::MAX)));
    all.into_iter().map(|certificate| certificate.serial).collect()
}

fn lasting_a_year(root: &Caller<'_>) -> PutProfile {
    PutProfile { max_ttl: values::Span(Span::from_hours(24 * 365).0), ..rules(root) }
}

#[test]
fn a_certificate_of_another_profile_is_no_replacement() {
    let node = TestNode::start();
    let root = create_ca(&node);
    sign_one(&root).unwrap();
    node.advance(Span(60_000));
    let renewed = sign_one(&root).unwrap().serial;
    let new = PutProfile { usages: vec![CertificateUsage::Client], ..lasting_a_year(&root) };
    let subject = ProfileSubject::default();
    root.send(&requests::PutProfile { ca: name("a"), profile: name("peer"), new, subject })
        .unwrap();
    let order = CertificateOrder::from_request(csr(Some("www.shop.example"), Vec::new()), None);
    let request = requests::IssueCertificate { ca: name("a"), profile: name("peer"), order };
    let client = root.send(&request).unwrap().serial;
    assert_eq!(current_serials(&root), [renewed, client]);
}

#[test]
fn a_certificate_of_a_destroyed_ca_of_the_same_name_is_no_replacement() {
    let node = TestNode::start();
    let root = create_ca(&node);
    put(&root, lasting_a_year(&root)).unwrap();
    sign_one(&root).unwrap();
    let name = key_name("ca-a");
    let after = Some(Span::from_hours(24));
    root.send(&requests::ScheduleKeyDestruction { name: name.clone(), after, force: true })
        .unwrap();
    node.advance(Span::from_hours(25));
    root.send(&requests::ReleaseKeyName { name }).unwrap();
    create_ca(&node);
    let serial = sign_one(&root).unwrap().serial;
    assert_eq!(current_serials(&root), [serial]);
}
