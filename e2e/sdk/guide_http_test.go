package sdk

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/e2e/harness"
)

func TestHTTPGuideServesTwoCells(t *testing.T) {
	harness.NeedCluster(t)
	t.Parallel()
	command(t, "curl") // skips the test if the program is missing
	command(t, "jq")

	c := harness.StartCluster(t, harness.ClusterConfig{
		Control: 1, Cells: map[string]int{"cell-a": 1, "cell-b": 1},
		Tenants: []string{"a", "b"},
		Placed:  map[string]string{"a": "cell-a", "b": "cell-b"},
	})
	submitted := map[string]string{}
	for _, tenant := range []string{"a", "b"} {
		job, err := c.Client(tenant).Submit(t.Context(), client.Job{Operation: "invoice.print"})
		must(t, err)
		submitted[tenant] = job.ID
	}

	// The first example defines call. The last three register a worker, share it and run one job.
	examples := blocks(t, "docs/develop/http.md", "sh")
	_, call, _ := strings.Cut(examples[0], "\n")
	call, _, _ = strings.Cut(call, "call JobService")
	call = strings.Replace(call, "http://127.0.0.1:7700", c.Addr(), 1)
	recipe := examples[len(examples)-3:]
	script := slices.Concat([]string{call}, recipe, recipe[2:])

	cmd := command(t, "bash", "-e", "-c", strings.Join(script, ""))
	cmd.Dir = t.TempDir()
	cmd.Env = []string{
		"PATH=" + os.Getenv("PATH"), "CURL_CA_BUNDLE=" + c.CAFile(),
		"KEY=" + string(c.ClientConfig("worker").Token),
	}
	printed := output(t, cmd)

	for tenant, id := range submitted {
		job, err := c.Client(tenant).Get(t.Context(), id)
		must(t, err)
		if stateOf(job) != "succeeded" || job.GetAttempt() != 1 {
			t.Errorf("the job of %s is %v, and the recipe printed %s", tenant, job, printed)
		}
	}
	harness.Eventually(t, patience, "the worker is listed as shared", func() bool {
		return strings.Contains(c.CLI(nil, "worker", "list"), "(shared)")
	})
}
