// Reads the history format that chaos-tests/src/history.rs writes.

package main

import (
	"encoding/json"
	"fmt"
	"io"
)

// operation is one client request and its outcome.
type operation struct {
	Key              string
	Action           action
	Called, Returned int64
	Outcome          outcome
}

type action struct {
	name    string
	version int
}

type outcome struct {
	// kind is "unknown", "refused", or the type of a successful response: "key", "used", "done" or
	// "wrong".
	kind      string
	errorCode string
	Phase     string
	Primary   int
	Version   int
}

// readHistory groups a history's operations by key.
func readHistory(reader io.Reader) (map[string][]operation, error) {
	keys := map[string][]operation{}
	decoder := json.NewDecoder(reader)
	for line := 1; ; line++ {
		var op operation
		switch err := decoder.Decode(&op); {
		case err == io.EOF:
			return keys, nil
		case err != nil:
			return nil, fmt.Errorf("line %d: %w", line, err)
		case op.Action.name == "revoke_token" || op.Action.name == "revoke_binding":
			// Revoking a principal's access changes no key.
		case allowedPhases[op.Action.name] == nil:
			return nil, fmt.Errorf("line %d: model.go has no action %q", line, op.Action.name)
		case op.Outcome.kind == "" || op.Returned < op.Called:
			return nil, fmt.Errorf("line %d: an operation must return an outcome after its call", line)
		default:
			keys[op.Key] = append(keys[op.Key], op)
		}
	}
}

func (a *action) UnmarshalJSON(data []byte) (err error) {
	if a.name, data, err = enumVariant(data); err != nil || data == nil {
		return err
	}
	return json.Unmarshal(data, &a.version)
}

func (o *outcome) UnmarshalJSON(data []byte) (err error) {
	if o.kind, data, err = enumVariant(data); err != nil {
		return err
	}
	switch o.kind {
	case "ok":
		return o.UnmarshalJSON(data)
	case "refused":
		return json.Unmarshal(data, &o.errorCode)
	case "key", "used":
		// A new type has no UnmarshalJSON method, so it is decoded field by field.
		type fields outcome
		return json.Unmarshal(data, (*fields)(o))
	case "unknown", "done", "wrong":
		return nil
	}
	return fmt.Errorf("unsupported outcome %q", o.kind)
}

// enumVariant decodes a Rust enum, which serde writes as "name" or as {"name": content}.
func enumVariant(data []byte) (name string, content []byte, err error) {
	if json.Unmarshal(data, &name) == nil {
		return name, nil, nil
	}
	var object map[string]json.RawMessage
	if json.Unmarshal(data, &object) == nil && len(object) == 1 {
		for name, content := range object {
			return name, content, nil
		}
	}
	return "", nil, fmt.Errorf("expected a string or an object with one field, not %s", data)
}
