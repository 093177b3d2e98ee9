package sdk

import (
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/e2e/harness"
)

// TestCluster goes through a gateway, over TLS, to a cell for each language.
func TestCluster(t *testing.T) {
	harness.NeedCluster(t)
	t.Parallel()
	tenants := []string{"go", "python", "asyncio", "typescript"}
	cfg := harness.ClusterConfig{
		Control: 1, Cells: map[string]int{}, Tenants: tenants, Placed: map[string]string{},
	}
	for _, language := range tenants {
		cfg.Cells[language], cfg.Placed[language] = 1, language
	}
	cluster := harness.StartCluster(t, cfg)
	inEachLanguage(t, func(t *testing.T, language string) {
		start := func(key string, req request) *driver {
			req.Addr, req.Token = cluster.Addr(), string(cluster.ClientConfig(key).Token)
			return startDriver(t, language, req)
		}
		jobs, ca := numbered(100), cluster.CAFile()

		// On a busy machine, the handshake or the call can time out before the certificate arrives.
		timedOut := func(e event) bool {
			return e.Code == "deadline_exceeded" ||
				strings.Contains(e.Message, "TLS handshake timeout")
		}
		untrusting := request{Do: "submit", Jobs: jobs[:1], RetryFor: 0.1}
		deadline := time.Now().Add(patience)
		e := start(language, untrusting).finish()[0]
		for timedOut(e) && time.Now().Before(deadline) {
			e = start(language, untrusting).finish()[0]
		}
		if !strings.Contains(e.Message, "certificate") {
			t.Fatalf("without the cluster's authority: %+v", e)
		}

		w := start("worker", request{Do: "work", CAFile: ca, Cell: language})
		submitting := start(language, request{Do: "submit", CAFile: ca, Jobs: jobs})
		ids := accepted(t, len(jobs), submitting.finish())
		results := start(language, request{Do: "wait_all", CAFile: ca, IDs: ids}).finish()
		for i, j := range jobs {
			equal(t, "the job", results[i], event{ID: ids[i], State: "succeeded", Result: j.JSON})
		}
		equal(t, "the worker's exit code", w.Terminate(patience), 0)
	})
}
