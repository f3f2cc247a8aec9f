//! Tests of the decision cache and of the cross-check that detects stale entries.

use std::hint::black_box;
use std::time::Instant;

use model_types::{Revision, ScopeLevel, Span, TokenRole};

use super::case::{Case, labels, only, when};
use crate::VerdictCache;

const ON_LABEL: &str = r#"resource.hasTag("env") && resource.getTag("env") == "prod""#;

#[test]
fn only_referenced_attributes_cause_cache_misses() {
    let mut case = Case::new();
    let cache = VerdictCache::default();
    let other = r#"forbid(principal, action == Action::"sign", resource) when { context.sealed };"#;
    case.put(
        ScopeLevel::Namespace,
        &[&when("permit", r#"context.now > datetime("2020-01-01")"#), other],
    );
    let evaluated = |case: &Case| cache.decide(&case.query()).evaluated;
    assert_eq!([evaluated(&case), evaluated(&case)], [1, 0]);
    (case.context.source, case.context.is_sealed, case.context.aad) = (None, true, b"a");
    (case.direct_roles[0], case.context.now) =
        (only(TokenRole::User), case.context.now.plus(Span(249)));
    assert_eq!(evaluated(&case), 0);
    case.context.now = case.context.now.plus(Span(1));
    assert_eq!([evaluated(&case), evaluated(&case)], [1, 0]);
    case.is_absent = true;
    assert_eq!([evaluated(&case), evaluated(&case)], [1, 1]);
}

#[test]
fn only_the_statements_on_the_aad_are_evaluated_again() {
    let mut case = Case::new();
    let cache = VerdictCache::default();
    case.put(
        ScopeLevel::Key,
        &[&when("permit", ON_LABEL), &when("forbid", r#"context.aad == "b""#)],
    );
    for (aad, expected) in [(b"a", (true, 2)), (b"b", (false, 1)), (b"a", (true, 1))] {
        case.context.aad = aad;
        let verdict = cache.decide(&case.query());
        assert_eq!((verdict.is_allowed, verdict.evaluated), expected);
    }
}

#[test]
fn a_replaced_policy_is_neither_applied_nor_held_in_memory() {
    let mut case = Case::new();
    let cache = VerdictCache::default();
    case.put(ScopeLevel::Key, &[&when("permit", ON_LABEL)]);
    assert!(cache.decide(&case.query()).is_allowed);
    let former = std::sync::Arc::downgrade(&case.rules[2].as_ref().unwrap().policies()[0]);
    // Replacing a policy's text must bypass cached decisions, even if the revision number of the
    // access rules stays the same.
    case.put(ScopeLevel::Key, &[&when("forbid", ON_LABEL)]);
    assert!(!cache.decide(&case.query()).is_allowed);
    assert_eq!(former.strong_count(), 0);
}

#[test]
fn the_labels_of_a_namespace_without_rules_are_read_each_time() {
    let mut case = Case::new();
    let cache = VerdictCache::default();
    case.put(ScopeLevel::Cluster, &[&when("permit", r#"resource.getTag("tier") == "gold""#)]);
    (case.level, case.rules[1]) = (ScopeLevel::Namespace, None);
    assert!(cache.decide(&case.query()).is_allowed);
    case.namespace_labels = labels("tier", "lead");
    assert!(!cache.decide(&case.query()).is_allowed);
}

#[test]
fn cross_check_detects_stale_entry_and_disables_cache() {
    let mut case = Case::new();
    let cache = VerdictCache::default();
    case.put(ScopeLevel::Namespace, &[&when("permit", ON_LABEL)]);
    let allowed =
        |case: &Case, times| (0..times).filter(|_| cache.decide(&case.query()).is_allowed).count();
    // One cache miss, then 1,024 hits. The last hit is cross-checked against Cedar and agrees.
    assert_eq!(allowed(&case, 1_025), 1_025);
    // Make the cached decision stale by changing the key's labels without bumping its revision. The
    // cache will not notice until its next spot check against Cedar, 10 s later.
    case.key_labels = labels("env", "test");
    case.context.now = case.context.now.plus(Span(9_999));
    assert_eq!(allowed(&case, 1_024), 1_024);
    case.context.now = case.context.now.plus(Span(1));
    assert_eq!(allowed(&case, 1_023), 1_023);
    let result = cache.decide(&case.query());
    assert!(result.is_mismatch && !result.is_allowed);

    (case.key_labels, case.key_revision) = (labels("env", "prod"), Revision(9));
    for _ in 0..2 {
        let verdict = cache.decide(&case.query());
        assert_eq!((verdict.is_allowed, verdict.is_mismatch, verdict.evaluated), (true, false, 1));
    }
}

#[test]
#[ignore = "a measurement, for a release build"]
fn the_cost_of_a_decision() {
    let on_source =
        |net| format!(r#"context.source.isInRange(ip("10.{net}.0.0/16")) && {ON_LABEL}"#);
    let mut texts: Vec<_> = (0..100).map(|net| when("permit", &on_source(net))).collect();
    texts.push(when("forbid", r#"!context.aad_pairs.contains("tenant=a")"#));
    let texts: Vec<_> = texts.iter().map(String::as_str).collect();
    for (name, policies, is_cached, times) in [
        ("roles", 0, true, 200_000),
        ("hit", 100, true, 200_000),
        ("aad", 101, true, 20_000),
        ("miss", 100, false, 200),
    ] {
        let mut case = Case::new();
        let cache = VerdictCache::default();
        case.put(ScopeLevel::Namespace, &texts[..policies]).direct_roles[1] = only(TokenRole::User);
        case.context.aad = br#"{"tenant":"a"}"#;
        let query = case.query();
        let start = Instant::now();
        for _ in 0..times {
            let query = black_box(&query);
            let verdict = if is_cached { cache.decide(query) } else { crate::decide(query) };
            assert!(verdict.is_allowed);
        }
        println!("FIGURE policy_{name}_ns = {}", start.elapsed().as_nanos() / times);
    }
}
