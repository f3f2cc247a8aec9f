//! Implements `cargo xtask check`, which runs all static checks, and `cargo xtask fix`, which
//! applies clippy's suggestions and formats the code.

use std::thread;
use std::time::Instant;

use crate::build::DEV_FEATURES;
use crate::shell::{Failure, Outcome, cargo, on_path, program, read, root, run};
use crate::{architecture, book, code_size, porcupine, test, tools};

type Step = (&'static str, fn() -> Outcome);

const CHECKS: [Step; 14] = [
    ("fmt", || run(&mut cargo(&["fmt", "--all", "--check"]))),
    ("architecture", architecture::check),
    ("book", || book::build().map(drop)),
    ("clippy", || {
        run(&mut cargo(&[
            "clippy",
            "--workspace",
            "--all-targets",
            DEV_FEATURES,
            "--",
            "-Dwarnings",
        ]))
    }),
    ("deny", || {
        let deny = tools::cargo_deny()?;
        run(&mut program(deny, &["--locked", "check", "licenses", "bans", "sources"]))
    }),
    ("doc", || {
        // With the features and the environment of the clippy step, cargo reuses that step's output
        // instead of checking every crate again.
        let sysroot = read(&mut program("rustc", &["--print=sysroot"]))?;
        let mut doc = cargo(&["doc", "--workspace", "--no-deps", DEV_FEATURES]);
        doc.env("RUSTC_WORKSPACE_WRAPPER", format!("{sysroot}/bin/clippy-driver"));
        doc.env("CLIPPY_ARGS", "-Dwarnings__CLIPPY_HACKERY__");
        run(doc.env("RUSTDOCFLAGS", "-D warnings"))
    }),
    ("costs", test::costs::check),
    ("size", code_size::check),
    ("packaging", || {
        let python = tools::python()?;
        run(&mut program(&python, &["helm/check.py"]))?;
        run(&mut program(&python, &["docker/check.py"]))?;
        let scripts = "packaging/*.sh packaging/debian/p* chaos-tests/packaging/*.sh helm/strongroom/examples/*.sh chaos-tests/kubernetes/sealed.sh chaos-tests/kubernetes/manual.sh chaos-tests/kubernetes/pods.sh node/src/commands/setup/*.sh";
        let lint = format!(
            "\"$0\" --severity warning --external-sources --source-path SCRIPTDIR {scripts}"
        );
        run(program("sh", &["-c", &lint]).arg(python.with_file_name("shellcheck")))
    }),
    ("monitoring", || {
        let promtool = tools::promtool()?;
        run(program(tools::python()?, &["helm/monitoring.py"]).arg(promtool))
    }),
    ("python", || {
        let python = tools::client_python()?;
        let lint = [
            "-m",
            "ruff",
            "check",
            "--no-cache",
            "chaos-tests/tlog",
            "chaos-tests/kmip",
            "chaos-tests/aws",
            "chaos-tests/certificates",
            "chaos-tests/databases",
            "chaos-tests/guards",
            "chaos-tests/pkcs11",
            "chaos-tests/seals",
            "chaos-tests/tokens",
            "chaos-tests/tours/applications",
            "chaos-tests/vault",
            "docs/using",
            "xtask/conda",
        ];
        run(&mut program(&python, &lint))?;
        let types = ["-m", "mypy", "--strict", "--ignore-missing-imports", "--cache-dir=/dev/null"];
        run(program(&python, &types).arg("xtask/conda"))?;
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
    ("javascript", || {
        let (_, modules) = tools::console_modules()?;
        let lint =
            ["--config", "chaos-tests/console/eslint.config.js", "console", "chaos-tests/console"];
        run(program(modules.join(".bin/eslint"), &lint).env("NODE_PATH", &modules))?;
        let types = [
            "--noEmit",
            "--checkJs",
            "--allowJs",
            "--strict",
            "--target",
            "es2022",
            "console/assets/console.js",
        ];
        run(&mut program(modules.join(".bin/tsc"), &types))?;
        let mut syntax = program(modules.join(".bin/tsc"), &["--noEmit", "--noCheck"]);
        run(syntax.args(example_sources("typescript/*.ts")?))
    }),
    ("go", || {
        let difference = read(program("gofmt", &["-d"]).args(example_sources("go/*.go")?))?;
        if !difference.is_empty() {
            return Err(Failure(format!("run `gofmt -w`:\n{difference}")));
        }
        porcupine::build().map(drop)
    }),
    // The examples' types need generated code, so only their test checks more than the syntax.
    ("java", || {
        let mut javac = program("javac", &["-Xlint:all", "-Werror", "-proc:none"]);
        javac.args(["--should-stop=ifError=PARSE", "--should-stop=ifNoError=PARSE"]);
        run(javac.args(example_sources("java/*.java")?))
    }),
];

const FIXES: [Step; 2] = [
    ("clippy", || {
        let fix = ["clippy", "--fix", "--workspace", "--all-targets", "--allow-dirty"];
        run(&mut cargo(&fix))
    }),
    ("fmt", || run(&mut cargo(&["fmt", "--all"]))),
];

/// Lists an example's own files. Its folder can also hold generated code, which Git ignores.
fn example_sources(pattern: &str) -> Outcome<Vec<String>> {
    let listed = read(&mut program("git", &["ls-files", &format!("clients/examples/{pattern}")]))?;
    Ok(listed.lines().map(str::to_owned).collect())
}

pub(crate) fn check(names: &[String]) -> Outcome {
    let mut steps = select(&CHECKS, names)?;
    // Only `cargo xtask test --full` and `cargo xtask bugs` need Go or Java, so contributors may lack them.
    for (step, compiler) in [("go", "go"), ("java", "javac")] {
        if names.is_empty() && !on_path(compiler) {
            println!("check {step}: skipped, because {compiler} is not on the path");
            steps.retain(|(name, _)| *name != step);
        }
    }
    if names.is_empty() && !cfg!(target_arch = "x86_64") {
        println!("check size: skipped, because the budget is for x86-64");
        steps.retain(|(name, _)| *name != "size");
    }
    // The other checks mostly use one core or wait for downloads, so they run beside the compiler.
    let (compiling, others): (Vec<_>, Vec<_>) = steps
        .into_iter()
        .partition(|(name, _)| matches!(*name, "clippy" | "doc" | "costs" | "size"));
    conclude(&thread::scope(|scope| {
        let others = scope.spawn(|| run_steps("check", &others));
        [run_steps("check", &compiling), others.join().expect("a check does not panic")].concat()
    }))
}

pub(crate) fn fix(names: &[String]) -> Outcome {
    conclude(&run_steps("fix", &select(&FIXES, names)?))
}

/// Returns the named steps, or all if `names` is empty.
fn select(steps: &[Step], names: &[String]) -> Outcome<Vec<Step>> {
    if let Some(unknown) = names.iter().find(|name| steps.iter().all(|(step, _)| step != name)) {
        let known: Vec<_> = steps.iter().map(|(step, _)| *step).collect();
        return Err(Failure(format!("no step {unknown}; there are {}", known.join(", "))));
    }
    let is_wanted = |(step, _): &Step| names.is_empty() || names.iter().any(|name| name == step);
    Ok(steps.iter().copied().filter(is_wanted).collect())
}

/// Runs every step, even after a failure, and returns a message for each one that failed.
fn run_steps(command: &str, steps: &[Step]) -> Vec<String> {
    let mut failures = Vec::new();
    for (name, step) in steps {
        let start = Instant::now();
        let outcome = step();
        println!("{command} {name}: {} in {:.1?}", verdict(&outcome), start.elapsed());
        if let Err(Failure(why)) = outcome {
            failures.push(format!("{name}: {why}"));
        }
    }
    failures
}

fn conclude(failures: &[String]) -> Outcome {
    if failures.is_empty() { Ok(()) } else { Err(Failure(failures.join("\nxtask: "))) }
}

fn verdict(outcome: &Outcome) -> &'static str {
    if outcome.is_ok() { "ok" } else { "FAILED" }
}
