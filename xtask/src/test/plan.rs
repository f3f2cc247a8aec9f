//! Installs the tools of the selected tests, and sets aside the tests that cannot run.

use std::collections::BTreeMap;

use super::requirements::{REQUIREMENTS, Variables};
use super::table::Table;
use crate::engine::Engine;
use crate::shell::{Failure, is_root};

/// The variables that make the servers of every test cheaper. Release builds ignore them.
pub(crate) const SERVER_VARIABLES: [(&str, &str); 2] =
    [("CHAOS_WAIT_DIVISOR", "3"), ("CHAOS_CHEAP_TOKENS", "1")];

/// The tests to run, and the environment that they need.
#[derive(Default)]
pub(crate) struct Plan {
    pub(super) tests: Table,
    pub(crate) variables: Variables,
    /// Maps each test that this machine cannot run to the reason.
    pub(crate) cannot_run: BTreeMap<String, String>,
    /// The Docker daemon for the container tests, if any are selected. Dropping it stops the
    /// daemon.
    engine: Option<Engine>,
}

impl Plan {
    /// Installs the tools of `tests`.
    pub(crate) fn provide(tests: Table) -> Self {
        let variables = SERVER_VARIABLES.map(|(name, value)| (name.into(), value.into())).into();
        let mut plan = Self { tests, variables, ..Self::default() };
        if !is_root() {
            plan.variables.push(("CHAOS_DUMPABLE".into(), "1".into()));
        }
        for requirement in REQUIREMENTS {
            let name = requirement.name;
            if !plan.tests.values().any(|row| row.tools.contains(&name)) {
                continue;
            }
            match (requirement.provide)(&mut plan.engine) {
                Ok(variables) => plan.variables.extend(variables),
                Err(Failure(why)) => {
                    let affected = plan.tests.extract_if(.., |_, row| row.tools.contains(&name));
                    plan.cannot_run.extend(affected.map(|(test, _)| (test, why.clone())));
                }
            }
        }
        plan
    }
}
