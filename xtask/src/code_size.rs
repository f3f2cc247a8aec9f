//! `cargo xtask check size`: limits the machine code in the binary that `cargo dev` builds.
//!
//! Build times follow the amount of code, and unlike times, the amount is the same on every run. It
//! grows quickly if a large generic function gets many instances.

use crate::build::build_dev_server;
use crate::shell::{Failure, Outcome, program, read};

/// The budget for the `.text` section on x86-64. Raise it only on purpose, and give the reason in the
/// commit.
const BUDGET_BYTES: u64 = 112_000_000;

pub(crate) fn check() -> Outcome {
    let sections =
        read(program("size", &["--format=sysv", "--radix=10"]).arg(build_dev_server()?))?;
    let bytes = within_budget(&sections, BUDGET_BYTES)?;
    println!("`cargo dev` builds {bytes} bytes of machine code, of a budget of {BUDGET_BYTES}");
    Ok(())
}

/// Returns the size of `.text` in the output of `size`, or an error if it exceeds `budget`.
fn within_budget(sections: &str, budget: u64) -> Outcome<u64> {
    let bytes = sections
        .lines()
        .find_map(|line| line.strip_prefix(".text ")?.split_whitespace().next()?.parse().ok())
        .ok_or_else(|| Failure(format!("`size` reports no .text section:\n{sections}")))?;
    if bytes > budget {
        return Err(Failure(format!(
            "`cargo dev` builds {bytes} bytes of machine code, but the budget is {budget}. Look for \
             generic functions with many instances (docs/internals/adr/0037-build-profiles.md), or \
             raise the budget in xtask/src/code_size.rs"
        )));
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_code_above_the_budget_fails() {
        let sections = "section  size  addr\n.rodata  900  64\n.text    500  1024\nTotal  1400\n";
        assert_eq!(within_budget(sections, 500).unwrap(), 500);
        assert!(within_budget(sections, 499).unwrap_err().0.contains("budget is 499"));
        assert!(within_budget("section  size  addr\n", 500).is_err());
    }
}
