// Package archive writes and reads archives: plain files with consecutive blocks of a chain. Each archive also has a chain summary of the
// chain before its first block. So whoever has the network's genesis can verify an archive by itself.
//
//	header │ summary │ block, seal │ block, seal │ … │ end: last height, its block ID, SHA-256
//
// Export, Verify and Import work with directories of such files, as the commands of peer ledger do.
//
// The package is for programs that keep or check a copy of a chain. docs/spec/formats.md specifies the format, and
// docs/spec/validity.md the verification. testdata/vectors.json has an example.
package archive
