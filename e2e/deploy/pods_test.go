package deploy

import (
	"context"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	apps "k8s.io/api/apps/v1"
	batch "k8s.io/api/batch/v1"
	core "k8s.io/api/core/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fairlead/fairlead/cmd/fairlead/launch"
	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/testenv"
)

// The steps are those of docs/operate/kubernetes.md: apply, give the workers a key, replace a lost
// disk.
func TestPodsFormACluster(t *testing.T) {
	harness.NeedCluster(t)
	if runtime.GOOS != "linux" {
		t.Skip("the containers need a binary for Linux")
	}
	t.Parallel()
	dir, k := t.TempDir(), newKubelet(t)
	k.objects = manifests(t, dir, agents)
	for name, pod := range k.agents() {
		// Alone and without a leader, an agent must not look dead.
		c := pod.Spec.Containers[0]
		k.start(name, pod, c)
		k.await(name, c.StartupProbe)
		k.await(name, c.LivenessProbe)
	}
	bootstrap(k)
	for name, pod := range k.agents() {
		k.await(name, pod.Spec.Containers[0].ReadinessProbe)
	}
	scaled := k.agents()["gateway-1"] // as after kubectl scale
	k.start("gateway-2", scaled, scaled.Spec.Containers[0])
	k.await("gateway-2", scaled.Spec.Containers[0].ReadinessProbe)
	operate(k, "tenant create acme")
	token := secretOf(t, operate(k, "key create --scope work -o json"))
	k.objects = append(k.objects, &core.Secret{
		ObjectMeta: meta.ObjectMeta{Name: "worker-key"},
		Data:       map[string][]byte{"token": []byte(token)},
	})
	application := secretOf(t, operate(k, "key create --scope submit,read -o json"))
	submit := "job submit echo --tenant acme --payload 4242 --token " + application
	operate(k, submit) // keys arrive in order, so the workers' key is known too
	for name, d := range all[*apps.Deployment](k.objects) {
		k.start(name, d.Spec.Template, d.Spec.Template.Spec.Containers[0])
		k.await(name, d.Spec.Template.Spec.Containers[0].LivenessProbe)
	}
	if out := operate(k, submit+" --wait"); !strings.Contains(out, "4242") {
		t.Errorf("the job's result is %q", out)
	}

	t.Run("lost disks", func(t *testing.T) {
		if !testenv.Full() {
			t.Skip("it waits for elections, and .ci/run leaves it out: set FAIRLEAD_FULL=1")
		}
		k := *k
		k.t = t
		renamed := strings.NewReplacer("cell-a-2", "cell-a-4", "control-1", "control-4")
		run(t, "docker", "kill", k.containers["cell-a-2"], k.containers["control-1"])
		harness.Pause(t, 15*time.Second) // a recently seen agent would be added again
		operate(&k, "cluster leave cell-a-2 --cell cell-a --force --yes")
		operate(&k, "cluster leave control-1 --force --yes")
		k.objects = manifests(t, dir, renamed.Replace(agents))
		pods := k.agents()
		joins := map[string]string{"cell-a-2": "cell-a-4 --cell cell-a", "control-1": "control-4"}
		for name := range joins {
			k.start(name, pods[name], pods[name].Spec.Containers[0])
		}
		bootstrap(&k)
		for name, join := range joins {
			operate(&k, "cluster join "+join)
			k.await(name, pods[name].Spec.Containers[0].ReadinessProbe)
		}
		operate(&k, submit+" --wait")
	})
}

// bootstrap runs the job, and restarts a container that fails as often as the job allows.
func bootstrap(k *fakeKubelet) {
	for _, job := range all[*batch.Job](k.objects) {
		pod := job.Spec.Template
		for _, c := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
			for n := int32(0); run(k.t, "docker", "wait",
				k.start("bootstrap", pod, c)) != "0"; n++ {
				if n == *job.Spec.BackoffLimit {
					k.t.Fatalf("the job's container %s keeps failing", c.Name)
				}
			}
		}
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
	must(k.t, launch.Until(k.t.Context(), patience, time.Second, func(context.Context) (err error) {
		out, err = try(k.t, "docker", args...)
		return err
	}))
	return out
}
