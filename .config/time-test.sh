#!/usr/bin/env bash
# Runs one test for nextest. If TEST_TIMES names a file, appends a line to it: the exit status, the wall, user and
# system seconds, and the test's name. The CPU time includes the servers that the test started and waited for.
[[ -n ${TEST_TIMES:-} ]] || exec "$@"
TIMEFORMAT='%R %U %S'
exec 3>&1 4>&2
times=$({ time "$@" >&3 2>&4 3>&- 4>&-; } 2>&1)
status=$?
# Some locales write a decimal comma.
echo "$status ${times//,/.} $NEXTEST_BINARY_ID $NEXTEST_TEST_NAME" >>"$TEST_TIMES"
exit "$status"
