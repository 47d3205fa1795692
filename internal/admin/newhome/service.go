package newhome

import (
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"

	"grapevine/internal/text/errkind"
)

// The service that the Debian package installs: see packaging/grapevine.service.
const (
	ServiceHome    = "/var/lib/grapevine"
	serviceUser    = "grapevine"
	servicePackage = "/var/lib/dpkg/info/grapevine.postinst" // a script that exists while the package is installed
)

// checkNotPackaged returns an error if home is the home of the service, and the service's package is installed. The package must
// create this directory: it sets the owner, and adds a link to the settings in /etc, which would otherwise have no effect.
func checkNotPackaged(home, serviceHome, packageScript string) error {
	if _, err := os.Stat(packageScript); err != nil || home != serviceHome {
		return nil
	}
	return errkind.Refusedf("the service's home %s has been deleted: create it again with sudo dpkg-reconfigure grapevine, and then repeat this command", home)
}

// CheckNotServiceHome returns an error if root starts a peer in the home of the service, since the service's user could not write
// the files that root creates there.
func CheckNotServiceHome(home string) error {
	return checkNotServiceHome(home, ServiceHome, serviceUser)
}

func checkNotServiceHome(home, serviceHome, serviceUser string) error {
	if !isRootInServiceHome(home, serviceHome, serviceUser) {
		return nil
	}
	return errkind.Refusedf("%s is the home of the service: start the service with systemctl start grapevine, or the peer with sudo -u %s peer start --home %[1]s", home, serviceUser)
}

// isRootInServiceHome reports whether root uses the home of the service. A directory with the same path and another owner, as in a
// container, is not this home.
func isRootInServiceHome(home, serviceHome, serviceUser string) bool {
	dir, err := os.Stat(home)
	if err != nil || os.Geteuid() != 0 || filepath.Clean(home) != serviceHome {
		return false // if the home does not exist, loading it returns the error
	}
	account, err := user.Lookup(serviceUser)
	if err != nil {
		return false // the service is not installed
	}
	stat, ok := dir.Sys().(*syscall.Stat_t)
	return ok && strconv.Itoa(int(stat.Uid)) == account.Uid
}

// CheckNotRoot returns an error if root writes into the ledger of the service. If the command were killed, the service could not write the
// files that root has created.
func CheckNotRoot(home string) error {
	if !isRootInServiceHome(home, ServiceHome, serviceUser) {
		return nil
	}
	return errkind.Refusedf("%s is the home of the service: run this command as its user, with sudo -u %s", home, serviceUser)
}
