package deploy

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	apps "k8s.io/api/apps/v1"
	batch "k8s.io/api/batch/v1"
	core "k8s.io/api/core/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"sigs.k8s.io/yaml"
)

// fakeCluster carries out the manual's helm and kubectl commands for the release "jobs". It follows
// Helm 3 where that matters after a failure: what a revision's status becomes, which revision an
// upgrade or an uninstallation compares with, and when hooks run.
type fakeCluster struct {
	*release

	dir       string // the operator's
	forwarded forwardedPort

	live    map[string]meta.Object       // by id
	claims  map[string]map[string]string // the labels of the volume claims, by pod
	down    map[string]bool              // the pods that cannot run
	running map[string]bool              // the jobs that nobody has waited for
	history []*revision
	clock   int
	logs    string // of the hooks that failed
}

type revision struct {
	manifest string
	status   string
}

func newCluster(t *testing.T) *fakeCluster {
	need(t, "jq")
	c := &fakeCluster{
		release: &release{fakeKubelet: newKubelet(t, "")}, dir: t.TempDir(),
		live: map[string]meta.Object{}, claims: map[string]map[string]string{},
		down: map[string]bool{}, running: map[string]bool{},
	}
	c.listen()
	return c
}

// execute returns a command's output. A command that it does not know fails the test.
func (c *fakeCluster) execute(line string) (string, error) {
	line = strings.Replace(line, " --namespace=fairlead", "", 1)
	var m []string
	is := func(pattern string) bool {
		m = regexp.MustCompile("^" + pattern + "$").FindStringSubmatch(line)
		return m != nil
	}

	switch {
	case is(`helm (install|upgrade|upgrade --install) jobs ./` + chartDir + ` -f values.yaml` +
		`( --set bootstrap.createCells=false)?( --wait)?( --timeout 15m)?`):
		return "", c.helmDeploy(m[1], m[2] == "", m[3] != "")
	case is(`helm rollback jobs (\d+)`):
		number, err := strconv.Atoi(m[1])
		must(c.t, err)
		return "", c.deploy(c.history[number-1].manifest, "rollback", false)
	case is(`helm uninstall jobs --wait`):
		c.helmUninstall()
	case is(`kubectl create namespace fairlead`), is(`kubectl config set-context --current`):
	case is(`kubectl create secret generic --from-file=(\S+) (\S+)`):
		c.secrets = append(c.secrets, secretFrom(c.fakeKubelet, m[2], filepath.Join(c.dir, m[1])))
	case is(`kubectl create secret generic --from-file=(\S+) --from-file=(\S+) (\S+)`):
		c.secrets = append(c.secrets,
			secretFrom(c.fakeKubelet, m[3], filepath.Join(c.dir, m[1]), filepath.Join(c.dir, m[2])))
	case is(`kubectl create configmap --from-file=(\S+/ca.crt) fairlead-ca`):
		contains(c.t, read(c.t, filepath.Join(c.dir, m[1])), "BEGIN CERTIFICATE")
	case is(`kubectl port-forward service/(\S+) 7700`):
		c.forwarded.target.Store(new(net.JoinHostPort(c.address(m[1]+"-1"), "7700")))
	case is(`kubectl wait pod --for condition=Ready --timeout \w+ -l app.kubernetes.io/name=fairlead`):
		return "", c.awaitPods()
	case is(`kubectl wait job --for condition=complete --timeout \w+ -l \S+/component=bootstrap`):
		c.awaitJobs()
	case is(`kubectl logs -l app.kubernetes.io/name=fairlead-bootstrap --prefix`):
		return c.logs, nil
	case is(`kubectl get pvc -o name -l (\S+)`):
		return "pvc/data-" + strings.Join(c.claimed(m[1]), "\npvc/data-"), nil
	case is(`kubectl patch (pvc/data-\S+ )+-p (\S+)`):
		return "", yaml.UnmarshalStrict([]byte(m[2]), &core.PersistentVolumeClaim{})
	case is(`kubectl delete pvc -l (\S+)`):
		return "", c.deleteClaims(m[1])
	case is(`kubectl delete statefulset (\S+) --cascade=orphan`):
		delete(c.live, "StatefulSet/"+m[1])
	case is(`kubectl delete ([a-z,]+) -l (app\S+)`):
		c.deleteObjects(strings.Split(m[1], ","), m[2])
	case is(`kubectl delete secret -l (\S+)`):
		c.history = slices.DeleteFunc(c.history, func(r *revision) bool {
			return c.matches(m[1], labels.Set{"owner": "helm", "name": "jobs", "status": r.status})
		})
	default:
		c.t.Fatalf("unknown command: %s", line)
	}
	return "", nil
}

func (c *fakeCluster) matches(selector string, set labels.Set) bool {
	parsed, err := labels.Parse(selector)
	must(c.t, err)
	return parsed.Matches(set)
}

func (c *fakeCluster) helmDeploy(command string, createCells, wait bool) error {
	isNew := len(c.history) == 0
	switch {
	case command == "install" && !isNew:
		return errors.New("the name is in use")
	case command == "upgrade" && isNew:
		return errors.New("there is no such release")
	case !isNew && strings.HasPrefix(c.history[len(c.history)-1].status, "pending-"):
		return errors.New("another operation is in progress")
	}

	values := read(c.t, filepath.Join(c.dir, "values.yaml"))
	values += fmt.Sprintf("\nbootstrap: {createCells: %v}", createCells)
	manifest, err := target{release: "jobs", live: slices.Collect(maps.Values(c.live))}.render(c.t, values)
	if err != nil {
		return err
	}

	operation := "upgrade"
	if isNew {
		operation = "install"
	}
	return c.deploy(manifest, operation, wait)
}

func (c *fakeCluster) deploy(manifest, operation string, wait bool) error {
	previous := decode(c.t, c.baseline())
	next := &revision{manifest: manifest, status: "failed"}
	c.history = append(c.history, next)

	if err := c.runHooks(manifest, "pre-"+operation); err != nil {
		if operation == "rollback" {
			next.status = "pending-rollback"
		}
		return err
	}
	if err := c.update(previous, decode(c.t, manifest)); err != nil {
		return err
	}
	if wait {
		if err := c.awaitPods(); err != nil {
			return err
		}
	}
	if err := c.runHooks(manifest, "post-"+operation); err != nil {
		return err
	}

	next.status = "deployed"
	return nil
}

// baseline returns the manifest of the last revision that was deployed, or else of the last one.
func (c *fakeCluster) baseline() string {
	for _, r := range slices.Backward(c.history) {
		if r.status == "deployed" {
			return r.manifest
		}
	}
	if len(c.history) == 0 {
		return ""
	}
	return c.history[len(c.history)-1].manifest
}

func (c *fakeCluster) runHooks(manifest, event string) error {
	for name, job := range all[*batch.Job](decode(c.t, manifest)) {
		if !strings.Contains(job.Annotations["helm.sh/hook"], event) {
			continue
		}
		log, ok := c.answered(func() (string, bool) {
			c.start(name, job.Spec.Template)
			return c.finish(name)
		})
		if !ok {
			c.logs += log
			return fmt.Errorf("the %s hook failed:\n%s", event, log)
		}
	}
	return nil
}

// update replaces the previous objects. Like Helm, it adopts an object that already exists.
func (c *fakeCluster) update(previous, wanted []meta.Object) error {
	c.clock++
	wanted = created(wanted, "jobs", c.clock)
	was := immutableFields(slices.Collect(maps.Values(c.live)))
	for id, fields := range immutableFields(wanted) {
		if old, exists := was[id]; exists && !reflect.DeepEqual(old, fields) {
			return fmt.Errorf("%s has an immutable field", id)
		}
	}

	before := maps.Clone(c.live)
	for _, o := range previous {
		delete(c.live, idOf(o))
	}
	for _, o := range wanted {
		if old := before[idOf(o)]; old != nil {
			o.SetCreationTimestamp(old.GetCreationTimestamp())
		}
		c.live[idOf(o)] = o
	}
	c.reconcile()

	for name, job := range all[*batch.Job](wanted) {
		if before[idOf(job)] == nil {
			c.start(name, job.Spec.Template)
			c.running[name] = true
		}
	}
	return nil
}

// helmUninstall deletes the objects of the last revision, even if that was never applied.
func (c *fakeCluster) helmUninstall() {
	for _, o := range decode(c.t, c.history[len(c.history)-1].manifest) {
		if o.GetAnnotations()["helm.sh/resource-policy"] != "keep" {
			delete(c.live, idOf(o))
		}
	}
	c.history = nil
	c.reconcile()
}

func (c *fakeCluster) deleteObjects(kinds []string, selector string) {
	for id, o := range c.live {
		kind, _, _ := strings.Cut(strings.ToLower(id), "/")
		if slices.Contains(kinds, kind) && c.matches(selector, o.GetLabels()) {
			delete(c.live, id)
		}
	}
	c.reconcile()
}

// reconcile plays the controllers. It replaces no running pod, because no test changes one.
func (c *fakeCluster) reconcile() {
	c.objects = slices.Concat(slices.Collect(maps.Values(c.live)), c.secrets)
	pods, jobs := c.pods(), all[*batch.Job](c.objects)
	for name := range c.containers {
		if _, exists := pods[name]; c.down[name] || !exists && jobs[name] == nil {
			c.kill(name)
			delete(c.running, name)
		}
	}

	for name, pod := range pods {
		switch {
		case c.down[name]:
		case c.containers[name] == "":
			c.start(name, pod)
		case !reflect.DeepEqual(c.templates[name], pod):
			c.t.Errorf("%s would restart", name)
		}
	}
	for name, set := range all[*apps.StatefulSet](c.objects) {
		for i := range *set.Spec.Replicas {
			c.claims[fmt.Sprint(name, "-", i+1)] = set.Spec.Selector.MatchLabels
		}
	}
}

func (c *fakeCluster) awaitJobs() {
	for name := range c.running {
		c.complete(all[*batch.Job](c.objects)[name])
	}
	clear(c.running)
}

func (c *fakeCluster) awaitPods() error {
	c.awaitJobs() // only so that a job is retried if it fails
	for name := range c.pods() {
		if c.down[name] {
			return fmt.Errorf("timed out waiting for %s", name)
		}
		c.await(name, c.templates[name].Spec.Containers[0].ReadinessProbe)
	}
	return nil
}

// claimed returns the pods whose volume claims match a selector.
func (c *fakeCluster) claimed(selector string) (pods []string) {
	for pod, set := range c.claims {
		if c.matches(selector, set) {
			pods = append(pods, pod)
		}
	}
	if pods == nil {
		c.t.Fatalf("no volume claim matches %s", selector)
	}
	return pods
}

func (c *fakeCluster) deleteClaims(selector string) error {
	for _, pod := range c.claimed(selector) {
		if c.containers[pod] != "" {
			return fmt.Errorf("the claim of %s is still in use", pod)
		}
		c.loseDisk(pod)
		delete(c.claims, pod)
	}
	return nil
}
