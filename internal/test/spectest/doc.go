// Package spectest has only tests. They hold the specification in docs/spec against the code: its constants, its tables of messages, and
// its test vectors. It is for contributors who change a format or the protocol.
//
// A number or a code span in the specification can be followed by a comment that names a constant expression of a package, as in
//
//	64 KiB<!--wire.MaxFrame-->
//
// TestConstants evaluates the expression, also if its constants are not exported. Cite only values on which implementations must agree.
// The table in docs/parameters.md cites its values in the same way.
//
// The flag -update rewrites the vectors, and -record records a new exchange between two nodes.
package spectest
