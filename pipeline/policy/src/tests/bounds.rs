//! Checks that no policy text overflows the stack or takes exponential time.

use std::thread;
use std::time::Instant;

use model_types::ScopeLevel;
use model_types::limits::POLICY_TEXT_MAX;

use super::case::{Case, policy, scope};
use crate::{VerdictCache, check};

/// Templates for deeply nested conditions: repeated prefix, innermost expression, repeated suffix,
/// and expected error.
const SHAPES: &[(&str, &str, &str, &str)] = &[
    ("(", "true", ")", "brackets nest"),
    ("[", "1", "]", "brackets nest"),
    ("{a:", "1", "}", "brackets nest"),
    ("ip(", "1", ")", "brackets nest"),
    ("!!!!(", "context.mfa", ")", "brackets nest"),
    ("[1].contains(", "1", ")", "brackets nest"),
    (r#"("\")"=="//"||"#, "true", ")", "brackets nest"),
    ("(//)\r", "true", ")", "brackets nest"),
    ("(", "principal", " is User in principal)", "brackets nest"),
    ("if context.mfa then ", "true", " else true", ""),
    ("if ", "true", " then 1 else 1", "operators deep"),
    ("", "0<1", "+1", "operators deep"),
    ("", "0<1", "*1", "operators deep"),
    ("", "context", ".a", "operators deep"),
    ("", "context", r#"["a"]"#, "operators deep"),
    ("", "context.now", ".toDate()", "operators deep"),
    ("", "context.mfa", "&&1<2", "operators deep"),
    ("", "context has a", ".a", ""),
    ("", "true", "}when{1<2", "operators deep"),
    // For the following inputs, Cedar's error message prints the syntax tree recursively.
    ("", "context has 1", "+1", "invalid"),
    ("", "context is 1", "+1", "is"),
    ("!", "true", "", "too many"),
];

fn text((before, middle, after, _): (&str, &str, &str, &str), levels: usize) -> String {
    let condition = [&before.repeat(levels), middle, &after.repeat(levels)].concat();
    format!(r#"forbid(principal,action==Action::"encrypt",resource)when{{{condition}}};"#)
}

fn max_levels(shape: (&str, &str, &str, &str)) -> usize {
    (POLICY_TEXT_MAX - text(shape, 0).len()) / (shape.0.len() + shape.2.len())
}

fn on_thread<T: Send>(stack_bytes: usize, work: impl FnOnce() -> T + Send) -> T {
    thread::scope(|threads| {
        let builder = thread::Builder::new().name("small stack".into()).stack_size(stack_bytes);
        builder.spawn_scoped(threads, work).unwrap().join().unwrap()
    })
}

#[test]
fn deepest_policies_are_rejected_on_a_small_stack() {
    on_thread(256 << 10, || {
        for shape in SHAPES.iter().filter(|shape| !shape.3.is_empty()) {
            let text = text(*shape, max_levels(*shape));
            let diagnostics = check(&scope(ScopeLevel::Key), &text).unwrap_err();
            assert!(diagnostics[0].message.contains(shape.3), "{shape:?}: {diagnostics:?}");
            assert!(diagnostics[0].message.len() < 1_000);
            assert!(!policy(ScopeLevel::Key, 0, &text).is_readable());
        }
    });
}

#[test]
fn decisions_do_not_depend_on_stack_size() {
    for shape in SHAPES {
        let levels: Vec<_> = (1..=max_levels(*shape)).collect();
        let is_readable =
            |levels: &usize| policy(ScopeLevel::Key, 0, &text(*shape, *levels)).is_readable();
        let text = text(*shape, levels.partition_point(is_readable));
        let [small, usual, large] = [256 << 10, 2 << 20, 256 << 20].map(|stack_bytes| {
            on_thread(stack_bytes, || {
                let mut case = Case::new();
                case.put(ScopeLevel::Key, &[&text]);
                let cached = VerdictCache::default().decide(&case.query());
                (case.summary(), format!("{cached:?} {:?}", case.query()))
            })
        });
        assert!(small == large && usual == large, "{shape:?}: {} {}", small.0, large.0);
        let start = Instant::now();
        drop(on_thread(256 << 10, || check(&scope(ScopeLevel::Key), &text)));
        println!("{shape:?} is checked in {:?}", start.elapsed());
    }
}

#[test]
fn long_operator_chain_is_fully_evaluated() {
    let text = text(("", "context.version==1", "||context.version==0", ""), 120);
    assert_eq!(check(&scope(ScopeLevel::Key), &text), Ok(()));
    assert_eq!(
        on_thread(256 << 10, || Case::new().put(ScopeLevel::Key, &[&text]).summary()),
        "deny -key/p0"
    );
}

#[test]
fn only_nested_is_operators_are_limited() {
    let within = ("(if ", "true", " then principal else principal) is User in principal", "");
    assert_eq!(check(&scope(ScopeLevel::Key), &text(within, 3)), Ok(()));
    let diagnostics = check(&scope(ScopeLevel::Key), &text(within, 30)).unwrap_err();
    assert!(diagnostics[0].message.contains("`is` nests at most 3"), "{diagnostics:?}");
    let beside = ("(", "true", " || (principal is User) && principal is User)", "");
    assert_eq!(check(&scope(ScopeLevel::Key), &text(beside, 10)), Ok(()));
}

#[test]
#[ignore = "a measurement, for a release build"]
fn the_cost_of_a_check() {
    let all = "permit(principal,action,resource);";
    let set = |item: &str| {
        let items = item.repeat((POLICY_TEXT_MAX - 100) / item.len());
        format!("permit(principal,action,resource)when{{[{items}].isEmpty()}};")
    };
    for (name, text) in [
        ("one_statement", all.to_owned()),
        ("most_statements", all.repeat(POLICY_TEXT_MAX / all.len())),
        ("most_operands", set("1,")),
        ("most_errors", set("context.a,")),
    ] {
        let start = Instant::now();
        assert_eq!(check(&scope(ScopeLevel::Cluster), &text).is_ok(), name != "most_errors");
        println!("FIGURE policy_check_{name}_ms = {}", start.elapsed().as_millis());
    }
}
