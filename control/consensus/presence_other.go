//go:build !linux

package consensus

func (*place) sameInode() bool { return false }
