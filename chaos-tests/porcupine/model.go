// The sequential specification of one key. Derive changes from docs/using/lifecycle.md and the
// server's rules. Copying from the Rust checker would copy its mistakes.

package main

import "slices"

// The states of a key. A run never reaches "destroyed", because destruction is delayed by 24 hours.
const (
	absent    = ""
	enabled   = "enabled"
	disabled  = "disabled"
	scheduled = "destruction_scheduled"
)

// allowedPhases lists the key states in which each action can succeed.
var allowedPhases = map[string][]string{
	"create":               {absent},
	"describe":             {enabled, disabled, scheduled},
	"encrypt":              {enabled},
	"decrypt":              {enabled},
	"rotate":               {enabled},
	"enable":               {enabled, disabled},
	"disable":              {enabled, disabled},
	"enable_version":       {enabled, disabled},
	"disable_version":      {enabled, disabled},
	"schedule_destruction": {enabled, disabled},
	"cancel_destruction":   {scheduled},
}

var readActions = []string{"describe", "encrypt", "decrypt"}

// keyErrors lists the error codes that depend on a key's state, unlike no_leader or forbidden.
var keyErrors = []string{"already_exists", "not_found", "wrong_state", "cryptographic_failure"}

type keyState struct {
	phase string
	// versions has one letter for each key version: e if it is enabled, d if it is disabled. The
	// last version is the primary. A string is immutable and comparable, as Porcupine requires.
	versions string
}

// apply returns the key's next state and the response of a correct server.
func (key keyState) apply(request action) (keyState, outcome) {
	if request.name == "encrypt" {
		request.version = len(key.versions)
	}
	if code := key.errorCode(request); code != "" {
		return key, outcome{kind: "refused", errorCode: code}
	}
	switch request.name {
	case "encrypt", "decrypt":
		return key, outcome{kind: "used", Version: request.version}
	case "enable_version":
		return key.withVersion(request.version, "e"), outcome{kind: "done"}
	case "disable_version":
		return key.withVersion(request.version, "d"), outcome{kind: "done"}
	case "create", "rotate":
		key = keyState{enabled, key.versions + "e"}
	case "enable":
		key.phase = enabled
	case "disable", "cancel_destruction":
		key.phase = disabled
	case "schedule_destruction":
		key.phase = scheduled
	}
	return key, outcome{kind: "key", Phase: key.phase, Primary: len(key.versions)}
}

// errorCode returns the error with which the request must fail, or "" if it must succeed.
func (key keyState) errorCode(request action) string {
	allowed := slices.Contains(allowedPhases[request.name], key.phase)
	usesVersion := request.name == "encrypt" || request.name == "decrypt"
	changesVersion := request.name == "enable_version" || request.name == "disable_version"
	versionExists := 1 <= request.version && request.version <= len(key.versions)
	switch {
	case !allowed && request.name == "create":
		return "already_exists"
	case !allowed && key.phase == absent:
		return "not_found"
	case !allowed:
		return "wrong_state"
	case changesVersion && !versionExists:
		return "not_found"
	case usesVersion && !versionExists:
		return "cryptographic_failure"
	case usesVersion && key.versions[request.version-1] == 'd':
		return "wrong_state"
	}
	return ""
}

func (key keyState) withVersion(version int, letter string) keyState {
	key.versions = key.versions[:version-1] + letter + key.versions[version:]
	return key
}
