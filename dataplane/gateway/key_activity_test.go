package gateway

import (
	"bytes"
	"slices"
	"strconv"
	"testing"

	"github.com/fairlead/fairlead/cell"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/wire"
)

func TestFloodsHideNoPlatformKey(t *testing.T) {
	var a KeyActivity
	submit, ended := wire.Procedure{Scope: cell.PermissionSubmit}, Secret("ended").Hash()
	a.Recognize([][]byte{ended[:]})

	const tenants = 3 * activityRowsMax
	for i := range tenants {
		id := strconv.Itoa(i)
		caller := cell.Caller{Key: id, Tenant: cell.TenantID(id)}
		a.noteInvalid(submit, Secret(id).Hash())
		a.noteValid(submit, caller, false)
		a.noteAuthorized(submit, caller)
	}
	a.noteInvalid(submit, ended)
	a.noteValid(submit, cell.Caller{Key: "platform"}, false)

	r := a.Report()
	if len(r.Rejections) != activityRowsMax+2 || len(r.Submitters) != activityRowsMax {
		t.Errorf("%d rejections and %d submitters", len(r.Rejections), len(r.Submitters))
	}
	isEnded := func(row *pb.KeyRejections) bool { return bytes.Equal(row.GetHash(), ended[:]) }
	if !slices.ContainsFunc(r.Rejections, isEnded) || !slices.Contains(r.UsedKeys, "platform") {
		t.Error("the first report lacks a platform key")
	}

	used := 0
	for ; len(r.UsedKeys) > 0; r = a.Report() {
		used += len(r.UsedKeys)
	}
	if used != tenants+1 {
		t.Errorf("%d of %d used keys were reported", used, tenants+1)
	}
}
