package deploy

import (
	"strings"
	"testing"

	batch "k8s.io/api/batch/v1"
	core "k8s.io/api/core/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fairlead/fairlead/e2e/harness"
)

// releasedManifests returns the manifests that the last release generates. The chart must be able
// to take over a cluster that runs from them.
func releasedManifests(t *testing.T, dir string) []meta.Object {
	args := prepareArgs(dir, "kubernetes", agents+"--image="+releasedImage)
	return decode(t, run(t, harness.Released(t), args...))
}

// bootstrap runs the manifests' job.
func bootstrap(k *fakeKubelet) {
	for name, job := range all[*batch.Job](k.objects) {
		k.start(name, job.Spec.Template)
		k.complete(job)
	}
}

// operate repeats a command as the admin until it succeeds. It calls the gateway at localhost, as
// through kubectl port-forward.
func operate(k *fakeKubelet, command string) (out string) {
	k.t.Helper()
	admin := strings.TrimSpace(string(all[*core.Secret](k.objects)["bootstrap"].Data["admin.key"]))
	args := append([]string{
		"exec", "--env=FAIRLEAD_TOKEN=" + admin, k.containers["gateway-1"], "/fairlead",
		"--addr=https://localhost:7700", "--ca-file=/tls/gateway-1/ca.crt",
	}, strings.Fields(command)...)
	k.until(command+" succeeds", func() (err error) {
		out, err = try(k.t, "docker", args...)
		return err
	})
	return out
}
