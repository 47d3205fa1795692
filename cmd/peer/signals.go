package main

// cleaningCommands are the commands for which the program waits after the first signal. Peer init decides that by itself.
var cleaningCommands = []string{
	// They stop processes, or leave them in a known state.
	"start", "testnet up", "testnet add", "testnet start", "testnet stop", "testnet kill", "testnet pause", "testnet resume", "testnet down",
	"testnet cut", "testnet link", "testnet heal", "testnet set",
	// They remove unfinished or temporary files, or close a ledger.
	"backup", "restore", "check", "ledger verify", "ledger export", "ledger import",
	// They finish files that belong together.
	"key new", "cert create", "token create", "token revoke", "provision network", "provision home", "reset", "ledger reset",
	// They report what was sent, and what was not.
	"tx submit", "tx sign", "tx load", "testnet submit", "testnet load",
	// A signal is their ordinary end.
	"block watch", "tx watch", "event watch", "testnet watch", "testnet logs",
}
