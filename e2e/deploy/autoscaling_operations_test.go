package deploy

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"
)

// operationsQuery returns the query of a ScaledObject for a list of operations.
func operationsQuery(t *testing.T, operations, autoscaling string) string {
	t.Helper()
	options := fmt.Sprintf("operations: %s, autoscaling: {kind: keda, %s}", operations, autoscaling)
	return scalerOf(t, options).Triggers[0].Metadata.Query
}

type scaledObject struct {
	Triggers []struct{ Metadata struct{ Query string } }
	Fallback struct {
		Replicas int
		Behavior string
	}
}

// scalerOf returns the ScaledObject of workers with the given options.
func scalerOf(t *testing.T, options string) (scaler scaledObject) {
	t.Helper()
	objects := all[*unstructured.Unstructured](chartObjects(t, "workers: {a: {"+options+"}}"))
	must(t, yaml.Unmarshal([]byte(toJSON(t, objects["workers-a"].Object["spec"])), &scaler))
	return scaler
}

// leaderSeries returns the series that every leader exports.
func leaderSeries(cell, values string) []series {
	return []series{
		{`fairlead_slots{cell="` + cell + `"}`, "8x40"},
		{`fairlead_operation_slots_wanted{cell="` + cell + `",operation="(other)"}`, values},
	}
}

func operationSeries(metric, cell, operation, values string) series {
	return series{
		fmt.Sprintf(`fairlead_operation_%s{cell=%q,operation=%q}`, metric, cell, operation), values,
	}
}

// The simulated cluster in e2e/world follows the documented query.
func TestTheChartScalesOperationsAsDocumented(t *testing.T) {
	for file, autoscaling := range map[string]string{
		"keda-operations.yml": "{kind: keda, minReplicas: 0}",
		"hpa-operations.yml":  "{kind: hpa, minReplicas: 1}",
	} {
		specOf := func(object any) string {
			var o struct{ Spec any }
			must(t, yaml.Unmarshal([]byte(toJSON(t, object)), &o))
			return toJSON(t, o.Spec)
		}

		values := `{slots: 4, operations: [report, "export.*"], autoscaling: ` + autoscaling + "}"
		for _, mode := range []string{"cluster", "server"} {
			rendered := map[string]string{}
			for _, o := range chartObjects(t, "{mode: "+mode+", workers: {reports: "+values+"}}") {
				rendered[idOf(o)] = specOf(o)
			}
			for _, o := range decode(t, read(t, "docs/monitoring/"+file)) {
				if got, want := rendered[idOf(o)], specOf(o); got != want {
					t.Errorf("%s as a %s:\n got %s\nwant %s", idOf(o), mode, got, want)
				}
			}
		}
	}
}

func TestOperationNamesStayText(t *testing.T) {
	input := leaderSeries("a", "0x40")
	names := []string{
		"a.b", "mail.send", "up", "fairlead_slots", "app:x-1", "007",
		"axb", "a.bc", "mailer", "x.mail.send",
	}
	for i, name := range names {
		input = append(input, operationSeries("slots_wanted", "a", name, fmt.Sprint(1<<i, "x40")),
			operationSeries("jobs_running", "a", name, "0x40"))
	}

	query := operationsQuery(t, `[a.b, "mail.*", up, fairlead_slots, "app:x-1", "007"]`, "")
	wantValues(t, query, input, map[string]float64{"5m": 1<<6 - 1})
}

func TestTheQueryForOperations(t *testing.T) {
	report := func(cell, wanted, running string) []series {
		return []series{
			operationSeries("slots_wanted", cell, "report", wanted),
			operationSeries("slots_wanted_with_backlog", cell, "report", "100x40"),
			operationSeries("jobs_running", cell, "report", running),
		}
	}
	floating := func(cell, wanted, running string) []series {
		return []series{
			operationSeries("floating_slots_wanted", cell, "report", wanted),
			operationSeries("floating_slots_wanted_with_backlog", cell, "report", "84x40"),
			operationSeries("floating_jobs_running", cell, "report", running),
		}
	}
	elsewhere := func(all []series) []series {
		for i := range all {
			all[i].Series = strings.Replace(all[i].Series, "{", `{namespace="staging",`, 1)
		}
		return all
	}

	for name, c := range map[string]struct {
		more        []series
		autoscaling string
		want        float64
	}{
		"an idle operation wants nothing": {want: 0},
		"cells add up": {
			more: append(report("a", "3x40", "2x40"), report("b", "4x40", "2x40")...), want: 7,
		},
		"a flood keeps its workers": {more: report("a", "3x40", "12x40"), want: 12},
		"the variant has the backlog": {
			more: report("a", "3x40", "12x40"), want: 100,
			autoscaling: "metric: fairlead_fleet_slots_wanted_with_backlog",
		},
		"pinned workers are deducted": {
			more: slices.Concat(report("a", "3x40", "5x40"), report("b", "20x40", "18x40"),
				floating("b", "4x40", "2x40")),
			want: 7,
		},
		"and keep no floating ones for a flood": {
			more: slices.Concat(report("a", "1x40", "5x40"), report("b", "1x40", "16x40"),
				floating("b", "0x40", "0x40")),
			want: 5,
		},
		"also in the variant": {
			more: append(report("b", "20x40", "18x40"), floating("b", "4x40", "2x40")...), want: 84,
			autoscaling: "metric: fairlead_fleet_slots_wanted_with_backlog",
		},
		"a cell without the metrics leaves the replicas alone": {
			more: append(report("a", "3x40", "2x40"), leaderSeries("old", "")[0]), want: noValue,
		},
		"so does one that was just upgraded": {
			more: append(report("a", "3x40", "2x40"), leaderSeries("old", "_x18 0x20")...), want: noValue,
		},
		"another installation does not count": {more: elsewhere(report("c", "3x40", "2x40")), want: 0},
	} {
		t.Run(name, func(t *testing.T) {
			input := append(append(leaderSeries("a", "0x40"), leaderSeries("b", "0x40")...), c.more...)
			wantValues(t, operationsQuery(t, "[report]", c.autoscaling), input,
				map[string]float64{"5m": c.want, "30m": noValue}) // the scrapes end after ten minutes
		})
	}
}

func TestPinnedWorkersScaleOnTheirOwnCell(t *testing.T) {
	input := append(leaderSeries("a", "0x40"), leaderSeries("b", "0x40")...)
	for cell, wanted := range map[string]string{"a": "3x40", "b": "20x40"} {
		input = append(input, operationSeries("slots_wanted", cell, "report", wanted),
			operationSeries("jobs_running", cell, "report", "2x40"))
	}
	input = append(input, operationSeries("floating_slots_wanted", "b", "report", "4x40"))

	scaler := scalerOf(t, "operations: [report], autoscaling: {kind: keda}, "+
		"env: [{name: FAIRLEAD_WORKER_CELL, value: b}]")
	wantValues(t, scaler.Triggers[0].Metadata.Query, input, map[string]float64{"5m": 20})
}

// A flood keeps 16 pinned slots and 40 floating ones busy.
func TestPinnedWorkersDoNotCountTheJobsOfFloatingOnes(t *testing.T) {
	input := append(leaderSeries("b", "0x40"),
		operationSeries("slots_wanted", "b", "report", "1x40"),
		operationSeries("jobs_running", "b", "report", "56x40"),
		operationSeries("floating_jobs_running", "b", "report", "40x40"))

	scaler := scalerOf(t, "operations: [report], autoscaling: {kind: keda}, "+
		"env: [{name: FAIRLEAD_WORKER_CELL, value: b}]")
	wantValues(t, scaler.Triggers[0].Metadata.Query, input, map[string]float64{"5m": 16})
}

// Without a fallback, KEDA leaves the replicas as they are while Prometheus is down. Only zero is
// harmful, and a KEDA that does not know the behavior would shrink the Deployment.
func TestOnlyWorkersThatScaleToZeroFallBack(t *testing.T) {
	const options = "operations: [report], autoscaling: {kind: keda, minReplicas: %d}"
	got := scalerOf(t, fmt.Sprintf(options, 0)).Fallback
	if got.Replicas != 1 || got.Behavior != "currentReplicasIfHigher" {
		t.Errorf("the fallback is %+v, want the present replicas and at least one", got)
	}
	if got := scalerOf(t, fmt.Sprintf(options, 1)).Fallback; got.Replicas != 0 {
		t.Errorf("workers that never scale to zero have the fallback %+v", got)
	}
}

func TestOperationsNeedFairleadsMetric(t *testing.T) {
	_, err := render(t, "workers: {a: {operations: [b], autoscaling: {kind: hpa, metric: mine}}}")
	contains(t, fmt.Sprint(err), "workers.a has operations and a metric of its own")
}
