#!/bin/sh
# Cargo calls this in place of rustc for the crates of the workspace. It adds the counters that guide libFuzzer.
# A build script is not linked with libFuzzer, which defines the functions that this instrumentation calls.
case "${CARGO_CRATE_NAME:-}" in build_script_*) exec "$@" ;; esac
exec "$@" -Cpasses=sancov-module \
    -Cllvm-args=-sanitizer-coverage-level=4 \
    -Cllvm-args=-sanitizer-coverage-inline-8bit-counters \
    -Cllvm-args=-sanitizer-coverage-pc-table \
    -Cllvm-args=-sanitizer-coverage-trace-compares
