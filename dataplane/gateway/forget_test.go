package gateway

import (
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/proto/wire"
)

func TestDeletedTenantsAreForgotten(t *testing.T) {
	refusals := NewRefusals("gateway")
	rates, err := NewRates(1, 1, nil)
	if err != nil {
		t.Fatal(err)
	}
	now := time.Now()
	for _, id := range []cell.TenantID{"acme", "globex"} {
		refusals.count("REASON_"+string(id), "a message", id)
		rates.charge(now, id, 1000*unitBytes)
	}
	gone := func(id cell.TenantID) bool { return id == "acme" }
	refusals.Forget(gone)
	rates.Forget(gone)
	if rows := refusals.rows(); len(rows) != 1 || rows[0].GetTenant() != "globex" {
		t.Errorf("the rejections are %v", rows)
	}
	if rates.take(now, "acme", wire.Procedure{}, 0) != nil ||
		rates.take(now, "globex", wire.Procedure{}, 0) == nil {
		t.Errorf("the wrong tenant's requests still count")
	}
}
