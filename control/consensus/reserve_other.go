//go:build !linux

package consensus

import (
	"errors"
	"os"
)

// allocate is unsupported here, and merely extending a file reserves no space.
func allocate(*os.File, int64, int64) error { return errors.ErrUnsupported }
