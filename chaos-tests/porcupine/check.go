// Runs Porcupine on one key's operations. Successful writes are passed as they are. Two other kinds
// of operation need an encoding:
//
//   - A request with an unknown outcome may take effect at any later time or never, but Porcupine
//     must place every operation. Such a request therefore never returns, and a marker follows the
//     last real response. Placing the request after that marker means that it had no effect.
//   - A read or a rejected write is correct if the key had a matching state at any time between its
//     call and its return. It is passed as those two instants. Otherwise Porcupine would try every
//     subset of the concurrent reads, and time out with about 20 clients.

package main

import (
	"hash/maphash"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"
)

const timeoutPerKey = time.Minute

// The inputs of the model. A number is an index into the key's operations.
type (
	write        int
	readCall     int
	readReturn   int
	endOfHistory struct{}
)

type searchState struct {
	key keyState
	// unmatched lists the reads in progress whose outcome has not matched any state of the key yet.
	unmatched []int
	ended     bool
}

// checkKey returns "ok", "illegal" or "unknown" for a key that does not exist initially.
func checkKey(operations []operation) string {
	model := porcupine.Model{
		Init: func() any { return searchState{} },
		Step: func(state, input, _ any) (bool, any) {
			return state.(searchState).step(input, operations)
		},
		Equal: func(a, b any) bool { return a.(searchState).equal(b.(searchState)) },
		Hash:  func(state any) uint64 { return state.(searchState).hash() },
	}
	verdict := porcupine.CheckOperationsTimeout(model, encode(operations), timeoutPerKey)
	return strings.ToLower(string(verdict))
}

func encode(operations []operation) (history []porcupine.Operation) {
	add := func(input any, from, to int64) {
		history = append(history, porcupine.Operation{Input: input, Call: from, Return: to})
	}
	for index, op := range operations {
		// Doubling the timestamps puts a call before a return in the same nanosecond.
		called, returned := 2*op.Called, 2*op.Returned+1
		refused := op.Outcome.kind == "refused"
		switch {
		case refused && !slices.Contains(keyErrors, op.Outcome.errorCode):
			// The request had no effect, and its error says nothing about the key.
		case op.Outcome.kind == "unknown":
			add(write(index), called, math.MaxInt64)
		case refused || slices.Contains(readActions, op.Action.name):
			add(readCall(index), called, called)
			add(readReturn(index), returned, returned)
		default:
			add(write(index), called, returned)
		}
	}
	add(endOfHistory{}, math.MaxInt64, math.MaxInt64)
	return history
}

// step returns whether the input can come next, and the state after it.
func (state searchState) step(input any, operations []operation) (bool, searchState) {
	if state.ended {
		return true, state
	}
	matches := func(index int) bool {
		_, expected := state.key.apply(operations[index].Action)
		return operations[index].Outcome == expected
	}
	switch input := input.(type) {
	case endOfHistory:
		state.ended = true
	case readCall:
		if !matches(int(input)) {
			state.unmatched = append(slices.Clone(state.unmatched), int(input))
		}
	case readReturn:
		return !slices.Contains(state.unmatched, int(input)), state
	case write:
		op := operations[input]
		next, expected := state.key.apply(op.Action)
		// An unknown request that changes nothing can be placed after the end of the history
		// instead. Allowing it here too would double the search for each such request.
		if op.Outcome != expected && (op.Outcome.kind != "unknown" || next == state.key) {
			return false, state
		}
		state.key = next
		state.unmatched = slices.DeleteFunc(slices.Clone(state.unmatched), matches)
	}
	return true, state
}

func (state searchState) equal(other searchState) bool {
	return state.key == other.key && state.ended == other.ended &&
		slices.Equal(state.unmatched, other.unmatched)
}

var hashSeed = maphash.MakeSeed()

func (state searchState) hash() uint64 {
	hash := maphash.Comparable(hashSeed, state.key)
	for _, index := range state.unmatched {
		hash ^= maphash.Comparable(hashSeed, index)
	}
	return hash
}
