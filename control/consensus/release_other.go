//go:build !linux

package consensus

import "os"

// hold does nothing here, because some systems cannot delete an open file.
func (*reserve) hold(string) *os.File { return nil }

func (*reserve) release(file *os.File) {
	if file != nil {
		_ = file.Close() // nothing was written
	}
}
