package wire

import (
	"maps"
	"net/http"
	"reflect"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func TestEveryProcedureHasARow(t *testing.T) {
	rest := maps.Collect(Procedures())
	for file := range func(yield func(protoreflect.FileDescriptor) bool) {
		protoregistry.GlobalFiles.RangeFilesByPackage("fairlead.v1", yield)
	} {
		for i := range file.Services().Len() {
			s := file.Services().Get(i)
			for j := range s.Methods().Len() {
				path := "/" + string(s.FullName()) + "/" + string(s.Methods().Get(j).Name())
				if _, ok := Lookup(path); !ok {
					t.Errorf("%s has no row: add one to table.go", path)
				}
				delete(rest, path)
			}
		}
	}
	for path := range rest {
		if !strings.HasPrefix(path, "/grpc.") {
			t.Errorf("%s has a row but is not in the schema", path)
		}
	}
}

func TestRowsAreConsistent(t *testing.T) {
	for path, p := range Procedures() {
		for problem, found := range map[string]bool{
			"does not say who serves it":      p.ServedBy == 0,
			"is internal but names no role":   p.Internal() && len(p.AgentRoles) == 0,
			"is LeaderOnly but names no role": p.LeaderOnly && len(p.AgentRoles) == 0,
			"goes to a cell but needs no scope": (p.ServedBy == TenantCell ||
				p.ServedBy == NamedCell) && p.Scope == 0,
			"goes to a tenant's cell but does not follow its lanes": p.ServedBy == TenantCell &&
				(!p.ForTenant || p.Follows == FollowNone),
		} {
			if found {
				t.Errorf("%s %s", path, problem)
			}
		}
	}
}

func equal[T any](t *testing.T, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

// The literal values are those that the previous release sends.
func TestHeadersRoundTrip(t *testing.T) {
	tenant, err := DecodeTenant(EncodeTenant("acme"))
	equal(t, []any{tenant, err}, []any{cell.TenantID("acme"), nil})

	caller := cell.Caller{
		Key: "k1", Tenant: "acme", Named: true, Permissions: []cell.Permission{read},
	}
	text, err := EncodeCaller(caller)
	equal(t, err, nil)
	decoded, err := DecodeCaller(text)
	equal(t, []any{decoded, err}, []any{caller, nil})

	equal(t, EncodeEpochs([2]cell.Epoch{3, 0}), "3,0")
	epochs, err := DecodeEpochs("3,0")
	equal(t, []any{epochs, err}, []any{[2]cell.Epoch{3, 0}, nil})

	equal(t, EncodeRefusal(7, time.Millisecond), "7;1000000")
	jobs, certain := DecodeRefusal("7;1000000")
	equal(t, []any{jobs, certain}, []any{int64(7), time.Millisecond})

	rows := DecodeRefused(EncodeRefused([]*fairleadv1.RefusalCount{{Reason: "R", Count: 2}}))
	equal(t, []any{len(rows), rows[0].GetReason(), rows[0].GetCount()}, []any{1, "R", int64(2)})

	equal(t, EncodeHits(map[tenancy.Limit]int64{tenancy.LimitRequestRate: 4}), "request_rate=4")
	hits := map[string]int64{}
	DecodeHits("request_rate=4&unknown=1", func(limit string, n int64) { hits[limit] = n })
	equal(t, hits, map[string]int64{"request_rate": 4})

	for value, r := range map[string]Redirect{
		"moving;interactive;2": {Location: LaneMoving, Class: cell.ClassInteractive, Epoch: 2},
		"behind;batch;0":       {Location: LaneBehind, Class: cell.ClassBatch},
		"moved;any;9": {
			Location: LaneMoved, Epoch: 9, Tenants: []cell.TenantID{"a,b", "c"},
		},
	} {
		h := http.Header{}
		EncodeRedirect(h, r)
		equal(t, h.Get(HeaderLane), value)
		got, ok := DecodeRedirect(h)
		equal(t, []any{got, ok}, []any{r, true})
	}
}

func TestMalformedHeadersAreRejected(t *testing.T) {
	for _, value := range []string{"1", "1,", "1,2,3", "-1,2", "a,b"} {
		if _, err := DecodeEpochs(value); err == nil {
			t.Errorf("DecodeEpochs accepted %q", value)
		}
	}
	for _, value := range []string{"", "here;any;1", "moved", "moved;bulk;1", "moved;any;x"} {
		if _, ok := DecodeRedirect(http.Header{HeaderLane: {value}}); ok {
			t.Errorf("DecodeRedirect accepted %q", value)
		}
	}
	for _, value := range []string{"", "!", "e30"} { // the last is {}
		if _, err := DecodeCaller(value); err == nil {
			t.Errorf("DecodeCaller accepted %q", value)
		}
	}
}

func TestConversionsRoundTrip(t *testing.T) {
	for _, class := range cell.Classes() {
		got, err := ParseClass("class", Class(class))
		equal(t, []any{got, err}, []any{class, nil})
	}
	for _, at := range []cell.Instant{0, 1_800_000_000_000_000_001} {
		got, err := ParseTime("time", Time(at))
		equal(t, []any{got, err}, []any{at, nil})
	}
	for _, d := range []time.Duration{0, time.Hour + 1} {
		got, err := ParseDuration("delay", Duration(d))
		equal(t, []any{got, err}, []any{d, nil})
	}
	policy := tenancy.TenantPolicy{Tenant: "acme", Weight: 3, Epoch: 2, RunningMax: 9}
	got, err := ParsePolicy("policy", PolicyMessage(policy))
	equal(t, []any{got, err}, []any{policy, nil})
}
