// Package access decides who a client of the API is, and which scope it has. It knows tokens and certificates, and no route.
//
// This package is for contributors.
package access

import (
	"fmt"
	"slices"
)

// Scope is what a client may do. Each scope includes the lower ones.
type Scope int

// The scopes, in ascending order.
const (
	None    Scope = iota // every client has it
	Read                 // the chain, the node's state and its metrics
	Submit               // transactions, and requests that administrators have signed
	Operate              // what changes the node, or is signed by it
)

var scopeNames = []string{"none", "read", "submit", "operate"}

// String returns the scope's name.
func (s Scope) String() string { return scopeNames[s] }

// ParseScope returns the scope with a name, other than None.
func ParseScope(name string) (Scope, error) {
	if i := slices.Index(scopeNames, name); i > 0 {
		return Scope(i), nil
	}
	return None, fmt.Errorf("scope %.20q: want read, submit or operate", name)
}
