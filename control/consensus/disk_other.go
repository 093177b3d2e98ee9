//go:build !unix

package consensus

import "errors"

// FreeBytes is unsupported here, so a full disk ends the process at the first failed write.
func FreeBytes(string) (int64, error) { return 0, errors.ErrUnsupported }
