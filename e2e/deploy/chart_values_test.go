package deploy

import (
	"fmt"
	"strings"
	"testing"

	"helm.sh/helm/v3/pkg/chartutil"
	apps "k8s.io/api/apps/v1"
)

// Helm deletes the default of a key that is left blank, as after commenting out its contents. Blank
// replicas would then mean one pod, and a blank grace period would kill running jobs.
func TestBlankValuesAreHarmlessOrRejected(t *testing.T) {
	defaults, err := chartutil.ReadValuesFile(chartDir + "/values.yaml")
	must(t, err)
	want, err := render(t, "")
	must(t, err)

	var visit func(format string, values map[string]any)
	visit = func(format string, values map[string]any) {
		for key, value := range values {
			switch key {
			case "cells", "workers", "config", "resources":
				continue // null is how their defaults are removed
			}
			nested := fmt.Sprintf(format, "{"+key+": %s}")
			if children, ok := value.(map[string]any); ok {
				visit(nested, children)
			}

			blank := fmt.Sprintf(nested, "null")
			switch got, err := render(t, blank); {
			case err == nil && got != want:
				t.Errorf("%s changes the objects", blank)
			case err != nil && !strings.Contains(err.Error(), "missing property '"+key+"'"):
				t.Errorf("%s: %v", blank, err)
			}
		}
	}
	visit("%s", defaults)
}

// Kubernetes or a pod would reject these values only when an upgrade is half applied.
func TestChartRejectsValuesThatFailLater(t *testing.T) {
	for values, want := range map[string]string{
		"image: {repository: 'example.com:5000/fairlead:1'}":     "move it to image.tag",
		"image: {tag: 'sha256:ab'}":                              "TAG@sha256:",
		"clusterDomain: cluster.local.":                          "/clusterDomain",
		"gateway: {hosts: ['api.example.com:443']}":              "/gateway/hosts/0",
		"ingress: {host: 'https://api.example.com'}":             "/ingress/host",
		"workerDefaults: {env: [{name: PORT, value: 80}]}":       "/workerDefaults/env/0/value",
		"agents: {env: [{name: FAIRLEAD_AGENT_DIR, value: /a}]}": "sets FAIRLEAD_AGENT_DIR",
		"workers: {a: {operations: ['*']}}":                      "/workers/a/operations/0",
		`workers: {a: {operations: [a, 'b"} or up{c="']}}`:       "/workers/a/operations/1",
		`workers: {a: {operations: ["a\n"]}}`:                    "/workers/a/operations/0",
		"workers: {a: {operations: [a|b]}}":                      "/workers/a/operations/0",
		"workers: {a: {autoscaling: {minReplicas: 0}}}":          "list the workers' operations",
		"agents: {volumes: [{name: config}]}":                    "a volume named config",
		"workerDefaults: {volumes: [{name: authority}]}":         "a volume named authority",

		"workers: {a: {operations: [b], autoscaling: {kind: hpa, minReplicas: 0}}}": "or use KEDA",
	} {
		if _, err := render(t, values); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want an error with %q", values, err, want)
		}
	}
}

func TestChartAcceptsUnusualValues(t *testing.T) {
	for values, want := range map[string]string{
		"image: {tag: '1@sha256:ab'}":                                `"fairlead:1@sha256:ab"`,
		"gateway: {hosts: [10.0.0.1, 'fd00::1', '*.A.b']}":           "--host=fd00::1",
		"ingress: {enabled: true, host: '*.a.b', annotations: null}": "proxy-ssl-verify",
	} {
		text, err := render(t, values)
		must(t, err)
		contains(t, text, want)
	}
}

// The API server adds the type. With server-side apply, Argo CD reports that as drift forever.
func TestClaimTemplatesStateTheirType(t *testing.T) {
	for name, set := range all[*apps.StatefulSet](chartObjects(t, "")) {
		claim := set.Spec.VolumeClaimTemplates[0]
		if claim.APIVersion != "v1" || claim.Kind != "PersistentVolumeClaim" {
			t.Errorf("the claim of %s has the type %v", name, claim.TypeMeta)
		}
	}
}
