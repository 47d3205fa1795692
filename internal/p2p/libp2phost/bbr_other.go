//go:build !linux

package libp2phost

// selectBBR does nothing: only Linux has this socket option.
func selectBBR(uintptr) {}
