package dump

import (
	"fmt"
	"strings"
	"testing"

	"github.com/fairlead/fairlead/cmd/fairlead/config/setting"
)

func TestADumpHasTheLatestLinesAndNoSecret(t *testing.T) {
	p := New("1", "agent", []setting.Value{
		{
			Key:   "tracing.endpoint",
			Value: "https://me:hush@traces.example/v1?key=hush", Source: "env",
		},
		{Key: "agent.worker-command", Value: "scale --token hush", Source: "env"},
		{Key: "worker.exec", Value: "hush"},
	})
	for i := range 2100 {
		fmt.Fprintf(p, "line %01000d\n", i)
	}
	fmt.Fprintf(p, "key=flk_%[1]s join=flj_%[1]s end\n", strings.Repeat("hush-", 9))
	resp, err := p.Dump(t.Context(), nil)
	log, settings := string(resp.GetFiles()["log.txt"]), string(resp.GetFiles()["config.txt"])
	if err != nil || strings.Contains(settings, "hush") ||
		!strings.Contains(settings, "example/v1") {
		t.Errorf("%s, %v", settings, err)
	}
	if len(log) > logBytesMax || !strings.HasPrefix(log, "line ") ||
		!strings.HasSuffix(log, "2099\nkey=flk_*** join=flj_*** end\n") {
		t.Errorf("%d bytes of log, which end in %q", len(log), log[max(0, len(log)-150):])
	}
}
