package engine_test

import (
	"fmt"
	"reflect"
	"testing"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/cell/tenancy"
	"github.com/fairlead/fairlead/e2e/testenv"
)

// The bounds are size classes of Go's allocator: a word beyond one would cost every job 16 or 32
// bytes.
func TestRecordsKeepTheirSizeClass(t *testing.T) {
	job, progress := reflect.TypeFor[engine.Job]().Size(), reflect.TypeFor[engine.Progress]().Size()
	if job > 144 || progress > 256 {
		t.Errorf("a job uses %d bytes and its progress %d, want at most 144 and 256", job, progress)
	}
}

func TestIdleTenantsAreSmall(t *testing.T) {
	const tenants = 10_000
	c := newLargeState(t, 0)
	before := testenv.LiveHeap()
	for i := range tenants {
		id := cell.TenantID(fmt.Sprint("tenant-", i))
		c.apply(&engine.PolicyFact{
			Policy: tenancy.TenantPolicy{Tenant: id, Weight: 1000, Epoch: 1},
		})
	}
	each := (testenv.LiveHeap() - before) / tenants
	t.Logf("an idle tenant takes %d bytes", each)
	if each > 1100 || c.s.TenantCount() < tenants {
		t.Error("want every tenant stored, in at most 1,100 bytes each")
	}
}

func TestSpecKeepsItsSizeClass(t *testing.T) {
	if size := reflect.TypeFor[engine.Spec]().Size(); size > 192 {
		t.Errorf("a spec uses %d bytes, want at most 192, because every delayed job has one", size)
	}
}
