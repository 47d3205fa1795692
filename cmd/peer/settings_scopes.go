package main

import (
	"strings"

	"grapevine/cmd/internal/cli"
)

// scopesValue is the value of the setting api_client_scopes: a list whose items may have commas, as the names of many CAs do. Flags and
// variables write such a comma as \, and config.toml writes it as it is.
type scopesValue struct {
	cli.Value
	list *[]string
}

// hiddenComma replaces a comma while the list is split. No argument or variable can contain it.
const hiddenComma = "\x00"

// Set implements cli.Value.
func (v scopesValue) Set(text string) error {
	err := v.Value.Set(strings.ReplaceAll(text, `\,`, hiddenComma))
	for i, item := range *v.list {
		(*v.list)[i] = strings.ReplaceAll(item, hiddenComma, ",")
	}
	return err
}

// FromTOML implements cli.Value.
func (v scopesValue) FromTOML(in any) (string, error) {
	items, _ := in.([]any)
	for i, item := range items {
		if text, ok := item.(string); ok {
			items[i] = strings.ReplaceAll(text, ",", hiddenComma)
		}
	}
	return v.Value.FromTOML(in)
}
