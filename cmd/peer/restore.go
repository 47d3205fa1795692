package main

import (
	"archive/tar"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"grapevine/chain"
	"grapevine/cmd/internal/cli"
	"grapevine/durable"
	"grapevine/internal/homefile"
	"grapevine/internal/newhome"
)

func restoreCommand() *cobra.Command {
	var home string
	cmd := &cobra.Command{
		Use:   "restore BACKUP --home DIR",
		Short: "Make a home from a backup",
		Long: `Make a home from a directory that peer backup has written. The home must not exist yet, or be
empty. After an interruption, run the command again. A config.toml that exists is kept.

Make sure that the original does not run, and cannot start again: two peers with one key
disturb each other, and two orderers with one key can halt the network.`,
		Example: `  peer restore /mnt/backup/alice --home alice
  peer start --home alice`,
		Args: cobra.ExactArgs(1),
	}
	homeFlag(cmd, &home)
	out := cli.OutputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := checkHome(home); err != nil {
			return err
		}
		r := &restorer{from: args[0], home: home, bar: cli.NewProgress("restoring")}
		err := r.run(cmd)
		r.bar.End()
		if err != nil {
			return err
		}
		return out.Print(cmd, r.info, func(w io.Writer) {
			fmt.Fprintf(w, "peer\t%s\nbackup\tof %s, up to height %d\nnext\tpeer start --home %s\n", r.info.PeerID, r.info.Time, r.info.Height, cli.ShellQuoted(home))
		})
	}
	return cmd
}

// restorer makes a home from a backup. It writes the identity last, so that no peer can start with an incomplete home.
type restorer struct {
	from, home string
	bar        *cli.Progress
	info       backupInfo
}

func (r *restorer) run(cmd *cobra.Command) error {
	if err := errors.Join(newhome.CheckNotRoot(r.home), r.checkHome()); err != nil {
		return err
	}
	if err := r.eachFile(r.readInfo); err != nil {
		return err
	}
	if r.info.Version != backupVersion {
		return cli.CheckFailed(fmt.Errorf("%s has the format %d: this software reads format %d", filepath.Join(r.from, backupTar), r.info.Version, backupVersion))
	}
	if err := durable.MkdirAll(filepath.Join(r.home, homefile.Journal), 0o700); err != nil {
		return err
	}
	isKey := func(name string) bool { return name == keyFile }
	if err := r.eachFile(func(name string, content io.Reader) error {
		if isKey(name) || name == backupInfoFile {
			return nil
		}
		return r.writeFile(name, content)
	}); err != nil {
		return err
	}
	if err := r.restoreLedger(cmd); err != nil {
		return err
	}
	return r.eachFile(func(name string, content io.Reader) error {
		if !isKey(name) {
			return nil
		}
		return r.writeFile(name, content)
	})
}

// restoredFiles are the files of a home that a backup can have, besides the journal.
var restoredFiles = []string{genesisFile, configFile, homefile.Neighbours, homefile.Evidence, lockFile, keyFile}

// checkHome returns an error if the home has a peer, or other files than an interrupted restore leaves.
func (r *restorer) checkHome() error {
	entries, err := os.ReadDir(r.home)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return strings.TrimSuffix(e.Name(), durable.Unfinished) == keyFile }) {
		return cli.Refused(fmt.Errorf("home %s already belongs to a peer, and nothing was changed: name a new directory", r.home))
	}
	for _, e := range entries {
		name := strings.TrimSuffix(e.Name(), durable.Unfinished)
		isDir := name == homefile.Journal || name == ledgerDir || homefile.IsLitter(name)
		if !isDir && !slices.Contains(restoredFiles, name) {
			return cli.Refused(fmt.Errorf("home %s has other files (%s, …): name a new directory", r.home, e.Name()))
		}
	}
	return nil
}

// eachFile calls use for each file in home.tar.
func (r *restorer) eachFile(use func(name string, content io.Reader) error) error {
	file := filepath.Join(r.from, backupTar)
	f, err := os.Open(file)
	if errors.Is(err, fs.ErrNotExist) {
		return cli.NotFound(fmt.Errorf("%s is no backup, since it has no %s: name a directory that peer backup has written", r.from, backupTar))
	}
	if err != nil {
		return err
	}
	defer f.Close()
	for t := tar.NewReader(f); ; {
		h, err := t.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return cli.CheckFailed(fmt.Errorf("%s is damaged: %w", file, err))
		}
		isSegment := path.Dir(h.Name) == homefile.Journal && path.Ext(h.Name) == homefile.SegmentSuffix
		if !isSegment && h.Name != backupInfoFile && !slices.Contains(restoredFiles, h.Name) {
			return cli.CheckFailed(fmt.Errorf("%s has a file %q, which no backup has", file, h.Name))
		}
		if err := use(h.Name, t); err != nil {
			return err
		}
	}
}

func (r *restorer) readInfo(name string, content io.Reader) error {
	if name != backupInfoFile {
		return nil
	}
	raw, err := io.ReadAll(content)
	if err == nil {
		err = json.Unmarshal(raw, &r.info)
	}
	return err
}

// writeFile writes a file into the home. A config.toml that exists is kept, and one that is a link is written where it points: the Debian
// package has the settings in /etc.
func (r *restorer) writeFile(name string, content io.Reader) error {
	mode, to := fs.FileMode(0o600), filepath.Join(r.home, filepath.FromSlash(name))
	if name == genesisFile || name == configFile {
		mode = 0o644
	}
	if _, err := os.Lstat(to); name == configFile && err == nil {
		if to, err = newhome.ConfigPath(r.home); err != nil || to == "" {
			return err
		}
	}
	f, err := durable.Steps(nil).OpenFilled(to, func(w io.Writer) error {
		_, err := io.Copy(w, content)
		return err
	}, mode)
	if err != nil {
		return err
	}
	return f.Close()
}

// restoreLedger imports the blocks that belong to the backup.
func (r *restorer) restoreLedger(cmd *cobra.Command) error {
	if r.info.Height == 0 {
		return nil
	}
	files, err := findArchives([]string{r.from})
	if err != nil {
		return err
	}
	l, g, err := openHomeLedger(r.home)
	if err != nil {
		return err
	}
	i := &importer{ledger: l, to: r.info.Height, genesis: chain.AtGenesis(g), bar: r.bar}
	err = errors.Join(i.run(cmd.Context(), files), l.Close())
	if errors.Is(err, errTooFewBlocks) { // the ledger is still empty
		fmt.Fprintf(cmd.ErrOrStderr(), "the chain is not restored, so the peer will fetch it from other peers: %v\n", err)
		return nil
	}
	return err
}
