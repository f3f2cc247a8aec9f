//! Smoke tests that run the benchmarks at their smallest size, without checking the measured
//! values.

use std::process::Command;

#[test]
fn every_subject_is_measured() {
    let figures = [
        "encrypt, one node: requests/s, ratio to bare",
        "encrypt, three nodes: requests/s, ratio to bare",
        "create, three nodes: requests/s",
    ];
    states(
        Command::new(env!("CARGO_BIN_EXE_encrypt-rate")).env("BENCH_CONNECTIONS", "8"),
        &figures,
    );
}

/// The benchmark itself asserts that its policies are enforced and that every invalid token gets a
/// 401.
#[test]
fn policies_are_measured_against_roles_and_one_refusal_against_another() {
    let figures = [
        "source and label, one node: ratio by CPU second",
        "aad, three nodes: ratio by CPU second",
        "401 at the leader: median us of an unknown token, of a wrong secret",
        "401 at the follower: median us of an unknown token, of a wrong secret",
    ];
    states(&mut Command::new(env!("CARGO_BIN_EXE_access-cost")), &figures);
}

/// The benchmark itself asserts which principals may encrypt and how many items each list returns.
#[test]
fn principals_of_every_kind_outlast_a_kill_and_are_listed() {
    let figures = ["from the start after a kill to the first encryption", "resident MiB at most"];
    states(&mut Command::new(env!("CARGO_BIN_EXE_access-scale")), &figures);
}

fn states(measurement: &mut Command, figures: &[&str]) {
    let output = measurement.output().expect("it starts");
    let text = String::from_utf8_lossy(&output.stdout);
    let complaint = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{text}\n{complaint}");
    for figure in figures {
        assert!(text.contains(&format!("FIGURE {figure} = ")), "no {figure} in {text}");
    }
}
