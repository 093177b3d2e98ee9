package consensus

import (
	"errors"
	"os"
	"sync/atomic"
	"syscall"
	"testing"
)

func smallReserve(dir string) *reserve {
	cfg := quietConfig(dir).withDefaults()
	cfg.SegmentBytes = 64 << 10
	return openReserve(cfg)
}

func failingAllocator(err error) allocator {
	return func(*os.File, int64, int64) error { return err }
}

// refill updates the reserve as the group's upkeep does, and returns the disk's space.
func refill(t *testing.T, g *Group) DiskSpace {
	t.Helper()
	g.files.reserve.fill(0)
	space, err := g.Disk()
	if err != nil {
		t.Fatal(err)
	}
	return space
}

// A cell rejects jobs while space is missing, so that must depend on the free space alone.
func TestReserveWithoutPreallocation(t *testing.T) {
	t.Parallel()
	const plenty, little = 1 << 30, 1 << 10
	for _, cause := range []error{
		errors.ErrUnsupported, syscall.EOPNOTSUPP, syscall.ENOSYS, syscall.EPERM, syscall.EINVAL,
	} {
		t.Run(cause.Error(), func(t *testing.T) {
			var free atomic.Int64
			free.Store(plenty)
			cfg := crashConfig(logDir(t))
			cfg.allocate = failingAllocator(cause)
			cfg.FreeBytes = func(string) (int64, error) { return free.Load(), nil }
			g := openGroup(t, cfg, newLedger())
			defer closeGroup(t, g)

			for _, bytes := range []int64{plenty, little, plenty} {
				free.Store(bytes)
				space, full := refill(t, g), bytes == little
				if (space.Missing > 0) != full || g.files.reserve.short.Load() != full ||
					space.Free+space.Reserved != bytes {
					t.Errorf("with %d bytes free: %+v", bytes, space)
				}
			}
		})
	}
}

func TestExceededQuotaLeavesNoFreeSpace(t *testing.T) {
	t.Parallel()
	var raised atomic.Bool
	cfg := crashConfig(logDir(t))
	cfg.allocate = func(*os.File, int64, int64) error {
		if raised.Load() {
			return nil
		}
		return syscall.EDQUOT
	}
	g := openGroup(t, cfg, newLedger())
	defer closeGroup(t, g)

	if space := refill(t, g); space.Free > 0 || space.Missing == 0 {
		t.Errorf("over the quota: %+v", space)
	}
	raised.Store(true)
	if space := refill(t, g); space.Free == 0 || space.Missing > 0 {
		t.Errorf("after the quota was raised: %+v", space)
	}
}
