package abci

import (
	"bufio"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"net"
	"os"
	"strings"
)

// listenerID identifies a listening socket on this machine: a process that restarts listens on another. Zero means that it is not known.
type listenerID struct {
	Address uint64 // a hash; one process may listen at several addresses
	Socket  uint64 // a hash
}

// differs reports whether two sockets are known to have followed each other at one address.
func (l listenerID) differs(other listenerID) bool {
	return l.Address == other.Address && l.Socket != other.Socket
}

// identifyListener returns the socket that listens at an application's address, which has been resolved to remote. It needs no
// privileges, and no access to the other process.
func identifyListener(address string, remote net.Addr) listenerID {
	var socket string
	switch a := remote.(type) {
	case *net.UnixAddr: // bind creates the file anew
		if info, err := os.Stat(strings.TrimPrefix(address, "unix://")); err == nil {
			socket = fmt.Sprint(info.ModTime().UnixNano())
		}
	case *net.TCPAddr:
		boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
		if inodes := append(listeningInodes("tcp", a), listeningInodes("tcp6", a)...); err == nil && len(inodes) == 1 && a.IP.IsLoopback() {
			socket = string(boot) + inodes[0]
		}
	}
	if socket == "" {
		return listenerID{}
	}
	hash := func(text string) uint64 {
		sum := sha256.Sum256([]byte(text))
		return binary.BigEndian.Uint64(sum[:])
	}
	return listenerID{hash(remote.String()), hash(socket)}
}

// listeningInodes returns the sockets in a table of Linux that listen at the port of an address, on any IP address.
func listeningInodes(table string, a *net.TCPAddr) (inodes []string) {
	const local, state, inode, listening = 1, 3, 9, "0A" // columns, and a value
	f, err := os.Open("/proc/self/net/" + table)
	if err != nil {
		return nil
	}
	defer f.Close()
	port := fmt.Sprintf(":%04X", a.Port)
	lines := bufio.NewScanner(f)
	for lines.Scan(); lines.Scan(); { // the first line has the headings
		columns := strings.Fields(lines.Text())
		if len(columns) <= inode || columns[state] != listening { // listeners come first
			break
		}
		if strings.HasSuffix(columns[local], port) {
			inodes = append(inodes, columns[inode])
		}
	}
	return inodes
}
