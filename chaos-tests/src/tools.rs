//! Compiles small C helpers on demand, for tasks that safe Rust cannot do.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::program::{ProgramError, run};

/// Compiles C `source` to the file `name` in `folder`, and returns its path. A name that ends in
/// `.so` gives a shared library.
pub fn build(source: &str, name: &str, folder: &Path) -> Result<PathBuf, ProgramError> {
    let file = folder.join(format!("{name}.c"));
    let built = folder.join(name);
    std::fs::write(&file, source).map_err(ProgramError::io(name))?;
    let mut compile = Command::new("cc");
    compile.args(["-O1", "-Wall", "-Werror", "-o"]).args([&built, &file]);
    if built.extension().is_some_and(|extension| extension == "so") {
        compile.args(["-shared", "-fPIC", "-ldl", "-lpthread"]);
    }
    run(&mut compile)?;
    Ok(built)
}
