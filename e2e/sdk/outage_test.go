package sdk

import (
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protojson"

	"github.com/fairlead/fairlead/e2e/harness"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// throughOutage has submit send its jobs to a server that is down for 3 s after their first try,
// and checks that the SLO report blames the outage for all of them.
func (r *rig) throughOutage(submit func(addr string) (ids func() []string)) {
	const outage = 3 * time.Second

	r.operate("tenant", "update", "acme", "--slo", "interactive=95%,2s")
	r.work(request{})
	r.reaches(r.submit(numbered(1)...)[0], "succeeded")

	tried := make(chan struct{})
	try := sync.OnceFunc(func() { close(tried) })
	addr := r.proxy(func(c call) *answer {
		try()
		return c.forward()
	})

	r.server.Kill()
	accepted := submit(addr)
	<-tried
	harness.Pause(r, outage)
	r.server.Start()

	ids := accepted()
	for _, id := range ids {
		label := r.reaches(id, "succeeded").GetLabels()["fairlead.outage"]
		if d, err := time.ParseDuration(label); err != nil || d < outage-time.Second/2 {
			r.Fatalf("the outage delayed a job by %q, want at least %v", label, outage)
		}
	}

	var report fairleadv1.GetContractResponse
	out := r.operate("tenant", "contract", "acme", "-o", "json")
	must(r, protojson.Unmarshal([]byte(out), &report))
	late := 0
	for _, hour := range report.GetMissed() {
		late += int(hour.GetLate())
		equal(r, "the responsible side", hour.GetWhose(), "Ours")
	}
	if late < len(ids) {
		r.Errorf("%d jobs are late, want %d: %v", late, len(ids), &report)
	}
}

func retriesHideNoOutage(r *rig) {
	const n = 20
	r.throughOutage(func(addr string) func() []string {
		single := r.start(request{Do: "submit", Addr: addr, Jobs: numbered(n)})
		return func() []string { return accepted(r, n, single.finish()) }
	})
}

func retriesOfAListHideNoOutage(r *rig) {
	const n = 20
	r.throughOutage(func(addr string) func() []string {
		list := r.start(request{Do: "batch", Addr: addr, Jobs: numbered(n)})
		return func() []string { return accepted(r, n, list.finish()) }
	})
}

func TestTheCommandHidesNoOutage(t *testing.T) {
	harness.NeedSignals(t)
	t.Parallel()
	for name, arg := range map[string]string{"job": "echo", "bulk file": "--batch-file=-"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, "go")
			r.throughOutage(func(addr string) func() []string {
				var out strings.Builder
				cmd := command(r, harness.Binary(r), "job", "submit", "-o=name", arg)
				cmd.Env = []string{"FAIRLEAD_ADDR=" + addr, "FAIRLEAD_TOKEN=" + r.key("acme")}
				cmd.Stdin, cmd.Stdout = strings.NewReader(`{"operation": "echo"}`), &out
				must(r, cmd.Start())

				return func() []string {
					must(r, cmd.Wait())
					return []string{strings.TrimSpace(out.String())}
				}
			})
		})
	}
}
