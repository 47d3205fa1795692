package main

import (
	"archive/tar"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"grapevine/api"
	"grapevine/block"
	"grapevine/cmd/internal/cli"
	"grapevine/durable"
	"grapevine/genesis"
	"grapevine/internal/dirglob"
	"grapevine/internal/homefile"
	"grapevine/node"
	"grapevine/ordering"
)

// A backup is a directory. It has the blocks as archives, and in home.tar everything else that a home needs, and backupInfo.
const (
	backupTar      = "home.tar"
	backupInfoFile = "backup.json"
)

// backupInfo is the content of backup.json, which is in home.tar.
type backupInfo struct {
	Version int    `json:"version"` // 1
	PeerID  string `json:"peer_id"`
	ChainID string `json:"chain_id"`
	Height  uint64 `json:"height"` // of the last block that belongs to the backup; the directory may have later ones
	Time    string `json:"time"`
}

const backupVersion = 1

func backupCommand() *cobra.Command {
	var home string
	cmd := &cobra.Command{
		Use:   "backup DIR --home HOME",
		Short: "Write a consistent backup of a peer, which may be running",
		Long: `Write everything that belongs to a peer into a directory: its identity, settings, pending
transactions, the orderer's lock, and the chain. The peer may be running. Run the command
again with the same directory to update the backup. It then adds only new blocks.

The backup contains the peer's secret key. Keep it where nobody else can read it.`,
		Example: `  peer backup /mnt/backup/alice --home alice
  peer restore /mnt/backup/alice --home alice2`,
		Args: cobra.ExactArgs(1),
	}
	homeFlag(cmd, &home)
	out := cli.OutputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		s, flags := defaultSettings(), pflag.NewFlagSet("", pflag.ContinueOnError)
		s.addFlags(flags)
		cfg, err := loadHome(home, s, func() error { return s.load(flags, filepath.Join(home, configFile)) })
		if err != nil {
			return err
		}
		b := &backup{home: home, dir: args[0], cfg: cfg, self: genesis.PeerID(cfg.Key.Public()), bar: cli.NewProgress("backing up")}
		err = b.run(cmd.Context())
		b.bar.End()
		if err != nil {
			return err
		}
		return out.Print(cmd, b.info, func(w io.Writer) {
			fmt.Fprintf(w, "peer\t%s\nblocks\tup to height %d\nrestore it with\tpeer restore %s --home DIR\n", b.info.PeerID, b.info.Height, cli.ShellQuoted(b.dir))
		})
	}
	return cmd
}

// backup copies a home. The order ensures that the parts fit together, though the peer goes on meanwhile:
//
//  1. The journal. Each transaction that was acknowledged before is in it, or in a block that the ledger has already.
//  2. The orderer's lock, which names the last signed block.
//  3. The chain. The backup ends with the block in the lock, whatever later ones its archives have: otherwise the restored orderer would
//     take its lock for an old copy. If the ledger does not have this block yet, the orderer proposes it again.
//
// Home.tar replaces the last one only after the blocks have been written. So an interrupted backup leaves the last one valid.
type backup struct {
	home, dir string
	cfg       node.Config
	self      string // peer ID
	bar       *cli.Progress
	info      backupInfo
}

func (b *backup) run(ctx context.Context) error {
	from, closeSource, err := b.source(ctx)
	if err != nil {
		return err
	}
	if err := durable.MkdirAll(b.dir, 0o700); err != nil {
		return errors.Join(err, closeSource())
	}
	f, err := durable.Steps(nil).OpenFilled(filepath.Join(b.dir, backupTar), func(w io.Writer) error { return b.write(ctx, from, w) }, 0o600)
	if err == nil {
		err = f.Close()
	}
	return errors.Join(err, closeSource())
}

// source returns the chain of the running peer, or the ledger in the home if the peer does not run.
func (b *backup) source(ctx context.Context) (blockSource, func() error, error) {
	if b.cfg.API != "" {
		client := api.Dial(b.cfg.API)
		if status, err := client.Status(ctx); err == nil && status.PeerId == b.self {
			return nodeSource{client}, func() error { client.Close(); return nil }, nil
		}
		client.Close()
	}
	l, _, err := openHomeLedger(b.home)
	if err != nil {
		return nil, nil, fmt.Errorf("the peer does not answer at %q, and its ledger cannot be opened: %w", b.cfg.API, err)
	}
	return ledgerSource{l}, l.Close, nil
}

// write writes home.tar, and between its parts the blocks.
func (b *backup) write(ctx context.Context, from blockSource, w io.Writer) error {
	t := tar.NewWriter(w)
	if err := addJournal(t, filepath.Join(b.home, homefile.Journal)); err != nil {
		return err
	}
	to, err := b.addLock(ctx, from, t)
	if err != nil {
		return err
	}
	e := &exporter{from: from, dir: b.dir, maxBlocks: maxArchiveBlocks, bar: b.bar}
	if err := e.run(ctx); err != nil {
		return err
	}
	for _, name := range []string{genesisFile, configFile, homefile.Neighbours, homefile.Evidence, keyFile} {
		content, err := os.ReadFile(filepath.Join(b.home, name))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err == nil {
			err = addFile(t, name, content)
		}
		if err != nil {
			return err
		}
	}
	b.info = backupInfo{Version: backupVersion, PeerID: b.self, ChainID: b.cfg.Genesis.ChainID, Height: e.res.Height, Time: time.Now().UTC().Format(time.RFC3339)}
	if to > 0 {
		b.info.Height = min(to, e.res.Height)
	}
	info, err := json.MarshalIndent(b.info, "", "  ")
	if err != nil {
		return err
	}
	return errors.Join(addFile(t, backupInfoFile, append(info, '\n')), t.Close())
}

func addFile(t *tar.Writer, name string, content []byte) error {
	return copyFile(t, name, int64(len(content)), bytes.NewReader(content))
}

func copyFile(t *tar.Writer, name string, size int64, from io.Reader) error {
	if err := t.WriteHeader(&tar.Header{Name: name, Mode: 0o600, Size: size, ModTime: time.Now()}); err != nil {
		return err
	}
	_, err := io.CopyN(t, from, size)
	return err
}

// addJournal copies the journal of pending transactions. The peer may append to it, and replace files by new ones. A copy without the last
// writes is like a journal after a crash.
func addJournal(t *tar.Writer, dir string) error {
	files, err := openAll(dir)
	if err != nil {
		return err
	}
	defer closeAll(files)
	for _, f := range files {
		info, err := f.Stat()
		if err == nil {
			err = copyFile(t, homefile.Journal+"/"+filepath.Base(f.Name()), info.Size(), f)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// openAll opens all segments of a journal. If the peer deletes one meanwhile, others have replaced it, and openAll begins again. Files that
// are deleted after that can still be read.
func openAll(dir string) ([]*os.File, error) {
	for {
		names, err := dirglob.Match(dir, "*"+homefile.SegmentSuffix)
		if err != nil {
			return nil, err
		}
		var files []*os.File
		for _, name := range names {
			f, openErr := os.Open(name)
			if err = openErr; err != nil {
				break
			}
			files = append(files, f)
		}
		if err == nil {
			return files, nil
		}
		closeAll(files)
		if !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
	}
}

func closeAll(files []*os.File) {
	for _, f := range files {
		f.Close()
	}
}

// addLock copies the orderer's lock. It returns the height of the lock, up to which the chain belongs to the backup. Zero means the whole
// chain: the peer is not the only orderer, or it signs nothing since its ledger is ahead of the lock.
func (b *backup) addLock(ctx context.Context, from blockSource, t *tar.Writer) (to uint64, err error) {
	_, _, before, err := from.extent(ctx)
	if err != nil {
		return 0, err
	}
	raw, err := os.ReadFile(filepath.Join(b.home, lockFile))
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	if err == nil {
		err = addFile(t, lockFile, raw)
	}
	if err != nil {
		return 0, err
	}
	height, err := b.lockHeight(raw)
	if err != nil || height < before {
		return 0, err
	}
	return height, nil
}

// lockHeight verifies a copy of the lock, and returns its height.
func (b *backup) lockHeight(raw []byte) (uint64, error) {
	copied := filepath.Join(b.dir, lockFile+durable.Unfinished)
	if err := os.WriteFile(copied, raw, 0o600); err != nil {
		return 0, err
	}
	defer os.Remove(copied)
	return ordering.VerifyLock(copied, b.cfg.Genesis.ID(), block.Tip{ID: b.cfg.Genesis.ID()})
}
