//! Runs libFuzzer on the target named by `FUZZ_TARGET`. Start it with `cargo xtask fuzz`.

#![no_main]

use std::sync::LazyLock;

static TARGET: LazyLock<fuzz::Target> = LazyLock::new(|| {
    let name = std::env::var("FUZZ_TARGET").expect("FUZZ_TARGET must be set");
    fuzz::TARGETS
        .iter()
        .find(|(known, _)| *known == name)
        .expect("FUZZ_TARGET must name a fuzz target")
        .1
});

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    TARGET(bytes);
});
