package controlserver

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/state"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/rejection"
)

func machineIn(t *testing.T, dir string) *Machine {
	t.Helper()
	m := OpenMachine(dir, slog.New(slog.DiscardHandler))
	t.Cleanup(func() {
		if err := m.Close(); err != nil {
			t.Error(err)
		}
	})
	return m
}

func longDecision(id cell.TenantID) string { return strings.Repeat(string(id)+" ", 100) }

// withHistory gives a machine 300 tenants with long decisions, and returns a server over it.
func withHistory(t *testing.T, m *Machine) *Server {
	t.Helper()
	now := time.Unix(1000, 0)
	s, err := newSingle(Config{
		Now: func() time.Time { return now }, Log: slog.New(slog.DiscardHandler), ClusterID: "x",
	}, &fakeLog{machine: m}, newFakePolicyStore(), m)
	if err != nil {
		t.Fatal(err)
	}
	err = s.ConfigureCells(t.Context())
	for i := range 300 {
		id := cell.TenantID(fmt.Sprint("t", i))
		_, created := s.propose(t.Context(), command.CreateTenant{Tenant: id, Time: s.instant()})
		_, placed := s.propose(t.Context(), command.Assign{
			Tenant: id, Cell: onlyCell, Decision: longDecision(id), Time: s.instant(),
		})
		err = errors.Join(err, created, placed)
	}
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// The state is the same whether the history is in memory, on disk, on a failing disk or restored
// from a snapshot. No replica leaves a file behind.
func TestHistoryOnDisk(t *testing.T) {
	dir := t.TempDir()
	memory, disk, late := NewMachine(), machineIn(t, dir), machineIn(t, dir)
	diskless := machineIn(t, filepath.Join(dir, "missing"))
	withHistory(t, memory)
	withHistory(t, diskless)
	s := withHistory(t, disk)
	var snapshot bytes.Buffer
	_, err := disk.View().WriteTo(&snapshot)
	size := int64(snapshot.Len())
	if err := errors.Join(err, late.Restore(&snapshot)); err != nil {
		t.Fatal(err)
	}
	for name, m := range map[string]*Machine{"disk": disk, "diskless": diskless, "late": late} {
		if m.View().Hash() != memory.View().Hash() {
			t.Errorf("%s has another state", name)
		}
		if m != diskless && m.history.end < size/2 {
			t.Errorf("%s has %d bytes on disk, of a snapshot of %d", name, m.history.end, size)
		}
	}
	x, err := s.Placement().ExplainPlacement(t.Context(),
		&fairleadv1.ExplainPlacementRequest{Tenant: "t7"})
	if err != nil || x.GetText() != longDecision("t7") {
		t.Errorf("%v, %v", x, err)
	}
	if files, err := os.ReadDir(dir); err != nil || len(files) > 0 {
		t.Errorf("%v, %v", files, err)
	}
}

// Damaged history appears in no response or snapshot, and does not stop the log.
func TestDamagedHistoryIsRejected(t *testing.T) {
	m := machineIn(t, t.TempDir())
	s, ctx := withHistory(t, m), t.Context()
	if _, err := m.history.file.WriteAt(make([]byte, m.history.end), 0); err != nil {
		t.Fatal(err)
	}
	_, errList := s.Audit().ListAudit(ctx, &fairleadv1.ListAuditRequest{PageSize: pageSizeMax})
	_, errExplain := s.Placement().ExplainPlacement(ctx,
		&fairleadv1.ExplainPlacementRequest{Tenant: "t7"})
	for _, err := range []error{errList, errExplain} {
		if rejection.From(err).GetReason() != reasonHistory {
			t.Error(err)
		}
	}
	if _, err := m.View().WriteTo(io.Discard); !errors.Is(err, errHistory) {
		t.Error(err)
	}
	_, err := s.Tenants().CreateTenant(ctx,
		&fairleadv1.CreateTenantRequest{Id: "next"})
	if err != nil {
		t.Error(err)
	}
}

// Only the slots of discarded texts are reused.
func TestHistoryReusesSlots(t *testing.T) {
	h := machineIn(t, t.TempDir()).history
	kept := map[string]state.Text{}
	const rounds, perRound, size = 20, 100, 1000
	for round := range rounds {
		for i := range perRound {
			text := fmt.Sprintf("%*d", size-i, round)
			if filed := h.Keep(text); i == round {
				kept[text] = filed
			}
		}
		for free, deadline := 0, time.Now().Add(time.Minute); free < perRound-1; {
			runtime.GC()
			if time.Now().After(deadline) {
				t.Fatalf("round %d: %d slots are free", round, free)
			}
			h.mu.Lock()
			free = len(h.free[historySlot{size: size}.sizeClass()])
			h.mu.Unlock()
		}
	}
	for want, filed := range kept {
		if got, err := filed.Read(); err != nil || got != want {
			t.Errorf("%q, %v", strings.TrimSpace(got), err)
		}
	}
	if most := int64(perRound+rounds) << 10; h.end > most {
		t.Errorf("the file has %d bytes, of at most %d", h.end, most)
	}
}

func TestAuditShowsTermsInWords(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.openCell("east", 100, nil)
		c.tenantIn("ash", nil)
		_, updated := c.Tenants().UpdateTenant(c.ctx, &fairleadv1.UpdateTenantRequest{
			Id: "ash", Terms: map[string]int64{"overflow": 2, "payload_bytes_max": 1024},
		})
		l, listed := c.Audit().ListAudit(c.ctx, &fairleadv1.ListAuditRequest{PageSize: 1})
		if err := errors.Join(updated, listed); err != nil {
			t.Fatal(err)
		}

		const want = "payload_bytes_max=1KiB overflow=sideline"
		if got := l.GetRecords()[0].GetDetail(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}
