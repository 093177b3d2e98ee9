package deploy

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	apps "k8s.io/api/apps/v1"
	batch "k8s.io/api/batch/v1"
	core "k8s.io/api/core/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fairlead/fairlead/e2e/harness"
)

// release plays Helm and the controllers of Kubernetes for one installation of the chart.
type release struct {
	*fakeKubelet

	secrets []meta.Object
	token   string // the operator's API key
}

// newRelease prepares the Secrets from the files in dir, as the manual does.
func newRelease(k *fakeKubelet, dir string) *release {
	run(k.t, harness.Binary(k.t), prepareArgs(dir, "helm", "")...)
	secret := secretFrom(k, "fairlead", dir)
	token := strings.TrimSpace(string(secret.Data["admin.key"]))
	workers := secretFrom(k, "fairlead-workers",
		filepath.Join(dir, "ca.crt"), filepath.Join(dir, "worker.key"))
	return &release{fakeKubelet: k, secrets: []meta.Object{secret, workers}, token: token}
}

// secretFrom is kubectl create secret generic, with --from-file for each file or directory.
func secretFrom(k *fakeKubelet, name string, paths ...string) *core.Secret {
	secret := &core.Secret{Name: name, Data: map[string][]byte{}}
	for _, path := range paths {
		entries, err := os.ReadDir(path)
		if err != nil {
			secret.Data[filepath.Base(path)] = []byte(read(k.t, path))
		}
		for _, entry := range entries {
			if !entry.IsDir() {
				secret.Data[entry.Name()] = []byte(read(k.t, filepath.Join(path, entry.Name())))
			}
		}
	}
	return secret
}

func isHook(o meta.Object) bool { return o.GetAnnotations()["helm.sh/hook"] != "" }

// preflight runs the hook that precedes an upgrade. It returns the log and whether it succeeded.
func (r *release) preflight(values string) (log string, ok bool) {
	for name, job := range all[*batch.Job](chartObjects(r.t, values)) {
		if strings.Contains(job.Annotations["helm.sh/hook"], "pre-upgrade") {
			r.start(name, job.Spec.Template)
			return r.finish(name)
		}
	}
	return "", true
}

// answered repeats a hook until the control plane has responded to it. On a busy machine, the
// hook's wait can run out, and it then passes without a check.
func (r *release) answered(hook func() (string, bool)) (log string, ok bool) {
	r.t.Helper()
	r.until("the control plane answers the hook", func() error {
		if log, ok = hook(); strings.Contains(log, "nothing was checked") {
			return errors.New(log)
		}
		return nil
	})
	return log, ok
}

// upgrade is helm upgrade --wait.
func (r *release) upgrade(values string) {
	if log, ok := r.preflight(values); !ok {
		r.t.Fatalf("the hook failed:\n%s", log)
	}
	r.install(values)
}

// install is helm install --wait.
func (r *release) install(values string) {
	r.apply(values)
	for name := range r.pods() {
		r.awaitReady(name)
	}
}

// apply removes and starts pods, replaces the outdated ones in turn, and waits for the job.
func (r *release) apply(values string) {
	r.objects = append(slices.DeleteFunc(chartObjects(r.t, values), isHook), r.secrets...)
	pods, jobs := r.pods(), all[*batch.Job](r.objects)
	for name := range r.containers {
		if _, exists := pods[name]; !exists && jobs[name] == nil {
			r.kill(name)
		}
	}
	for name, job := range jobs {
		pods[name] = job.Spec.Template
	}
	for name, pod := range pods {
		if r.containers[name] == "" {
			r.start(name, pod)
		}
	}

	// Kubernetes updates all sets at once. This order is the worst case, with the gateways first.
	for _, name := range slices.Backward(slices.Sorted(maps.Keys(pods))) {
		if !reflect.DeepEqual(r.templates[name], pods[name]) {
			run(r.t, "docker", "stop", r.containers[name])
			r.start(name, pods[name])
			r.awaitReady(name)
			r.runJob()
		}
	}
	for _, job := range jobs {
		r.complete(job)
	}
}

// pods returns the agents, and one pod of each worker Deployment.
func (r *release) pods() map[string]core.PodTemplateSpec {
	pods := r.agents()
	for name, d := range all[*apps.Deployment](r.objects) {
		pods[name] = d.Spec.Template
	}
	return pods
}

// call runs a command once as the operator, from a worker's pod.
func (r *release) call(command string) (string, error) {
	args := []string{
		"exec", "--env=FAIRLEAD_TOKEN=" + r.token, r.containers["workers-default"], "/fairlead",
	}
	return try(r.t, "docker", append(args, strings.Fields(command)...)...)
}

// operate repeats a command until it succeeds.
func (r *release) operate(command string) (out string) {
	r.t.Helper()
	r.until(command+" succeeds", func() (err error) {
		out, err = r.call(command)
		return err
	})
	return strings.TrimSpace(out)
}

// runJob checks that a worker runs a job of the tenant acme.
func (r *release) runJob() {
	r.t.Helper()
	key := secretOf(r.t, r.operate("key create --scope submit,read -o json"))
	out := r.operate("job submit echo --tenant acme --payload 4242 --wait --token " + key)
	contains(r.t, out, "4242")
}
