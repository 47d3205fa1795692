// Package text groups the packages that read what people write, and hold the words of messages.
//
//   - actionlog: what commands have done to a testnet
//   - amount: durations, times, sizes, rates and shares
//   - auditlog: the lines of the audit log, and the outcomes of operations
//   - errkind: kinds of errors, for exit codes
//   - keytext, pemfile, textfile: keys, certificates and text files
//   - logline: the log lines that other code parses
//   - refusal: the codes with which a transaction is refused
//   - suggest: corrections and commands in error messages
//
// This package is for contributors, and has no code of its own.
package text
