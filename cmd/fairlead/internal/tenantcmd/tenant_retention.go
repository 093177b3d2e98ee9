package tenantcmd

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// retentionTimeout is short, because a tenant's settings must be readable while its cell is down.
const retentionTimeout = time.Second

// retentionPairs describes how long the tenant's finished jobs are actually kept.
func retentionPairs(ctx context.Context, a *cli.App, s *cli.Session, id string) []output.Pair {
	const key = "Retention reached"
	if !s.Out.Human() {
		return nil
	}
	ctx, cancel := context.WithTimeout(cli.ForTenant(ctx, cell.TenantID(id)), retentionTimeout)
	defer cancel()
	usage, err := s.Usage.GetUsage(ctx, &fairleadv1.GetUsageRequest{})
	if err != nil {
		return []output.Pair{{Key: key, Value: "unknown"}}
	}
	var pairs []output.Pair
	describe := func(jobs string, e *fairleadv1.Evictions) {
		if e != nil {
			pairs = append(pairs, output.Pair{Key: key, Value: fmt.Sprintf(
				"%s for %s jobs; %s evicted early, last at %s",
				display.Duration(e.GetRetention().AsDuration()), jobs, display.Number(e.GetJobs()),
				a.TimeWithAge(e.GetLastTime()))})
		}
	}
	for _, c := range usage.GetClasses() {
		class := strings.ToLower(strings.TrimPrefix(c.GetClass().String(), "CLASS_"))
		describe(class, c.GetEvicted())
		describe("failed "+class, c.GetEvictedFailed())
	}
	if pairs == nil {
		return []output.Pair{{Key: key, Value: "in full"}}
	}
	return pairs
}
