package deploy

import (
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	apps "k8s.io/api/apps/v1"
	autoscaling "k8s.io/api/autoscaling/v2"
	batch "k8s.io/api/batch/v1"
	core "k8s.io/api/core/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/fairlead/fairlead/e2e/harness"
)

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	must(t, err)
	return string(text)
}

func everyOption(t *testing.T) string { return read(t, "e2e/deploy/testdata/every-option.yaml") }

func TestChartIsValid(t *testing.T) {
	cases := []string{"", "mode: server", "workers: {default: null}", everyOption(t)}
	cases = append(cases, valuesOnPage(read(t, pagePath))...)

	for _, values := range cases {
		objects := chartObjects(t, values)
		if !reflect.DeepEqual(objects, chartObjects(t, values)) {
			t.Errorf("two renderings differ for:\n%s", values)
		}
		if len(all[*core.Secret](objects)) > 0 {
			t.Error("the chart contains a Secret")
		}
		for _, o := range objects {
			if faults := validation.IsDNS1123Label(o.GetName()); faults != nil {
				t.Errorf("%s: %v", o.GetName(), faults)
			}
		}
		checkSelectors(t, objects)
		for name, pod := range podTemplates(objects) {
			checkPod(t, name, pod.Spec)
		}
	}
}

// checkPod checks the restricted pod security level, and references within the pod.
func checkPod(t *testing.T, name string, pod core.PodSpec) {
	if !*pod.SecurityContext.RunAsNonRoot || pod.SecurityContext.SeccompProfile == nil ||
		*pod.AutomountServiceAccountToken {
		t.Errorf("%s is not restricted", name)
	}

	volumes := map[string]bool{"data": true}
	for _, v := range pod.Volumes {
		volumes[v.Name] = true
	}
	for _, c := range slices.Concat(pod.InitContainers, pod.Containers) {
		if s := c.SecurityContext; *s.AllowPrivilegeEscalation || !*s.ReadOnlyRootFilesystem ||
			!slices.Contains(s.Capabilities.Drop, "ALL") || c.Resources.Limits.Memory().IsZero() {
			t.Errorf("%s of %s is not restricted", c.Name, name)
		}
		for _, mount := range c.VolumeMounts {
			if !volumes[mount.Name] {
				t.Errorf("%s of %s mounts the unknown volume %s", c.Name, name, mount.Name)
			}
		}

		seen := map[string]bool{}
		for _, v := range c.Env {
			if seen[v.Name] {
				t.Errorf("%s of %s repeats %s", c.Name, name, v.Name)
			}
			seen[v.Name] = true
		}
	}
}

func TestOnlyTheControlPlaneKeepsTheCAKey(t *testing.T) {
	objects := chartObjects(t, "")
	for name, set := range all[*apps.StatefulSet](objects) {
		pod := set.Spec.Template.Spec
		copied := slices.Contains(pod.InitContainers[0].Args, "--with-ca-key")
		mounted := slices.ContainsFunc(pod.Containers[0].VolumeMounts,
			func(m core.VolumeMount) bool { return m.Name == "secret" })
		if mounted || copied != (name == "control") {
			t.Errorf("%s: mounts the Secret: %v, has a copy of ca.key: %v", name, mounted, copied)
		}
	}
	for _, v := range podTemplates(objects)["workers-default"].Spec.Volumes {
		if s := v.Secret; s != nil && (len(s.Items) != 1 || s.Items[0].Key != "ca.crt") {
			t.Errorf("workers mount %v", s)
		}
	}
}

func TestValuesReachTheirObjects(t *testing.T) {
	objects := chartObjects(t, everyOption(t))
	sets, workers := all[*apps.StatefulSet](objects), all[*apps.Deployment](objects)
	custom := all[*unstructured.Unstructured](objects)
	scalers := all[*autoscaling.HorizontalPodAutoscaler](objects)
	pods := podTemplates(objects)
	claim := sets["cell-007"].Spec.VolumeClaimTemplates[0].Spec
	rules, _, err := unstructured.NestedSlice(custom["fairlead"].Object, "spec", "groups")
	must(t, err)

	for what, tc := range map[string]struct{ got, want any }{
		"StatefulSets": {
			slices.Sorted(maps.Keys(sets)),
			[]string{"cell-007", "cell-spare-1", "control", "gateway"},
		},
		"a cell's image": {
			pods["cell-007"].Spec.Containers[0].Image, "example.com:5000/fairlead:canary",
		},
		"disk size":             {claim.Resources.Requests.Storage().String(), "1Ti"},
		"storage class":         {*claim.StorageClassName, "true"},
		"control's variables":   {len(pods["control"].Spec.Containers[0].EnvFrom), 2},
		"a cell's variables":    {len(pods["cell-007"].Spec.Containers[0].EnvFrom), 1},
		"stopped workers":       {workers["workers-default"].Spec.Replicas, new(int32(0))},
		"autoscaled workers":    {workers["workers-1e3"].Spec.Replicas, (*int32)(nil)},
		"an image's own args":   {len(pods["workers-1e3"].Spec.Containers[0].Args), 0},
		"workers with an HPA":   {slices.Sorted(maps.Keys(scalers)), []string{"workers-1e3"}},
		"workers with KEDA":     {custom["workers-reports"].GetKind(), "ScaledObject"},
		"there are alert rules": {len(rules) > 0, true},
	} {
		if !reflect.DeepEqual(tc.got, tc.want) {
			t.Errorf("%s: got %v, want %v", what, tc.got, tc.want)
		}
	}

	for name, want := range map[string][]string{
		"control": {"agent.cell-tenants-max 1000000", "backup.target /extra", "backup.interval 1h"},
		"gateway": {"agent.console.off false", "agent.log-level debug", "agent.log-format json"},
	} {
		path := filepath.Join(t.TempDir(), "fairlead.yaml")
		identity := "  name: a\n  control: [c:7700]\n  role: " + name
		must(t, os.WriteFile(path, []byte(pods[name].Annotations["fairlead/config"]+identity), 0o600))
		out := run(t, harness.Binary(t), "config", "validate", path)
		contains(t, strings.Join(strings.Fields(out), " "), want...)
	}
}

func contains(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%q is missing from:\n%s", part, text)
		}
	}
}

func TestChartRejectsMistakes(t *testing.T) {
	for values, want := range map[string]string{
		"gateways: 2":                                   "gateways",
		"image: {tag: 1.10}":                            "/image/tag",
		"control: {replicas: 2}":                        "/control/replicas",
		"cells: {cell-b: {replicas: 2}}":                "/cells/cell-b/replicas",
		"cells: {EU_1: {}}":                             "EU_1",
		"cells: {a: {}}":                                "share the StatefulSet cell-a",
		"cells: {cell-a: null}":                         "cells is empty",
		"agents: {config: {listen: ':80'}}":             "listen",
		"cells: {cell-a: {enabled: false}}":             "cells is empty",
		"httpRoute: {enabled: true}":                    "parentRefs is empty",
		"ingress: {enabled: true}":                      "ingress.host is empty",
		"{mode: server, gateway: {tlsSecret: a}}":       "needs the cluster mode",
		"workers: {a: {autoscaling: {kind: both}}}":     "/workers/a/autoscaling/kind",
		"workers: {a: {autoscaling: {maxReplicas: 1}}}": "above maxReplicas",
	} {
		if _, err := render(t, values); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want an error with %q", values, err, want)
		}
	}
}

func TestAddingACellRestartsNothing(t *testing.T) {
	before := podTemplates(chartObjects(t, ""))
	for name, pod := range podTemplates(chartObjects(t, "cells: {cell-b: {}}")) {
		if old, existed := before[name]; existed && !reflect.DeepEqual(old, pod) {
			t.Errorf("the pods of %s change", name)
		}
	}
}

// The last release's manifests pin the StatefulSets, which the chart takes over with their volumes.
func TestNoImmutableFieldChanges(t *testing.T) {
	current := chartObjects(t, "")
	checkImmutable(t, current, chartObjects(t, `{image: {tag: next}, rolloutGuard: false,
  agents: {podLabels: {a: b}}, workerDefaults: {podLabels: {a: b}}}`))

	checkImmutable(t, releasedManifests(t, t.TempDir()), current)
}

func checkImmutable(t *testing.T, before, after []meta.Object) {
	t.Helper()
	old := immutableFields(before)
	for name, fields := range immutableFields(after) {
		if was, existed := old[name]; existed && !reflect.DeepEqual(was, fields) {
			t.Errorf("%s changes from\n%v\nto\n%v", name, was, fields)
		}
	}
}

func immutableFields(objects []meta.Object) map[string]any {
	fields := map[string]any{}
	for _, object := range objects {
		switch o := object.(type) {
		case *apps.StatefulSet:
			s := o.Spec.DeepCopy()
			for i := range s.VolumeClaimTemplates {
				s.VolumeClaimTemplates[i].TypeMeta = meta.TypeMeta{} // the API server ignores it
			}
			fields["statefulset/"+o.Name] = []any{
				s.Selector, s.ServiceName, s.PodManagementPolicy, s.VolumeClaimTemplates,
			}
		case *apps.Deployment:
			fields["deployment/"+o.Name] = o.Spec.Selector
		case *batch.Job:
			fields["job/"+o.Name] = o.Spec.Template
		case *core.Service:
			fields["service/"+o.Name] = o.Spec.ClusterIP
		}
	}
	return fields
}
