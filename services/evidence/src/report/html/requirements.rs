//! Maps the requirements of PCI DSS and HIPAA to the sections that hold evidence for them.

use maud::{Markup, html};
use values::report::Report;

use super::SECTIONS;
use crate::report::page::table;

/// A requirement's number, its topic in our words, the ids of the sections with evidence, and what the
/// report does not show.
type Requirement = [&'static str; 4];

#[rustfmt::skip]
const PCI_DSS: &[Requirement] = &[
    ["3.6.1", "Protecting keys from disclosure and misuse", "access past-access access-changes hsms", "Why each custodian needs access"],
    ["3.6.1.1", "A service provider's cryptographic architecture", "key-inventory hsms", "What each key protects, and where the devices are"],
    ["3.6.1.2", "The forms in which keys are stored", "hsms", "The certification of your HSMs"],
    ["3.6.1.3", "Who can see cleartext key components", "access key-inventory", "Who holds recovery kit shares, or is root on a node"],
    ["3.6.1.4", "The number of places that store keys", "hsms backups", "Copies of backups, and exported keys"],
    ["3.7.1", "Generating strong keys", "key-inventory", "How imported keys were generated"],
    ["3.7.2", "Distributing keys", "key-inventory dual-control", "Exports that needed no approval"],
    ["3.7.3", "Storing keys", "hsms backups", "Physical security"],
    ["3.7.4", "Changing keys when their cryptoperiod ends", "summary key-inventory", "Why each rotation period is suitable"],
    ["3.7.5", "Retiring, replacing and destroying keys", "destruction incidents", "Whether older backups were deleted"],
    ["3.7.6", "Split knowledge and dual control", "dual-control operators", "Split knowledge: a plaintext export reveals the whole key"],
    ["3.7.7", "Preventing the substitution of keys", "access audit-log", "Imports that needed no approval"],
    ["3.7.8", "Custodians' acknowledgement of their duties", "operators access", "The acknowledgements themselves"],
    ["3.7.9", "A service provider's guidance on shared keys", "", "The guidance that you give your customers"],
];

#[rustfmt::skip]
const HIPAA: &[Requirement] = &[
    ["164.308(a)(3)", "Ending the access of people who leave", "incidents access-changes", "Who left, and changes at your identity provider"],
    ["164.308(a)(4)", "Granting and changing access", "access-changes past-access", "Why each change was made"],
    ["164.308(a)(6)", "Responding to security incidents", "incidents", "Investigations and notifications"],
    ["164.308(a)(7)", "Backups, recovery and their tests", "backups", "Backups of the health records themselves"],
    ["164.312(a)(1)", "Controlling access", "access past-access", "Access to data after it is decrypted"],
    ["164.312(a)(2)(i)", "A separate identity for each user", "access", "Whether people share a token"],
    ["164.312(a)(2)(ii)", "Access in an emergency", "operators incidents", "Your emergency procedure"],
    ["164.312(a)(2)(iv)", "Encrypting and decrypting", "key-inventory hsms", "Which records you encrypt"],
    ["164.312(b)", "Recording and examining activity", "audit-log", "Whether anyone reviews the log"],
];

pub(super) fn requirements(_: &Report) -> Markup {
    html! {
        p {
            "These tables show where to look for evidence. " b { "They do not say that a requirement is met." }
            " Strongroom has not been assessed under either standard, and only your assessor can judge your deployment. The topics are paraphrases."
        }
        (standard("PCI DSS 4.0.1", PCI_DSS))
        (standard("HIPAA Security Rule, 45 CFR", HIPAA))
    }
}

fn standard(title: &str, requirements: &[Requirement]) -> Markup {
    table!(title, requirements, |[number, topic, sections, missing]|
        "Requirement" => { (number) }
        "Topic" => { (topic) }
        "Evidence" => { @if sections.is_empty() { "none" } @else { (links(sections)) } }
        "Not in this report" => { (missing) }
    )
}

fn links(ids: &str) -> Markup {
    let sections = ids.split(' ').filter_map(|id| SECTIONS.iter().find(|section| section.0 == id));
    html! { @for (index, (id, title, _)) in sections.enumerate() { @if index > 0 { ", " } a href={ "#" (id) } { (title) } } }
}

#[test]
fn every_requirement_refers_to_sections_that_exist() {
    for [number, _, sections, _] in PCI_DSS.iter().chain(HIPAA) {
        for id in sections.split_whitespace() {
            assert!(SECTIONS.iter().any(|section| section.0 == id), "{number}: {id}");
        }
    }
}
