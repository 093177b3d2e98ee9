//go:build !linux

package consensus

import "os"

// hold holds nothing: some systems cannot delete a file that is open.
func (*reserve) hold(string) *os.File { return nil }

func (*reserve) release(*os.File) {}
