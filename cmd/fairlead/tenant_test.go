package main

import (
	"os"
	"strings"
	"testing"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/control/state"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func TestApplySkipsSymlinkLoops(t *testing.T) {
	inEmptyDir(t)
	writeFile(t, "a.yaml", "quantum: 3000") // causes a warning each time that it is read
	if err := os.Symlink(".", "loop"); err != nil {
		t.Skip(err)
	}
	got := runCommand(t, "apply", "-f", ".")
	if n := strings.Count(got.stderr, "a.yaml: not applied"); n != 1 {
		t.Errorf("the file was read %d times, want once: %s", n, got.stderr)
	}
}

// A retained record is older than the chain, so it can only be checked against its own hash.
func TestAuditVerifyChecksRetainedRecords(t *testing.T) {
	previous := [32]byte{1}
	record := state.AuditRecord{Sequence: 7, Time: cell.InstantOf(fakeTime), Actor: "admin"}
	hash := record.Chain(previous)
	verify := func(actor string) result {
		retained := &pb.AuditRecord{
			Sequence: 7, Time: timestamppb.New(fakeTime), Actor: actor, Hash: hash[:],
			PreviousHash: previous[:],
		}
		useStubServer(t, &pb.ListAuditResponse{
			Records: []*pb.AuditRecord{{Sequence: 1000}, retained}, FirstSequence: 1001,
		})
		return runCommand(t, "audit", "verify")
	}
	verify("admin").want(failure.OK).wantStdout("1, each matching its own hash")
	verify("forged").want(failure.Failed, "broken at record 7")
}

func TestBudgetWarnsOfMisspelledResource(t *testing.T) {
	for limit, wantWarning := range map[string]bool{
		"100 Tokens/m": true, "5 token/s per key": true,
		"100 tokens/m": false, "100/s": false, "100 messages/s": false, "10 Tokens": false,
	} {
		t.Run(limit, func(t *testing.T) {
			useStubServer(t, &pb.GetBudgetResponse{Budget: &pb.Budget{Limit: limit}})
			got := runCommand(t, "budget", "get", "llm")
			if wantWarning {
				got.want(failure.OK, `write "tokens" in the limit`)
			} else {
				got.want(failure.OK).wantNo("Warning")
			}
		})
	}
}

func TestReservationWarnings(t *testing.T) {
	for name, c := range map[string]struct {
		own, all float64 // the slots reserved by this tenant, and by all tenants
		slots    int64   // of each class
		unit     string
		want     string // empty for no warning
	}{
		"fits":               {own: 4, all: 4, slots: 4},
		"too many":           {own: 500, slots: 4, want: "500 slots for batch jobs"},
		"too many together":  {own: 2, all: 5, slots: 4, want: "5 slots for batch jobs"},
		"only other tenants": {all: 5, slots: 4},
		"no workers":         {own: 2, all: 2},
		"tokens":             {own: 500, all: 500, slots: 4, unit: "tokens"},
	} {
		t.Run(name, func(t *testing.T) {
			tenant := &pb.Tenant{ReservationInteractive: 1, ReservationBatch: c.own}
			useStubServer(t, &pb.CreateTenantResponse{Tenant: tenant},
				&pb.GetStatusResponse{CostUnit: c.unit, Classes: []*pb.ClassStatus{
					{Class: pb.Class_CLASS_INTERACTIVE, Nominal: c.slots},
					{Class: pb.Class_CLASS_BATCH, Nominal: c.slots, Reserved: c.all},
				}})
			got := runCommand(t, "tenant", "create", "acme").want(failure.OK, c.want)
			if c.want == "" {
				got.wantNo("Warning")
			}
		})
	}
}
