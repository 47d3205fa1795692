package main

import (
	"grapevine/cmd/internal/cli"
	"grapevine/internal/app/abci"
)

// abciAddress is a text that is empty, or the address of an ABCI application.
type abciAddress struct{ cli.Value }

func (v abciAddress) Set(text string) error {
	if err := v.Value.Set(text); err != nil || v.String() == "" {
		return err
	}
	_, _, err := abci.ParseAddress(v.String())
	return err
}
