package newhome

import (
	"errors"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"grapevine/internal/text/errkind"
)

// Root cannot start a peer in the home of the service's user, and can in any other home.
func TestRootLeavesItToTheService(t *testing.T) {
	nobody, err := user.Lookup("nobody")
	if err != nil || os.Geteuid() != 0 {
		t.Skip("for root alone, where there is a user nobody")
	}
	home := t.TempDir()
	uid, _ := strconv.Atoi(nobody.Uid)
	if err := os.Chown(home, uid, -1); err != nil {
		t.Fatal(err)
	}
	if err := checkNotServiceHome(home+"/", home, "nobody"); !errors.Is(err, errkind.ErrRefused) || !strings.Contains(err.Error(), "sudo -u nobody") {
		t.Errorf("root may start the service's peer: %v", err)
	}
	for _, err := range []error{checkNotServiceHome(home, ServiceHome, "nobody"), checkNotServiceHome(home, home, "root"), checkNotServiceHome(home, home, "nobody-at-all")} {
		if err != nil {
			t.Errorf("in a home that is no service's root may not start: %v", err)
		}
	}
}

// If the service's home was deleted, the package has to create it again, with its owner and the link to its settings.
func TestPackageMakesTheServicesHome(t *testing.T) {
	dir := t.TempDir()
	script := filepath.Join(dir, "postinst")
	if err := checkNotPackaged(dir, dir, script); err != nil {
		t.Errorf("without a package: %v", err)
	}
	if err := os.WriteFile(script, nil, 0o644); err != nil {
		t.Fatal(err)
	}
	if err := checkNotPackaged(dir, ServiceHome, script); err != nil {
		t.Errorf("another home: %v", err)
	}
	if err := checkNotPackaged(dir, dir, script); !errors.Is(err, errkind.ErrRefused) || !strings.Contains(err.Error(), "sudo dpkg-reconfigure grapevine") {
		t.Errorf("the service's home is made without its settings in /etc: %v", err)
	}
}
