package deploy

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/fairlead/fairlead/e2e/harness"
)

// The steps of these tests are those of docs/operate/kubernetes.md.

func TestChartInstallsAndGrows(t *testing.T) {
	const values = `
gateway:
  replicas: 1
  tlsSecret: public
workerDefaults:
  volumes: [{name: public, secret: {secretName: public}}]
  volumeMounts: [{name: public, mountPath: /public}]
`
	r := newRelease(newKubelet(t, ""), t.TempDir())
	r.nodes = map[string]string{"control-1": "a", "control-2": "a", "cell-b-1": "b", "cell-b-3": "b"}
	r.addPublicCertificate("gateway-1")
	r.install(values)
	r.operate("tenant create acme")
	r.runJob()
	r.operate("tenant list --addr=https://gateway-1:7700 --ca-file=/public/ca.crt")
	if level, newest := r.featureLevel(); level != newest {
		t.Errorf("a new cluster has the feature level %d, want %d", level, newest)
	}

	r.token = secretOf(t, r.operate("key create --scope admin,operate -o json"))
	r.operate("key revoke key_bootstrap")
	r.upgrade(values + "cells: {cell-b: {}}")
	r.until("the status warns about the shared nodes", func() error {
		const want = "Losing one machine would stop the control plane and cell-b."
		if out := r.operate("status"); !strings.Contains(out, want) {
			return errors.New(out)
		}
		return nil
	})

	log, ok := r.answered(func() (string, bool) { return r.preflight(values) })
	t.Log(log)
	if ok || !strings.Contains(log, "leaves out the cell cell-b") {
		t.Error("an upgrade may remove a serving cell")
	}
}

// addPublicCertificate stands in for cert-manager, with a certificate from another CA.
func (r *release) addPublicCertificate(host string) {
	dir := r.t.TempDir()
	run(r.t, harness.Binary(r.t), prepareArgs(dir, "table", host+"=gateway")...)
	secret := secretFrom(r.fakeKubelet, "public", filepath.Join(dir, host))
	secret.Data["tls.crt"] = secret.Data["agent.crt"]
	secret.Data["tls.key"] = secret.Data["agent.key"]
	r.secrets = append(r.secrets, secret)
}

func (r *release) featureLevel() (level, newest int) {
	var cluster struct{ FeatureLevel, FeatureLevelMax int }
	must(r.t, json.Unmarshal([]byte(r.operate("cluster get -o json")), &cluster))
	if cluster.FeatureLevel == 0 {
		r.t.Fatal("the cluster reports no feature level")
	}
	return cluster.FeatureLevel, cluster.FeatureLevelMax
}

func TestChartRunsASingleServer(t *testing.T) {
	r := newRelease(newKubelet(t, ""), t.TempDir())
	r.install("mode: server")
	r.runJob()
	r.upgrade("{mode: server, image: {tag: next}}")

	r.apply(`
mode: server
image: {tag: next}
workers: {broken: {env: [{name: FAIRLEAD_ADDR, value: "https://gateway.fairlead.svc:7070"}]}}`)
	broken := r.templates["workers-broken"].Spec.Containers[0]
	r.await("workers-broken", broken.LivenessProbe)
	if r.probe("workers-broken", broken.ReadinessProbe) == nil {
		t.Error("a worker with a wrong address is ready")
	}
}

func TestChartUpgradesTheLastRelease(t *testing.T) {
	needFull(t)
	dir, k := t.TempDir(), newKubelet(t, harness.Released(t))
	k.objects = releasedManifests(t, dir)
	for name, pod := range k.agents() {
		k.start(name, pod)
	}
	bootstrap(k)
	operate(k, "tenant create acme")
	workerKey := secretOf(t, operate(k, "key create --scope work -o json"))
	key := secretOf(t, operate(k, "key create --scope submit,read -o json"))
	id := operate(k, "job submit echo --tenant acme --payload 1717 -o name --token "+key)

	must(t, os.WriteFile(filepath.Join(dir, "worker.key"), []byte(workerKey), 0o600))
	r := newRelease(k, dir)
	r.install("cells: {spare-1: {kind: dedicated, replicas: 1}}")
	contains(t, r.operate("job wait --tenant acme --token "+key+" "+id), "1717")
	if level, _ := r.featureLevel(); level != harness.ReleasedLevel {
		t.Errorf("the upgrade changed the feature level to %d", level)
	}

	r.upgrade("cells: {spare-1: {kind: dedicated}, cell-a: {imageTag: released}}")
	r.upgrade("cells: {spare-1: {kind: dedicated}}")
	r.operate("cluster upgrade --yes")
	r.runJob()
}

func TestChartRestores(t *testing.T) {
	const values = `
backup: {target: /backups}
gateway: {replicas: 1}
control:
  volumes: [{name: backups, persistentVolumeClaim: {claimName: backups}}]
  volumeMounts: [{name: backups, mountPath: /backups}]
`
	needFull(t)
	r := newRelease(newKubelet(t, ""), t.TempDir())
	r.install(values)
	r.operate("tenant create acme")
	key := secretOf(t, r.operate("key create --scope submit,read -o json"))
	id := r.operate("job submit unserved --tenant acme -o name --token " + key)

	stranger := newRelease(r.fakeKubelet, t.TempDir())
	r.objects = append(r.objects, stranger.secrets...)
	if log, ok := r.preflight(values); ok {
		t.Errorf("an upgrade may use the Secret of another cluster:\n%s", log)
	}
	r.start("cell-a-2", r.templates["cell-a-2"])
	log, _ := r.finish("cell-a-2")
	contains(t, log, "holds the data of cluster")

	r.loseDisk("cell-a-2")
	r.loseDisk("control-1")
	r.install(values)
	r.operate("backup create")

	for name := range r.agents() {
		r.loseDisk(name)
	}
	const restoring = values + "bootstrap: {createCells: false}"
	if log, ok := r.preflight(restoring); !ok {
		t.Fatalf("the hook blocks a repair:\n%s", log)
	}
	r.apply(restoring)
	r.operate("backup restore --all --yes")
	r.upgrade(values)
	contains(t, r.operate("job get --tenant acme --token "+key+" "+id), "unserved")
	r.operate("cluster resume")
	r.runJob()
}
