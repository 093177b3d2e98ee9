//go:build !unix

package identity

import "io/fs"

func lentByRoot(fs.FileInfo) bool { return false }
