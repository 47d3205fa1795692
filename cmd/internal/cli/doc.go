// Package cli has the code that the command lines of all programs share: flag values, exit codes,
// output formats, progress bars, and the main function.
//
// This package is for contributors.
//
// A command writes data to standard output, as a table or with -o json as JSON. It writes progress and
// errors to standard error. The error that it returns determines the program's exit code:
//
//	Usage(err), NotFound(err), Refused(err), CheckFailed(err) … ──▶ ExitCode ──▶ Main
package cli
