//go:build !linux

package server

func lowerPriority() {}
