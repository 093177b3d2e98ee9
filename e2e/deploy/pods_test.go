package deploy

import (
	"strings"
	"testing"
	"time"

	apps "k8s.io/api/apps/v1"
	batch "k8s.io/api/batch/v1"
	core "k8s.io/api/core/v1"

	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/testenv"
)

// needFull skips a scenario that is too long for .ci/run.
func needFull(t *testing.T) {
	if !testenv.Full() {
		t.Skip("it is long: run make kubernetes")
	}
}

// The steps are those of docs/operate/kubernetes-manifests.md: apply, give the workers a key, add a
// cell and replace lost disks.
func TestPodsFormACluster(t *testing.T) {
	needFull(t)
	dir, k := t.TempDir(), newKubelet(t, "")
	k.objects = manifests(t, dir, agents)
	for name, pod := range k.agents() {
		// Alone and without a leader, an agent must not look dead.
		c := pod.Spec.Containers[0]
		k.start(name, pod)
		k.await(name, c.StartupProbe)
		k.await(name, c.LivenessProbe)
	}
	bootstrap(k)
	for name := range k.agents() {
		k.awaitReady(name)
	}
	k.start("gateway-2", k.agents()["gateway-1"]) // as after kubectl scale
	k.awaitReady("gateway-2")
	operate(k, "tenant create acme")
	token := secretOf(t, operate(k, "key create --scope work -o json"))
	k.objects = append(k.objects, &core.Secret{
		Name: "worker-key",
		Data: map[string][]byte{"token": []byte(token)},
	})
	application := secretOf(t, operate(k, "key create --scope submit,read -o json"))
	submit := "job submit echo --tenant acme --payload 4242 --token " + application
	operate(k, submit) // keys arrive in order, so the workers' key is known too
	for name, d := range all[*apps.Deployment](k.objects) {
		k.start(name, d.Spec.Template)
		k.awaitReady(name)
	}
	if out := operate(k, submit+" --wait"); !strings.Contains(out, "4242") {
		t.Errorf("the job's result is %q", out)
	}

	grown := agents + "cell-b-1=cell/cell-b cell-b-2=cell/cell-b cell-b-3=cell/cell-b"
	renamed := strings.NewReplacer("cell-a-2", "cell-a-4", "control-1", "control-4")
	operate(k, "cell create cell-b") // with one replica
	k.loseDisk("cell-a-2")
	k.loseDisk("control-1")
	harness.Pause(t, 15*time.Second) // a recently seen agent would be added again
	operate(k, "cluster leave cell-a-2 --cell cell-a --force --yes")
	operate(k, "cluster leave control-1 --force --yes")
	k.objects = manifests(t, dir, renamed.Replace(grown))
	for name, pod := range k.agents() {
		if k.containers[name] == "" {
			k.start(name, pod)
		}
	}
	bootstrap(k)
	operate(k, "cluster join cell-a-4 --cell cell-a")
	operate(k, "cluster join control-4")
	for name := range k.agents() {
		k.awaitReady(name)
	}
	operate(k, submit+" --wait")

	operate(k, "key create --scope admin")
	operate(k, "key revoke key_bootstrap")
	bootstrap(k)
}

// bootstrap runs the manifests' job.
func bootstrap(k *fakeKubelet) {
	for name, job := range all[*batch.Job](k.objects) {
		k.start(name, job.Spec.Template)
		k.complete(job)
	}
}

// complete waits for a job's pod, and replaces it after a failure as often as the job allows.
func (k *fakeKubelet) complete(job *batch.Job) {
	for failures := int32(0); ; failures++ {
		log, ok := k.finish(job.Name)
		if ok {
			return
		}
		k.t.Logf("%s failed:\n%s", job.Name, log)
		if failures == *job.Spec.BackoffLimit {
			k.t.FailNow()
		}
		k.start(job.Name, job.Spec.Template)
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
