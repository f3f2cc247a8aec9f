// Command porcupine checks a chaos run's history for linearizability with Porcupine. It shares no
// code with the Rust checker, so that a mistake in either one shows up as a disagreement.
//
// Usage:
//
//	go run . history.jsonl
//
// It prints a JSON object that maps each key to "ok", "illegal", or "unknown" if the search timed
// out. The exit status is 0 whatever the verdicts are, and 1 if the history cannot be read.
package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "porcupine:", err)
		os.Exit(1)
	}
}

func run(arguments []string) error {
	if len(arguments) != 1 {
		return errors.New("expected one argument, the path of a history.jsonl")
	}
	file, err := os.Open(arguments[0])
	if err != nil {
		return err
	}
	defer file.Close()
	keys, err := readHistory(file)
	if err != nil {
		return fmt.Errorf("%s: %w", file.Name(), err)
	}
	verdicts := map[string]string{}
	for key, operations := range keys {
		verdicts[key] = checkKey(operations)
	}
	encoder := json.NewEncoder(os.Stdout)
	encoder.SetIndent("", "  ")
	return encoder.Encode(verdicts)
}
