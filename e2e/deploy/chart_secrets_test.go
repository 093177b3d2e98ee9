package deploy

import (
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// secretNames returns a pod's references to Secrets by key or as a volume, the volumes first.
func secretNames(pod *core.PodSpec) (names []*string) {
	for _, v := range pod.Volumes {
		if v.Secret != nil {
			names = append(names, &v.Secret.SecretName)
		}
	}
	for _, c := range slices.Concat(pod.InitContainers, pod.Containers) {
		for _, v := range c.Env {
			if v.ValueFrom != nil && v.ValueFrom.SecretKeyRef != nil {
				names = append(names, &v.ValueFrom.SecretKeyRef.Name)
			}
		}
	}
	return names
}

// A node can read all of each Secret that one of its pods uses, whichever keys the pod selects.
func TestWorkersHaveTheirOwnSecret(t *testing.T) {
	for values, want := range map[string]string{
		"":                                 "fairlead-workers",
		"mode: server":                     "fairlead-workers",
		"{secret: pki, workers: {a: {}}}":  "pki-workers",
		"workerDefaults: {secret: theirs}": "theirs",
	} {
		for name, workers := range all[*apps.Deployment](chartObjects(t, values)) {
			for _, got := range secretNames(&workers.Spec.Template.Spec) {
				if *got != want {
					t.Errorf("with %q, %s uses the Secret %s, want %s", values, name, *got, want)
				}
			}
		}
	}
}

func liveSecret(name string, keys ...string) *core.Secret {
	secret := &core.Secret{
		APIVersion: "v1", Kind: "Secret", Name: name, Namespace: "fairlead", Data: map[string][]byte{},
	}
	for _, key := range keys {
		secret.Data[key] = []byte(key)
	}
	return secret
}

func TestUpgradeSaysHowToCreateTheWorkersSecret(t *testing.T) {
	agents := liveSecret("fairlead", "ca.crt", "ca.key", "gossip.keys", "admin.key", "worker.key")
	old := target{live: []meta.Object{agents}}
	old.objects(t, "workers: {default: {enabled: false}}")
	old.objects(t, "workerDefaults: {secret: theirs}")

	whole := liveSecret("fairlead-workers", slices.Collect(maps.Keys(agents.Data))...)
	_, err := target{live: []meta.Object{agents, whole}}.render(t, "")
	if err == nil || !strings.Contains(err.Error(), "keep only ca.crt and worker.key") {
		t.Errorf("with the CA's key in the workers' Secret: %v", err)
	}

	if _, err = old.render(t, ""); err == nil {
		t.Fatal("an upgrade would leave the workers without their Secret")
	}
	command := regexp.MustCompile(`kubectl \S+ get secret fairlead -o json \| jq '(.*)' \| kubectl`)
	filter := command.FindStringSubmatch(err.Error())
	if filter == nil {
		t.Fatalf("there is no command in: %v", err)
	}

	need(t, "jq")
	stored, err := json.Marshal(agents)
	must(t, err)
	path := filepath.Join(t.TempDir(), "secret.json")
	must(t, os.WriteFile(path, stored, 0o600))

	created := &core.Secret{Namespace: "fairlead"}
	must(t, json.Unmarshal([]byte(run(t, "jq", filter[1], path)), created))
	if string(created.Data["ca.crt"])+string(created.Data["worker.key"]) != "ca.crtworker.key" {
		t.Errorf("the command creates %v", created)
	}
	target{live: []meta.Object{agents, created}}.objects(t, "")
}
