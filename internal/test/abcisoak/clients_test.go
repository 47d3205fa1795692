package abcisoak

import (
	_ "embed"
	"encoding/hex"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/api"
	"grapevine/internal/files/homefile"
	"grapevine/internal/lab/cometbft"
	"grapevine/testnet/local"
)

// cosmJS is the release of CosmJS that is tested.
const cosmJS = "0.39.0"

var (
	//go:embed testdata/rpcclient/main.go
	goClient []byte
	//go:embed testdata/cosmjs.mjs
	jsClient []byte
)

// Unchanged client libraries use simd through the gateways of four orderers.
func TestSoakCosmosClients(t *testing.T) {
	c := newSDKChain(t, simd, 1, 6)
	program, err := cometbft.BuildClient(c.ctx, c.dir, goClient)
	must(t, err)
	run := func(name string, args ...string) {
		t.Helper()
		cmd := exec.CommandContext(c.ctx, name, args...)
		cmd.Dir = c.dir
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", name, err, out)
		}
	}
	run("npm", "install", "--no-audit", "--no-fund", "--ignore-scripts", "--prefix", c.dir, "@cosmjs/stargate@"+cosmJS, "@cosmjs/proto-signing@"+cosmJS)
	must(t, os.WriteFile(filepath.Join(c.dir, "cosmjs.mjs"), jsClient, 0o644))
	c.up(local.Config{Settings: withGateway()})
	urls, to := []string{c.url(0), c.url(1), c.url(2), c.url(3)}, c.accounts[5].address

	var key []int
	for _, b := range c.accounts[4].key.Serialize() {
		key = append(key, int(b))
	}
	chain, err := json.Marshal(object{"urls": urls, "chainID": chainID, "key": key, "to": to, "denom": denom})
	must(t, err)
	run("node", "--eval", `import("./cosmjs.mjs").then(m => m.check(JSON.parse(process.argv[1])))`, string(chain))

	for peer, url := range urls {
		if peer == len(urls)-1 { // the last peer gets a token, and no client reads there afterwards
			token, err := api.CreateToken(filepath.Join(c.net.Peers[peer].Home, homefile.Tokens), "wallet", "submit")
			must(t, err)
			url = strings.Replace(url, "://", "://token:"+token+"@", 1)
		}
		args := []string{url, urls[(peer+1)%len(urls)], chainID}
		for sequence, amount := range []int{1, 1, 1, 2 * funds, 1, 1} {
			args = append(args, hex.EncodeToString(c.accounts[peer].transfer(to, amount, uint64(sequence))))
		}
		run(program, args...)
	}
}
