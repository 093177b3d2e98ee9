package server

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"os"

	"github.com/fairlead/fairlead/cmd/fairlead/agent"
	"github.com/fairlead/fairlead/cmd/fairlead/agent/agentconfig"
	"github.com/fairlead/fairlead/cmd/fairlead/config/setting"
	"github.com/fairlead/fairlead/e2e/harness"
)

// runProfiledServer runs the equivalent of fairlead dev under a profiler.
func runProfiledServer(ctx context.Context, text json.RawMessage) error {
	var args harness.ProfiledArgs
	if err := json.Unmarshal(text, &args); err != nil {
		return err
	}
	stop, err := harness.Profile(args.Profile, "server")
	if err != nil {
		return err
	}
	if err := harness.RecordFlight(ctx, args.Profile); err != nil {
		return errors.Join(err, stop())
	}
	cfg := agent.DefaultConfig(args.Dir, args.Listen)
	cfg.SampleTenants = args.Tenants
	cfg.Logger = slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{
		Level: slog.LevelWarn,
	}))
	policy, faults := agentconfig.Dev{Policy: args.Policy}.ReadPolicy()
	if len(faults) > 0 {
		return errors.Join(&setting.FaultsError{Faults: faults}, stop())
	}
	cfg.Leader.Sched, cfg.Leader.Costing = policy.Sched, policy.Costing
	cfg.Objects = policy.Objects
	a, err := agent.Start(ctx, cfg)
	if err != nil {
		return errors.Join(err, stop())
	}
	return errors.Join(a.Wait(ctx), a.Close(), stop())
}
