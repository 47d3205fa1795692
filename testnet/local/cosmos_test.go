package local

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestApplicationGetsTheConfigOfAChainsHomeOnce(t *testing.T) {
	for name, want := range map[string]string{"config": "first", "peer-home": ""} {
		n := withApp(t, "true")
		dir := filepath.Join(t.TempDir(), name)
		n.AppConfig = configBeside(filepath.Join(dir, "genesis.json"))

		for _, text := range []string{"first", "second"} {
			err := errors.Join(os.MkdirAll(dir, 0o755), os.WriteFile(filepath.Join(dir, "config.toml"), []byte(text), 0o644))
			if err := errors.Join(err, n.prepareAppDir(n.Peers[0])); err != nil {
				t.Fatal(err)
			}
		}
		if got, _ := os.ReadFile(filepath.Join(n.Peers[0].App.Dir, "config", "config.toml")); string(got) != want {
			t.Errorf("from the directory %s, the application has got %q, want %q", name, got, want)
		}
	}
}

func TestApplicationKeepsThePortsOfItsServices(t *testing.T) {
	n := withApp(t, "true")
	a := &n.Peers[0].App
	if err := n.setAppCommand("{grpc}"); err != nil || a.GRPC == "" || a.REST != "" {
		t.Fatalf("the application is %+v: %v", a, err)
	}

	grpc := a.GRPC
	if err := n.setAppCommand("{grpc} {rest} {gateway}"); err != nil || a.REST == "" || a.REST == grpc {
		t.Fatalf("the application is %+v: %v", a, err)
	}
	if got, want := n.appCommandOf(n.Peers[0]), grpc+" "+a.REST+" "+n.Peers[0].API; got != want {
		t.Errorf("the command is %q, want %q", got, want)
	}
}

func TestTailHasTheCauseAboveAStackOrAUsage(t *testing.T) {
	for _, cause := range []string{"panic: no config.toml", "Error: unknown flag"} {
		path := filepath.Join(t.TempDir(), "log")
		if err := os.WriteFile(path, []byte("starting\n"+cause+strings.Repeat("\n\tmore", 100)), 0o644); err != nil {
			t.Fatal(err)
		}
		if got := tail(path, 0); !strings.HasPrefix(got, "  "+cause+"\n") {
			t.Errorf("the tail is:\n%s", got)
		}
	}
}
