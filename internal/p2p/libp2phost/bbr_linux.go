package libp2phost

import "golang.org/x/sys/unix"

func selectBBR(socket uintptr) {
	_ = unix.SetsockoptString(int(socket), unix.IPPROTO_TCP, unix.TCP_CONGESTION, "bbr") // see preferBBR
}
