# shellcheck shell=bash
# Settings and functions that the scripts in this folder share.
set -euo pipefail

# Host N has the address 10.200.0.N, and its pods are in 10.201.N.0/24.
HOSTS=(1 2 3 4 5)
CONTROL_PLANE=10.200.0.254
SERVICES=10.202.0.0/24
PAUSE_IMAGE=localhost/pause:1
CHART=$(realpath "$SCRIPTS/../../helm/strongroom")

fail() {
    echo "FAILED: $*" >&2
    exit 1
}

# Repeats a command until it succeeds.
eventually() {
    local deadline=$((SECONDS + 300)) output
    until output=$("$@" 2>&1); do
        ((SECONDS < deadline)) || fail "timed out: $*: $output"
        sleep 1
    done
}

# Calls each of the named functions, and reports how long it took.
run_steps() {
    local step started
    for step; do
        started=$SECONDS
        "$step"
        echo "passed: $step in $((SECONDS - started)) s"
    done
}

# Starts a program in the background, with its log in the current folder.
start() {
    "$@" >"$1.log" 2>&1 &
}

# Routes each other host's pods through that host.
route_to_pods() {
    local own=${1-} other
    for other in "${HOSTS[@]}"; do
        [ "$other" = "$own" ] || ip route add "10.201.$other.0/24" via "10.200.0.$other"
    done
}
