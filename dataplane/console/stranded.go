package console

import (
	"context"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// strandedNote counts the jobs that retries have left cancelled, for one tenant or for all. It is
// empty if there are none, or if they cannot be counted.
func strandedNote(ctx context.Context, v *visit, tenant string) string {
	count, more, err := countJobs(ctx, v, tenant, &pb.JobFilter{Stranded: true})
	if err != nil || count.GetJobs() == 0 {
		return ""
	}

	note := "Because a dependency had failed, " + atLeast(more) +
		display.Count(count.GetJobs(), "job stays", "jobs stay") + " cancelled."
	if v.customer() {
		return note
	}

	retry := display.Command("job retry --all-tenants --stranded")
	if tenant != "" {
		retry = display.Command("job retry --all --stranded", display.Flag("tenant", v.get("tenant")))
	}
	return note + " To finish that work, run: " + retry
}
