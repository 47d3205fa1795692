//go:build !linux

package badgerfiles

func growDescriptorTable(int) {}
