package account

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"

	"grapevine/block"
	"grapevine/internal/test/testkit"
	"grapevine/testnet/local"
	"grapevine/testnet/report"
)

func line(second uint64, message, attrs string) string {
	at := time.Unix(1_000_000+int64(second), 0).Format(time.RFC3339)
	return fmt.Sprintf(`{"time":%q,"level":"INFO","msg":%q,%s}`+"\n", at, message, attrs)
}

// accepted returns the lines of some blocks. One is made each second.
func accepted(heights ...uint64) (lines string) {
	for _, h := range heights {
		lines += line(h, "block accepted", fmt.Sprintf(`"height":%d,"id":"%s","via":"push","producer":"p"`, h, block.ID{byte(h)}))
	}
	return lines
}

func gzipped(text string) string {
	var out bytes.Buffer
	w := gzip.NewWriter(&out)
	w.Write([]byte(text))
	w.Close()
	return out.String()
}

// write writes files, given by their names and contents, and returns their directory and paths.
func write(t *testing.T, files map[string]string) (dir string, paths []string) {
	dir = t.TempDir()
	for name, content := range files {
		paths = append(paths, filepath.Join(dir, name))
		testkit.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600))
	}
	slices.Sort(paths)
	return dir, paths
}

func readOnePeer(t *testing.T, files map[string]string) *Run {
	home, _ := write(t, files)
	return testkit.Must(ReadTestnet(home, []local.Peer{{Home: home}}, nil))
}

func TestRotatedAndCompressedFilesAreOneLog(t *testing.T) {
	r := readOnePeer(t, map[string]string{
		"peer.log.3.zst":       string(testkit.Must(zstd.NewWriter(nil)).EncodeAll([]byte(accepted(1)), nil)),
		"peer.log-20300101.gz": gzipped(accepted(2, 3)),
		"peer.log.1":           accepted(4),
		"peer.log":             strings.Repeat("\x00", 3<<20) + accepted(5),
		"peer.log.bak":         accepted(9),
	})
	if len(r.Blocks) != 5 || r.Gaps(0) != nil || r.Warnings != nil {
		t.Errorf("%d blocks, gaps %q, warnings %q: want five blocks", len(r.Blocks), r.Gaps(0), r.Warnings)
	}
}

func TestAnUnreadablePartOfALogIsNamed(t *testing.T) {
	whole := gzipped(accepted(1, 2))
	for name, content := range map[string]string{"peer.log.1.xz": "\xfd7zXZ\x00", "peer.log.1.gz": whole[:len(whole)/2]} {
		r := readOnePeer(t, map[string]string{name: content, "peer.log": accepted(3)})
		if len(r.At(3)) != 1 || len(r.Warnings) != 1 || !strings.Contains(r.Warnings[0], name) {
			t.Errorf("%s: %d blocks, warnings %q: want the last block, and the file's name", name, len(r.Blocks), r.Warnings)
		}
	}
}

func TestGapsHaveTheirCauses(t *testing.T) {
	start := line(0, "node started", `"height":0`)
	for _, c := range []struct {
		log     string
		reached uint64
		last    int
		want    string
		cause   Cause
	}{
		{start + accepted(1, 2, 2, 3), 3, 0, "", ""},
		{accepted(3), 3, 1, "", ""},
		{accepted(3), 3, 9, "1 of its 3 blocks", Truncated},
		{start + accepted(1, 2, 3), 5, 3, "1 of its 3 blocks", Omitted},
		{start + accepted(1, 3), 0, 0, "2 of its 3 blocks", Omitted},
		{"", 2, 0, "0 of its 2 blocks", Silent},
		{start + line(1, "beginning the chain at a snapshot", `"height":7`) + accepted(8), 8, 0, "1 of its 8 blocks", Snapshot},
		{start + line(1, "blocks accepted", `"from_height":1,"to_height":200`), 0, 0, "0 of its 200 blocks", Summarized},
	} {
		r := readOnePeer(t, map[string]string{"peer.log": c.log})
		r.Logs[0].Reached(c.reached)

		var want []string
		if c.want != "" {
			want = []string{"peer 0: the report has " + c.want + "; " + c.cause.Explanation()}
		}
		if got := r.Gaps(c.last); !slices.Equal(got, want) {
			t.Errorf("got %q, want %q, for\n%s", got, want, c.log)
		}
	}
}

func TestFilesOfOnePeerCountOnce(t *testing.T) {
	start := func(second uint64, id string) string {
		return line(second, "node started", fmt.Sprintf(`"peer":%q`, id))
	}
	for name, c := range map[string]struct {
		files           map[string]string
		peers, warnings int
	}{
		"rotated":           {map[string]string{"a.log.1.gz": gzipped(accepted(1)), "a.log": accepted(2), "b.log": accepted(1, 2)}, 2, 0},
		"the same ID":       {map[string]string{"monday": start(0, "a") + accepted(1), "friday": start(2, "a") + accepted(2)}, 1, 0},
		"numbered peers":    {map[string]string{"peer-1": accepted(1, 2), "peer-2": accepted(1, 2)}, 2, 0},
		"other IDs":         {map[string]string{"log.1": start(0, "a") + accepted(1), "log.2": start(2, "b") + accepted(2)}, 2, 0},
		"nothing in common": {map[string]string{"monday": accepted(1), "friday": accepted(2)}, 2, 1},
	} {
		_, paths := write(t, c.files)
		if r := testkit.Must(ReadFiles(paths)); len(r.Logs) != c.peers || len(r.Warnings) != c.warnings {
			t.Errorf("%s: %d peers, warnings %q: want %d peers, and %d", name, len(r.Logs), r.Warnings, c.peers, c.warnings)
		}
	}
}

func TestANewcomerIsKnownByAnyOfItsMarks(t *testing.T) {
	joined := time.Unix(1_000_002, 500).Format(time.RFC3339Nano)
	for name, log := range map[string]string{
		"its first start": line(2, "node started", fmt.Sprintf(`"joined":%q`, joined)) + accepted(3),
		"a later block":   strings.Replace(accepted(2), "}", `,"newcomer":true}`, 1) + accepted(3),
	} {
		_, paths := write(t, map[string]string{"founder": accepted(1, 2, 3), "newcomer": log})
		r := testkit.Must(ReadFiles(paths))
		for _, b := range r.Blocks {
			if got, want := r.Part(b, 1).WasMember, b.Height == 3; got != want {
				t.Errorf("%s: a member at block %d: %t, want %t", name, b.Height, got, want)
			}
		}
	}
}

func TestPeerThatBeganAtASnapshotLacksEarlierBlocks(t *testing.T) {
	r := readOnePeer(t, map[string]string{"peer.log": line(1, "beginning the chain at a snapshot", `"height":7`) + accepted(8)})
	if part := r.Part(&Block{Height: 3}, 0); part.Has || part.Unknown != Snapshot {
		t.Errorf("its part in block 3 is %+v", part)
	}
}

func TestAnEmptyLogIsAGapUnlessItsPeerHasNoBlock(t *testing.T) {
	full, _ := write(t, map[string]string{"peer.log": accepted(1, 2)})
	empty, _ := write(t, map[string]string{"peer.log": ""})
	r := testkit.Must(ReadTestnet(full, []local.Peer{{Home: full}, {Home: empty}}, nil))

	want := []string{"peer 1: the report has 0 of its 2 blocks; " + Silent.Explanation()}
	if got := r.Gaps(0); !slices.Equal(got, want) {
		t.Errorf("a stopped peer has the gaps %q, want %q", got, want)
	}

	r.Logs[1].Reached(0)
	if got := r.Gaps(0); got != nil {
		t.Errorf("a running peer without blocks has the gaps %q", got)
	}
}

func TestAReportCountsThoseWhoWereMembers(t *testing.T) {
	joins := line(2, "node started", fmt.Sprintf(`"joined":%q`, time.Unix(1_000_002, 500).Format(time.RFC3339Nano)))
	_, paths := write(t, map[string]string{"founder": accepted(1, 2, 3, 4), "newcomer": joins + accepted(2, 3)})
	r := testkit.Must(ReadFiles(paths))
	rows := r.Rows(r.Blocks)

	var table strings.Builder
	testkit.NoError(t, report.Report{Peers: 2, Blocks: rows}.WriteBlocks(&table, 0, report.Total{}))
	got := regexp.MustCompile(`\d/\d`).FindAllString(table.String(), -1)
	if want := []string{"1/1", "1/1", "2/2", "1/2"}; !slices.Equal(got, want) {
		t.Errorf("the table counts %q, want %q", got, want)
	}
	if rows[1].Peers != 2 || rows[1].Newcomers != 1 {
		t.Errorf("block 2 is %+v, want the newcomer among its peers", rows[1])
	}
}
