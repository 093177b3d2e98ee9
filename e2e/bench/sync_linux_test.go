package bench

import (
	"os"
	"syscall"
)

// datasync makes the data of f durable, without its timestamps.
func datasync(f *os.File) error {
	for {
		if err := syscall.Fdatasync(int(f.Fd())); err != syscall.EINTR {
			return err
		}
	}
}
