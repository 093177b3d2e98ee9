//go:build !unix

package identity

import "io/fs"

func mountedByRoot(fs.FileInfo) bool { return false }

func ownedByUser(fs.FileInfo) bool { return false }
