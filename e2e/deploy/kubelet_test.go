package deploy

import (
	"archive/tar"
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path"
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
)

// fakeKubelet runs pods as Docker containers, with the user, the read-only root, the variables, the
// files with their owner and mode, and the DNS names that Kubernetes would give them.
type fakeKubelet struct {
	t          *testing.T
	name       string // of its network and its image, and the prefix of its volumes
	objects    []meta.Object
	containers map[string]string               // by pod
	templates  map[string]core.PodTemplateSpec // by pod
	nodes      map[string]string               // by pod; other pods have a node of their own
	volumes    map[string]bool
}

// releasedImage runs the last release. Every other image runs this tree.
const releasedImage = "fairlead:released"

type file struct {
	tar.Header
	content []byte
}

// newKubelet makes the test parallel. The released binary is optional.
func newKubelet(t *testing.T, released string) *fakeKubelet {
	harness.NeedCluster(t)
	if runtime.GOOS != "linux" {
		t.Skip("the containers need a binary for Linux")
	}
	need(t, "docker")
	if _, err := try(t, "docker", "version"); err != nil {
		t.Skipf("no Docker engine answers: %v", err)
	}
	t.Parallel()

	k := &fakeKubelet{
		t: t, name: fmt.Sprint("fairlead-", strings.ToLower(t.Name()), "-", os.Getpid()),
		containers: map[string]string{}, templates: map[string]core.PodTemplateSpec{},
		nodes: map[string]string{}, volumes: map[string]bool{},
	}
	t.Cleanup(k.clean)

	var image []file
	for name, source := range map[string]string{"fairlead": harness.Binary(t), "released": released} {
		if source != "" {
			binary, err := os.ReadFile(source)
			must(t, err)
			image = append(image, file{tar.Header{Name: name, Mode: 0o755}, binary})
		}
	}
	// A new volume takes the group and the mode of its mount point, which stands in for fsGroup.
	for _, dir := range []string{"data/", "tls/", "tmp/", "backups/"} {
		image = append(image, file{tar.Header{Name: dir, Mode: 0o2775, Gid: 10001}, nil})
	}
	k.send(image, "import", "-", k.name)
	run(t, "docker", "network", "create", "--internal", k.name)
	return k
}

func (k *fakeKubelet) clean() {
	docker := func(args ...string) []byte {
		ctx := context.WithoutCancel(k.t.Context())
		out, _ := exec.CommandContext(ctx, "docker", args...).CombinedOutput()
		return out
	}
	remove := []string{"rm", "--force", "--volumes"}
	for pod, id := range k.containers {
		remove = append(remove, id)
		if k.t.Failed() {
			k.t.Logf("%s:\n%s", pod, docker("logs", "--tail=10", id))
		}
	}
	docker(remove...)
	docker(append([]string{"volume", "rm"}, slices.Collect(maps.Keys(k.volumes))...)...)
	docker("network", "rm", k.name)
	docker("rmi", k.name)
}

// send pipes files to a docker command.
func (k *fakeKubelet) send(files []file, args ...string) {
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	for _, f := range files {
		f.Size = int64(len(f.content))
		must(k.t, w.WriteHeader(&f.Header))
		_, err := w.Write(f.content)
		must(k.t, err)
	}
	must(k.t, w.Close())
	cmd := exec.CommandContext(k.t.Context(), "docker", args...)
	cmd.Stdin = &archive
	_, err := launch.Output(cmd)
	must(k.t, err)
}

// start replaces a pod, which keeps only its persistent volumes. It runs the init containers, and
// returns when the main container has started.
func (k *fakeKubelet) start(name string, pod core.PodTemplateSpec) {
	k.templates[name] = pod
	uid := rand.Text()
	for _, c := range pod.Spec.InitContainers {
		k.startContainer(name, uid, c)
		if log, ok := k.finish(name); !ok {
			k.t.Fatalf("the container %s of %s failed:\n%s", c.Name, name, log)
		}
	}
	k.startContainer(name, uid, pod.Spec.Containers[0])
}

// finish waits for a pod's container to exit. It returns the log and whether it succeeded.
func (k *fakeKubelet) finish(pod string) (log string, ok bool) {
	ctx, cancel := context.WithTimeout(k.t.Context(), patience)
	defer cancel()
	code, err := exec.CommandContext(ctx, "docker", "wait", k.containers[pod]).Output()
	must(k.t, err)
	return k.log(pod), string(code) == "0\n"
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

func (k *fakeKubelet) log(pod string) string {
	out, err := exec.CommandContext(k.t.Context(), "docker", "logs", k.containers[pod]).CombinedOutput()
	must(k.t, err)
	return string(out)
}

// kill removes a pod's container, if it has one.
func (k *fakeKubelet) kill(pod string) {
	if id := k.containers[pod]; id != "" {
		run(k.t, "docker", "rm", "--force", id)
		delete(k.containers, pod)
	}
}

// loseDisk removes a pod and its volume.
func (k *fakeKubelet) loseDisk(pod string) {
	k.kill(pod)
	run(k.t, "docker", "volume", "rm", k.name+"-data-"+pod)
}

func (k *fakeKubelet) startContainer(name, uid string, c core.Container) {
	k.kill(name)
	pod := k.templates[name]
	user := pod.Spec.SecurityContext
	args := []string{
		"create", "--network", k.name, "--hostname", name, "--cap-drop=ALL",
		"--dns=127.0.0.1", // unknown names fail at once, and no lookup leaves the container
		fmt.Sprintf("--user=%d:%d", *user.RunAsUser, *user.RunAsGroup),
		fmt.Sprint("--read-only=", *c.SecurityContext.ReadOnlyRootFilesystem),
	}
	for _, s := range all[*core.Service](k.objects) {
		switch host := s.Name + "." + s.Namespace + ".svc"; {
		case !selects(&meta.LabelSelector{MatchLabels: s.Spec.Selector}, pod.Labels):
		case s.Spec.ClusterIP != core.ClusterIPNone:
			args = append(args, "--network-alias", host)
		case s.Name == pod.Spec.Subdomain && s.Spec.PublishNotReadyAddresses:
			args = append(args, "--network-alias", name+"."+host)
		case s.Spec.PublishNotReadyAddresses:
			args = append(args, "--network-alias", host)
		}
	}
	if c.Name == "worker" { // it exits if it reaches a gateway before its API key does
		args = append(args, "--restart=on-failure")
	}

	contents := map[string][]file{}
	for _, mount := range c.VolumeMounts {
		volume, files := k.volume(name, uid, mount.Name)
		k.volumes[volume] = true
		contents[mount.MountPath] = files
		args = append(args, "--volume", volume+":"+mount.MountPath)
	}

	program := "/fairlead"
	if c.Image == releasedImage {
		program = "/released"
	}
	variables, expand := k.variables(name, c)
	args = slices.Concat(args, variables, []string{k.name, program})
	for _, arg := range c.Args {
		args = append(args, expand.Replace(arg))
	}

	id := run(k.t, "docker", args...)
	k.containers[name] = id
	for dir, files := range contents {
		if len(files) > 0 {
			k.send(files, "cp", "-", id+":"+dir)
		}
	}
	run(k.t, "docker", "start", id)
}

// volume returns the Docker volume behind a mount, and the files to put there.
func (k *fakeKubelet) volume(pod, uid, mount string) (string, []file) {
	for _, v := range k.templates[pod].Spec.Volumes {
		switch {
		case v.Name != mount:
		case v.PersistentVolumeClaim != nil:
			return k.name + "-" + v.PersistentVolumeClaim.ClaimName, nil
		default:
			return k.name + "-" + mount + "-" + uid, k.files(pod, v)
		}
	}
	return k.name + "-" + mount + "-" + pod, nil // from the StatefulSet's claim template
}

// variables returns Docker's arguments for the environment, and a replacer for references to it.
func (k *fakeKubelet) variables(pod string, c core.Container) ([]string, *strings.Replacer) {
	var args, known []string
	for _, v := range c.Env {
		value := strings.NewReplacer(known...).Replace(v.Value)
		switch from := v.ValueFrom; {
		case from == nil:
		case from.SecretKeyRef != nil:
			ref := from.SecretKeyRef
			value = string(all[*core.Secret](k.objects)[ref.Name].Data[ref.Key])
		default:
			value = k.field(pod, from.FieldRef)
		}
		known, args = append(known, "$("+v.Name+")", value), append(args, "--env", v.Name+"="+value)
	}
	return args, strings.NewReplacer(known...)
}

// field implements the downward API.
func (k *fakeKubelet) field(pod string, ref *core.ObjectFieldSelector) string {
	fields := map[string]string{
		"metadata.name": pod, "spec.nodeName": cmp.Or(k.nodes[pod], "node-of-"+pod),
	}
	for key, value := range k.templates[pod].Annotations {
		fields["metadata.annotations['"+key+"']"] = value
	}

	value, ok := fields[ref.FieldPath]
	if !ok {
		k.t.Fatalf("%s has no field %s", pod, ref.FieldPath)
	}
	return value
}

// files returns a volume's files. They are root's, and readable by the pod's group.
func (k *fakeKubelet) files(pod string, v core.Volume) (files []file) {
	group := int(*k.templates[pod].Spec.SecurityContext.FSGroup)
	add := func(name string, mode int32, content []byte) {
		header := tar.Header{Name: name, Mode: int64(mode | 0o440), Gid: group}
		files = append(files, file{header, content})
	}
	switch {
	case v.ConfigMap != nil:
		for name, text := range all[*core.ConfigMap](k.objects)[v.ConfigMap.Name].Data {
			add(name, 0o644, []byte(text))
		}
	case v.DownwardAPI != nil:
		for _, item := range v.DownwardAPI.Items {
			add(item.Path, 0o644, []byte(k.field(pod, item.FieldRef)))
		}
	}
	if v.Secret == nil {
		return files
	}

	mode := *cmp.Or(v.Secret.DefaultMode, new(core.SecretVolumeSourceDefaultMode))
	data := all[*core.Secret](k.objects)[v.Secret.SecretName].Data
	for _, item := range v.Secret.Items {
		add(path.Dir(item.Path)+"/", 0o755, nil)
		add(item.Path, mode, data[item.Key])
	}
	if v.Secret.Items == nil {
		for name, content := range data {
			add(name, mode, content)
		}
	}
	return files
}

// agents returns the pods of the stateful sets by name.
func (k *fakeKubelet) agents() map[string]core.PodTemplateSpec {
	pods := map[string]core.PodTemplateSpec{}
	for name, set := range all[*apps.StatefulSet](k.objects) {
		pod := set.Spec.Template
		pod.Spec.Subdomain = set.Spec.ServiceName
		for i := range *set.Spec.Replicas {
			pods[fmt.Sprint(name, "-", set.Spec.Ordinals.Start+i)] = pod
		}
	}
	return pods
}

// await waits until a pod passes a probe.
func (k *fakeKubelet) await(pod string, probe *core.Probe) {
	k.t.Helper()
	k.until(pod+" passes its probe", func() error { return k.probe(pod, probe) })
}

// until repeats a check until it passes. It polls slowly, because each check starts a process.
func (k *fakeKubelet) until(what string, check func() error) {
	k.t.Helper()
	err := launch.Until(k.t.Context(), patience, time.Second/2,
		func(context.Context) error { return check() })
	if err != nil {
		k.t.Fatalf("waiting until %s: %v", what, err)
	}
}

// address returns a pod's IP address, or "" if it is not running.
func (k *fakeKubelet) address(pod string) string {
	const format = "--format={{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}"
	return run(k.t, "docker", "inspect", format, k.containers[pod])
}

func (k *fakeKubelet) probe(pod string, probe *core.Probe) error {
	ip := k.address(pod)
	if ip == "" {
		return errors.New("it is not running")
	}

	ctx, cancel := context.WithTimeout(k.t.Context(), 5*time.Second)
	defer cancel()
	if tcp := probe.TCPSocket; tcp != nil {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", net.JoinHostPort(ip, tcp.Port.String()))
		if err != nil {
			return err
		}
		return conn.Close()
	}

	// Like the kubelet, this client neither verifies nor presents a certificate.
	transport := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
	defer transport.CloseIdleConnections()
	get := probe.HTTPGet
	url := string(get.Scheme) + "://" + net.JoinHostPort(ip, get.Port.String()) + get.Path
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	must(k.t, err)
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return errors.New(resp.Status)
	}
	return nil
}

// awaitReady waits until a pod has passed all its probes.
func (k *fakeKubelet) awaitReady(pod string) {
	k.t.Helper()
	c := k.templates[pod].Spec.Containers[0]
	for _, probe := range []*core.Probe{c.StartupProbe, c.LivenessProbe, c.ReadinessProbe} {
		k.await(pod, probe)
	}
}
