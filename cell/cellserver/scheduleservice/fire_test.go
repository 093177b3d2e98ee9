package scheduleservice

import (
	"context"
	"encoding/base64"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/cellserver"
	"github.com/fairlead/fairlead/cell/crypt"
	"github.com/fairlead/fairlead/cell/engine"
	"github.com/fairlead/fairlead/proto/schedulespec"
)

// The runner copies due schedules before it fires them. A deletion in between removes the tenant's
// encryption key.
func TestScheduleOfADeletedTenantLogsNoError(t *testing.T) {
	var logged strings.Builder
	cfg := cellserver.DefaultConfig("cell-a")
	cfg.Logger = slog.New(slog.NewTextHandler(&logged, &slog.HandlerOptions{Level: slog.LevelError}))
	cfg.Caller = func(context.Context) (cell.Caller, bool) { return cell.Caller{}, false }
	var err error
	cfg.MasterKeys, err = crypt.ParseRing(base64.StdEncoding.AppendEncode(nil, make([]byte, 32)))
	if err != nil {
		t.Fatal(err)
	}
	server, err := cellserver.New(cfg)
	if err != nil {
		t.Fatal(err)
	}

	created := cell.InstantOf(time.Unix(1_700_000_000, 0))
	stored := &storedSchedule{spec: cronSpec("@every 1h", 0), created: created}
	stored.Rule, _ = schedulespec.Rule(stored.spec, created)
	stored.Begin(created)
	err = New(server).stepSchedule(t.Context(), scheduleObject{
		lane: cell.Lane{Tenant: "deleted", Class: cell.ClassBatch},
		id:   "hourly",
		data: stored.change(created).Object.Data,
	})

	if !errors.Is(err, engine.ErrTenantUnknown) {
		t.Errorf("got %v, want %v", err, engine.ErrTenantUnknown)
	}
	if logged.Len() > 0 {
		t.Errorf("logged %q, want no error", logged.String())
	}
}
