# shellcheck shell=bash
# Functions for the scripts in this folder. tests/e2e/deployment/packaging.rs runs each in an empty directory.
set -euo pipefail

fail() {
    echo "FAILED: $*" >&2
    exit 1
}

[ $$ = 1 ] || fail "this script changes /etc and /run, so it must run in its own namespaces"
ROOT=$(realpath "$(dirname "${BASH_SOURCE[0]}")/../..")
PATH=$(dirname "$STRONGROOM_BIN"):$PATH
ip link set lo up
mkdir etc.changes etc.work
mount -t overlay -o "lowerdir=/etc,upperdir=$PWD/etc.changes,workdir=$PWD/etc.work" overlay /etc
mount -t tmpfs tmpfs /run

# Repeats a command until it succeeds.
eventually() {
    local deadline=$((SECONDS + 180))
    until "$@" >eventually.log 2>&1; do
        ((SECONDS < deadline)) || fail "timed out: $*: $(cat eventually.log)"
        sleep 0.5
    done
}

# Prints the first code block under a heading of a page.
block() {
    awk -v heading="$2" '/^#+ / && substr($0, index($0, " ") + 1) == heading { found = 1 }
        found && /^```/ { if (inside++) exit; next }
        inside' "$ROOT/$1" | grep . || fail "$1 has no code under $2"
}

# Runs the first code block under a heading of a page.
follow() {
    block "$@" >block.sh
    bash -euo pipefail block.sh
}

# Prints the command of a systemd unit, with its continued lines joined.
unit_command() {
    sed -e ':join' -e '/\\$/ { N; s/\\\n//; b join }' "$ROOT/packaging/systemd/$1" | sed -n 's/^ExecStart=//p'
}

# Starts `strongroom dev`. The arguments go before the command, for example to change the root directory.
start_cluster() {
    # The background job may not have emptied the log of an earlier cluster when the wait begins.
    rm -f dev.log
    "$@" strongroom dev >dev.log 2>&1 &
    eventually grep -q 'source ' dev.log
}

# Runs the README's tour, in which only one command must fail. The arguments go before the shell.
check_tour() {
    "$@" bash -c "trap 'echo failed: \$BASH_COMMAND' ERR; $(block README.md 'A tour')" >tour.log 2>&1
    [ "$(grep -c '^attack at dawn' tour.log)" = 1 ] || fail "the tour did not decrypt once: $(cat tour.log)"
    [ "$(grep '^failed:' tour.log)" = 'failed: strongroom decrypt plan.sealed' ] || fail "the tour: $(cat tour.log)"
}
