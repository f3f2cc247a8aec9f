//! Implements `cargo xtask check`, which runs all static checks, and `cargo xtask fix`, which
//! applies clippy's suggestions and formats the code.

use std::time::Instant;

use crate::shell::{Failure, Outcome, cargo, program, root, run};
use crate::{architecture, tools};

type Step = (&'static str, fn() -> Outcome);

const CHECKS: [Step; 8] = [
    ("fmt", || run(&mut cargo(&["fmt", "--all", "--check"]))),
    ("architecture", architecture::check),
    ("clippy", || {
        run(&mut cargo(&["clippy", "--workspace", "--all-targets", "--", "-D", "warnings"]))
    }),
    ("deny", || {
        let deny = tools::cargo_deny()?;
        run(&mut program(deny, &["--locked", "check", "licenses", "bans", "sources"]))
    }),
    ("doc", || run(cargo(&["doc", "--workspace", "--no-deps"]).env("RUSTDOCFLAGS", "-D warnings"))),
    ("packaging", || {
        let python = tools::python()?;
        run(&mut program(&python, &["helm/check.py"]))?;
        run(&mut program(&python, &["docker/check.py"]))
    }),
    ("monitoring", || {
        let promtool = tools::promtool()?;
        run(program(tools::python()?, &["helm/monitoring.py"]).arg(promtool))
    }),
    ("python", || {
        let python = tools::client_python()?;
        run(&mut program(&python, &["-m", "ruff", "check", "--no-cache", "chaos-tests/tlog"]))?;
        for arguments in [
            &["-m", "ruff", "check"][..],
            &["-m", "ruff", "format", "--check"],
            &["-m", "mypy"],
            &["generate.py", "--check"],
        ] {
            run(program(&python, arguments).current_dir(root().join("clients/python")))?;
            if arguments[0] == "-m" {
                run(program(&python, arguments).current_dir(root().join("chaos-tests/crosscheck")))?;
            }
        }
        Ok(())
    }),
];

const FIXES: [Step; 2] = [
    ("clippy", || {
        let fix = ["clippy", "--fix", "--workspace", "--all-targets", "--allow-dirty"];
        run(&mut cargo(&fix))
    }),
    ("fmt", || run(&mut cargo(&["fmt", "--all"]))),
];

pub(crate) fn check(names: &[String]) -> Outcome {
    run_steps("check", &CHECKS, names)
}

pub(crate) fn fix(names: &[String]) -> Outcome {
    run_steps("fix", &FIXES, names)
}

/// Runs the named steps, or all. Later steps run even if one fails.
fn run_steps(command: &str, steps: &[Step], names: &[String]) -> Outcome {
    if let Some(unknown) = names.iter().find(|name| steps.iter().all(|(step, _)| step != name)) {
        let known: Vec<_> = steps.iter().map(|(step, _)| *step).collect();
        return Err(Failure(format!("no step {unknown}; there are {}", known.join(", "))));
    }
    let mut failed = Vec::new();
    for (name, step) in steps {
        if !names.is_empty() && !names.iter().any(|wanted| wanted == name) {
            continue;
        }
        let start = Instant::now();
        let outcome = step();
        println!("{command} {name}: {} in {:.1?}", verdict(&outcome), start.elapsed());
        if let Err(Failure(why)) = outcome {
            failed.push(format!("{name}: {why}"));
        }
    }
    if failed.is_empty() { Ok(()) } else { Err(Failure(failed.join("\nxtask: "))) }
}

fn verdict(outcome: &Outcome) -> &'static str {
    if outcome.is_ok() { "ok" } else { "FAILED" }
}
