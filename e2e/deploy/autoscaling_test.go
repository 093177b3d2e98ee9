package deploy

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"
)

// wantSteadyDemand evaluates a query on a cell that always wants 16 slots. They shift between the
// classes, as during a flood, and then the cell's leader changes.
func wantSteadyDemand(t *testing.T, query string) {
	t.Helper()
	const metric = `fairlead_slots_wanted{namespace="prod",cell="a",`
	input := []series{
		{metric + `instance="old",class="batch"}`, "15 8 14 stale"},
		{metric + `instance="old",class="interactive"}`, "1 8 2 stale"},
		{metric + `instance="new",class="batch"}`, "_x5 12"},
		{metric + `instance="new",class="interactive"}`, "_x5 4"},
	}

	wantValues(t, query, input, map[string]float64{"30s": 16, "60s": 16, "90s": 16})
}

// noValue stands for an empty result.
const noValue = -1

// wantValues evaluates a query at some times, on series with a sample every 15 seconds.
func wantValues(t *testing.T, query string, input []series, want map[string]float64) {
	t.Helper()
	need(t, "promtool")

	var checks []any
	for at, value := range want {
		samples := []any{}
		if value != noValue {
			samples = append(samples, map[string]any{"labels": "{}", "value": value})
		}
		checks = append(checks,
			map[string]any{"expr": "sum(" + query + ")", "eval_time": at, "exp_samples": samples})
	}

	test := map[string]any{"interval": "15s", "input_series": input, "promql_expr_test": checks}
	text := toJSON(t, map[string]any{"evaluation_interval": "15s", "tests": []any{test}})
	file := filepath.Join(t.TempDir(), "test.yml")
	must(t, os.WriteFile(file, []byte(text), 0o600))

	cmd := exec.CommandContext(t.Context(), "promtool", "test", "rules", file)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

func TestTheAdapterBuysNoWorkersForAFlood(t *testing.T) {
	var config struct {
		ExternalRules []struct{ SeriesQuery, MetricsQuery string }
	}
	must(t, yaml.Unmarshal([]byte(read(t, "docs/monitoring/hpa-adapter.yml")), &config))

	var query string
	for _, rule := range config.ExternalRules {
		if rule.SeriesQuery == "fairlead_slots_wanted" {
			query = strings.ReplaceAll(rule.MetricsQuery, "<<.LabelMatchers>>", `namespace="prod"`)
		}
	}
	wantSteadyDemand(t, query)
}

func TestASingleServerScalesByItsCellsMetric(t *testing.T) {
	prod := target{namespace: "prod"}
	values := func(autoscaling string) string {
		return "{mode: server, workerDefaults: {autoscaling: {" + autoscaling + "}}}"
	}

	contains(t, toJSON(t, prod.objects(t, values("kind: hpa"))), `"name":"fairlead_slots_wanted"`)
	contains(t, toJSON(t, prod.objects(t, values("kind: hpa, metric: mine"))), `"name":"mine"`)

	var scaler struct {
		Triggers []struct{ Metadata struct{ Query string } }
	}
	objects := all[*unstructured.Unstructured](prod.objects(t, values("kind: keda")))
	must(t, yaml.Unmarshal([]byte(toJSON(t, objects["workers-default"].Object["spec"])), &scaler))
	wantSteadyDemand(t, scaler.Triggers[0].Metadata.Query)
}
