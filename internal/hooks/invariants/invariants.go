// Package invariants lets the event world check the state of the dissemination cores. A running peer never does, since no
// message may end a process.
//
// Each core has a file invariants.go, in which an invariant is a function that reports whether it holds. It holds whenever the driver
// has carried out all effects. A check changes no state and draws no random number, so a run has the same trace with and without it.
//
// This package is for contributors.
package invariants

import (
	"fmt"
	"path"
	"reflect"
	"runtime"
)

// Enabled makes the event world check the invariants. Only tests set it, before they start a run.
var Enabled bool

// The checks of the public cores, which export no method for that. Each core sets its own, whose argument is a pointer to that core.
var Fresh, Spread, Catchup, Protocol func(core any) error

// Check returns an error with the name of the first invariant that does not hold for a state.
func Check[T any](state T, invariants ...func(T) bool) error {
	for _, holds := range invariants {
		if !holds(state) {
			name := runtime.FuncForPC(reflect.ValueOf(holds).Pointer()).Name()
			return fmt.Errorf("the invariant %s is broken", path.Base(name))
		}
	}
	return nil
}

// CheckEach calls Check for each of some states.
func CheckEach[T any](states []T, invariants ...func(T) bool) error {
	for _, state := range states {
		if err := Check(state, invariants...); err != nil {
			return err
		}
	}
	return nil
}

// All reports whether a condition holds for all elements of a list.
func All[T any](list []T, holds func(T) bool) bool {
	for _, x := range list {
		if !holds(x) {
			return false
		}
	}
	return true
}

// Sum adds up a number for each element of a list.
func Sum[T any](list []T, number func(T) int) (sum int) {
	for _, x := range list {
		sum += number(x)
	}
	return sum
}

// Ordered reports whether a relation holds between each element of a list and the next one.
func Ordered[T any](list []T, precedes func(a, b T) bool) bool {
	for i := 1; i < len(list); i++ {
		if !precedes(list[i-1], list[i]) {
			return false
		}
	}
	return true
}

// Distinct reports whether no two elements of a short list conflict.
func Distinct[T any](list []T, conflict func(a, b T) bool) bool {
	for i, b := range list {
		for _, a := range list[:i] {
			if conflict(a, b) {
				return false
			}
		}
	}
	return true
}

// Indexed reports whether a map has exactly the elements of a list, each under its key.
func Indexed[K, T comparable](list []T, index map[K]T, key func(T) K) bool {
	return len(index) == len(list) && All(list, func(x T) bool { return index[key(x)] == x })
}
