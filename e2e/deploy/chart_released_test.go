package deploy

import (
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	apps "k8s.io/api/apps/v1"
	batch "k8s.io/api/batch/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fairlead/fairlead/e2e/harness"
)

// An upgrade of the chart alone must restart no pod, whether it takes this chart's defaults or,
// with --reuse-values, those of the last release. Only workers that used the agents' Secret change.
func TestReleasedValuesRenderTheSameWorkloads(t *testing.T) {
	t.Parallel()
	const everyOption = "e2e/deploy/testdata/every-option.yaml"
	archive, err := try(t, "git", "archive", harness.ReleasedCommit, chartDir, everyOption, pagePath)
	if err != nil {
		t.Skipf("no released chart: fetch the whole history: %v", err)
	}
	dir := t.TempDir()
	must(t, harness.Unpack(dir, strings.NewReader(archive)))

	released := loadChart(t, filepath.Join(dir, chartDir))
	current, reusing := loadChart(t, chartDir), loadChart(t, chartDir)
	released.Metadata.AppVersion = current.Metadata.AppVersion
	reusing.Values = released.Values

	cases := append(valuesOnPage(read(t, filepath.Join(dir, pagePath))),
		"", "workers: {default: null}", read(t, filepath.Join(dir, everyOption)))
	for _, values := range cases {
		before := target{chart: released}.objects(t, values)
		for _, to := range []target{{chart: current}, {chart: reusing, live: before}} {
			after := comparableObjects(to.objects(t, values))
			for id, old := range comparableObjects(target{chart: released}.objects(t, values)) {
				useWorkersSecret(old, before)
				if !reflect.DeepEqual(old, after[id]) {
					t.Errorf("%s changes from\n%v\nto\n%v\nwith:\n%s", id, old, after[id], values)
				}
			}
		}
	}
}

// useWorkersSecret gives a Deployment the workers' Secret, if it has that of the agents in objects.
func useWorkersSecret(o meta.Object, objects []meta.Object) {
	workers, ok := o.(*apps.Deployment)
	if !ok {
		return
	}

	for _, agents := range all[*apps.StatefulSet](objects) {
		shared := *secretNames(&agents.Spec.Template.Spec)[0]
		for _, name := range secretNames(&workers.Spec.Template.Spec) {
			if *name == shared {
				*name += "-workers"
			}
		}
	}
}

// comparableObjects returns the objects by id, without the parts that may change between releases:
// the queries, and a job's name, address and advice.
func comparableObjects(objects []meta.Object) map[string]meta.Object {
	byID := map[string]meta.Object{}
	for _, o := range objects {
		if job, ok := o.(*batch.Job); ok {
			job.Name, _, _ = strings.Cut(job.Name, "-")
			c := &job.Spec.Template.Spec.Containers[0]
			c.Env = nil
			c.Args = slices.DeleteFunc(c.Args, func(arg string) bool {
				return strings.HasPrefix(arg, "--control=")
			})
		}

		id := idOf(o)
		if !strings.HasPrefix(id, "PrometheusRule/") && !strings.HasPrefix(id, "ScaledObject/") {
			byID[id] = o
		}
	}
	return byID
}
