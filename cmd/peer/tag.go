package main

import (
	"fmt"
	"io"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"

	"grapevine/api/apipb"
	"grapevine/cmd/internal/cli"
	"grapevine/node"
)

func tagCommand() *cobra.Command {
	cmd := cli.Group("tag", "Change the tags that a running peer publishes",
		"  peer tag set role=gateway zone=eu-1\n  peer tag unset zone\n  peer members --tag role=gateway", tagSetCommand(), tagUnsetCommand())
	cmd.Long = `Tags are key-value pairs that a member publishes to all others. peer members shows them.
A change by these commands lasts until the peer stops. For lasting tags, change the setting
tags, and send the peer SIGHUP.`
	return cmd
}

func tagSetCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "set KEY=VALUE...",
		Short: "Set tags of a peer until it stops",
		Long: `Set tags of a peer until it stops, and show all of its tags. For lasting tags, use the
setting tags.

A peer can have 16 tags, of 512 bytes together. A key has up to 32 lower-case letters,
digits, dots, hyphens and underscores, and a value up to 255 bytes of text. The value of the
tag name has the form of a key, and appears beside the peer ID.`,
		Example: "  peer tag set role=gateway zone=eu-1\n  peer tag set --peer 3 name=carol",
		Args:    cobra.MinimumNArgs(1),
	}
	at, out := targetFlags(cmd), cli.OutputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		set, err := parseTags(args)
		if err != nil {
			return cli.Usage(err)
		}
		return changeTags(cmd, at, out, set, nil)
	}
	return cmd
}

func tagUnsetCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "unset KEY...",
		Short:   "Remove tags of a peer until it stops",
		Example: "  peer tag unset role zone\n  peer tag unset --peer 3 name",
		Args:    cobra.MinimumNArgs(1),
	}
	at, out := targetFlags(cmd), cli.OutputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		for _, key := range args {
			if strings.Contains(key, "=") || !utf8.ValidString(key) {
				return cli.Usagef("tag %q: want only its key, such as role", key)
			}
		}
		return changeTags(cmd, at, out, nil, args)
	}
	return cmd
}

// changeTags changes the tags of a node, and prints the result.
func changeTags(cmd *cobra.Command, at *target, out *cli.Output, set map[string]string, remove []string) error {
	client, err := at.dial()
	if err != nil {
		return err
	}
	defer client.Close()
	got, err := client.SetTags(cmd.Context(), set, remove...)
	switch {
	case connect.CodeOf(err) == connect.CodeInvalidArgument:
		return cli.Usage(err)
	case connect.CodeOf(err) == connect.CodeUnimplemented:
		return cli.Refused(fmt.Errorf("the node at %s is of a release without tags: upgrade it", client.Addr()))
	case err != nil:
		return err
	}
	return printMessage(out, cmd, got, func(w io.Writer) {
		for _, text := range tagTexts(got.Tags) {
			fmt.Fprintln(w, text)
		}
	})
}

// parseTags parses and checks tags of the form KEY=VALUE. Of several with one key, the last counts.
func parseTags(list []string) (map[string]string, error) {
	tags := map[string]string{}
	for _, text := range list {
		key, value, found := strings.Cut(text, "=")
		if !found {
			return nil, fmt.Errorf("tag %q: want KEY=VALUE, such as role=gateway", text)
		}
		tags[key] = value
	}
	return tags, node.CheckTags(tags)
}

// tagsValue is the value of the setting tags: a list that parseTags accepts.
type tagsValue struct {
	cli.Value
	list *[]string
}

// Set implements cli.Value.
func (v tagsValue) Set(text string) error {
	if err := v.Value.Set(text); err != nil {
		return err
	}
	_, err := parseTags(*v.list)
	return err
}

// tags returns the tags of the settings.
func (s *settings) tags() map[string]string {
	tags, _ := parseTags(s.Tags) // tagsValue has checked them
	return tags
}

// warnOfRepeatedTags logs each item of the setting tags that a later one overrides. That is no error, since earlier releases accepted it.
func (s *settings) warnOfRepeatedTags(logger *slog.Logger) {
	tags := s.tags()
	for _, text := range s.Tags {
		if key, value, _ := strings.Cut(text, "="); tags[key] != value {
			logger.Warn("a tag is set twice: the last value counts", "key", key, "ignored", value)
		}
	}
}

// tagChanges returns what has to be set and removed to get from some tags to others.
func tagChanges(from, to map[string]string) (set map[string]string, remove []string) {
	set = maps.Clone(to)
	for key, old := range from {
		if value, found := to[key]; !found {
			remove = append(remove, key)
		} else if value == old {
			delete(set, key)
		}
	}
	return set, remove
}

// tagTexts returns tags as KEY=VALUE, sorted. A value that could be taken for several tags is quoted.
func tagTexts(tags map[string]string) (texts []string) {
	for _, key := range slices.Sorted(maps.Keys(tags)) {
		value := tags[key]
		if quoted := strconv.Quote(value); strings.Contains(value, " ") || quoted != `"`+value+`"` {
			value = quoted
		}
		texts = append(texts, key+"="+value)
	}
	return texts
}

// tagsCell returns the cell of the column TAGS. It omits the name, which has a column of its own, and the node's own tags.
func tagsCell(m *apipb.Member) string {
	tags := maps.Clone(m.Tags)
	maps.DeleteFunc(tags, func(key, _ string) bool {
		return key == node.NameTag && m.Name != "" || strings.HasPrefix(key, node.ReservedTagPrefix)
	})
	return strings.Join(tagTexts(tags), " ")
}

// withTags returns the members that match all filters. A filter is KEY=VALUE, or KEY for any value.
func withTags(members []*apipb.Member, filters []string) []*apipb.Member {
	return slices.DeleteFunc(members, func(m *apipb.Member) bool {
		return slices.ContainsFunc(filters, func(filter string) bool {
			key, want, hasValue := strings.Cut(filter, "=")
			value, found := m.Tags[key]
			return !found || hasValue && value != want
		})
	})
}

// named returns a peer ID, after the member's name if it has one.
func named(id, name string) string {
	if name == "" {
		return id
	}
	return name + " (" + id + ")"
}
