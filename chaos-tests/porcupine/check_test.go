package main

import (
	"fmt"
	"strings"
	"testing"
)

// line returns an operation on the key "k" that takes 5 ns.
func line(called int, action, outcome string) string {
	const format = `{"key":"k","action":%s,"called":%d,"returned":%d,"outcome":%s}` + "\n"
	return fmt.Sprintf(format, action, called, called+5, outcome)
}

func described(phase string, primary int) string {
	return fmt.Sprintf(`{"ok":{"key":{"phase":%q,"primary":%d}}}`, phase, primary)
}

func TestOnlyLinearizableHistoriesAreOk(t *testing.T) {
	const used, denied = `{"ok":{"used":{"version":1}}}`, `{"refused":"wrong_state"}`
	decrypt := func(called int, outcome string) string { return line(called, `{"decrypt":1}`, outcome) }
	read := func(called, primary int) string { return line(called, `"describe"`, described(enabled, primary)) }
	create := line(0, `"create"`, described(enabled, 1))
	disable := line(10, `"disable"`, described(disabled, 1))
	disableVersion := line(10, `{"disable_version":1}`, `{"ok":"done"}`)
	schedule := line(10, `"schedule_destruction"`, described(scheduled, 1))
	maybeRotate := line(20, `"rotate"`, `"unknown"`)
	for _, test := range []struct{ name, history, want string }{
		{"decrypt during a disable", disable + decrypt(12, used), "ok"},
		{"decrypt after a disable", disable + decrypt(20, used), "illegal"},
		{"denial during a disable", decrypt(5, denied) + disable, "ok"},
		{"denial before a disable", decrypt(4, denied) + disable, "illegal"},
		{"denial without a disable", decrypt(20, denied), "illegal"},
		{"disabled version is denied", disableVersion + decrypt(20, denied), "ok"},
		{"disabled version encrypts", disableVersion + line(20, `"encrypt"`, used), "illegal"},
		{"cancelling disables", schedule + line(20, `"cancel_destruction"`, described(disabled, 1)), "ok"},
		{"enable before cancelling", schedule + line(20, `"enable"`, described(enabled, 1)), "illegal"},
		{"unknown write is never applied", maybeRotate + read(30, 1), "ok"},
		{"unknown write is applied late", maybeRotate + read(30, 1) + read(40, 2), "ok"},
		{"unknown write is applied before its call", read(10, 2) + maybeRotate, "illegal"},
		{"unknown write is applied twice", maybeRotate + read(30, 3), "illegal"},
		{"unknown write is undone", maybeRotate + read(30, 2) + read(40, 1), "illegal"},
		{"outage", decrypt(10, `{"refused":"no_leader"}`) + decrypt(20, `"unknown"`), "ok"},
		{"failed write is applied", line(10, `"rotate"`, `{"refused":"no_leader"}`) + read(20, 2), "illegal"},
		{"lost key", decrypt(10, `{"refused":"not_found"}`), "illegal"},
		{"lost version", decrypt(10, `{"refused":"cryptographic_failure"}`), "illegal"},
		{"wrong plaintext", decrypt(10, `{"ok":{"wrong":"other bytes"}}`), "illegal"},
	} {
		keys, err := readHistory(strings.NewReader(create + test.history))
		if err != nil {
			t.Errorf("%s: %v", test.name, err)
		} else if got := checkKey(keys["k"]); got != test.want {
			t.Errorf("%s: got %s, want %s", test.name, got, test.want)
		}
	}
}

func TestMalformedHistoriesAreRejected(t *testing.T) {
	for _, history := range []string{
		line(0, `"sign"`, `"unknown"`),
		line(0, `"create"`, `{"ok":"signed"}`),
		`{"key":"k","action":"create"}`,
		`{"key":"k"`,
	} {
		if _, err := readHistory(strings.NewReader(history)); err == nil {
			t.Errorf("accepted %s", history)
		}
	}
}
