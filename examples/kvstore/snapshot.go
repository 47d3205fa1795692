package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"grapevine/app"
)

var _ app.Snapshotter = (*store)(nil)

// view is a copy of a committed state.
type view struct {
	state  app.State
	values map[string]string
}

// Snapshot copies the state, since later blocks change it while the node writes the view. A store on disk would begin a read transaction.
func (s *store) Snapshot(context.Context) (app.Snapshot, error) {
	return view{s.state, maps.Clone(s.values)}, nil
}

// Write writes a heading, and a line for each key. It sorts the keys, because all replicas must write the same bytes.
func (v view) Write(_ context.Context, w io.Writer) error {
	if _, err := fmt.Fprintf(w, "%d %x %x %d\n", v.state.Height, v.state.Block[:], v.state.Hash, len(v.values)); err != nil {
		return err
	}
	for _, key := range slices.Sorted(maps.Keys(v.values)) {
		if _, err := fmt.Fprintln(w, key, v.values[key]); err != nil {
			return err
		}
	}
	return nil
}

// Release has nothing to free. A store on disk would end its read transaction.
func (view) Release() {}

// Restore replaces the state by what Write has written at some replica.
func (s *store) Restore(_ context.Context, r io.Reader) error {
	lines := bufio.NewReader(r)
	restored := newStore()

	var id []byte
	var keys int
	if _, err := fmt.Fscanf(lines, "%d %x %x %d\n", &restored.state.Height, &id, &restored.state.Hash, &keys); err != nil {
		return err
	}
	copy(restored.state.Block[:], id)

	for range keys {
		line, err := lines.ReadString('\n')
		if err != nil {
			return err
		}
		key, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " ")
		restored.values[key] = value
	}

	*s = *restored
	return nil
}
