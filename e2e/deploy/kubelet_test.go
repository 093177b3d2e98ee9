package deploy

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/fairlead/fairlead/cmd/fairlead/launch"
	"github.com/fairlead/fairlead/e2e/harness"
)

// fakeKubelet runs pods as Docker containers, with the user, the read-only root, the variables, the
// files with their owner and mode, and the DNS names that Kubernetes would give them.
type fakeKubelet struct {
	t          *testing.T
	name       string // of its network and its image
	objects    []meta.Object
	containers map[string]string // by pod
}

type file struct {
	tar.Header
	content []byte
}

func newKubelet(t *testing.T) *fakeKubelet {
	need(t, "docker")
	if _, err := try(t, "docker", "version"); err != nil {
		t.Skipf("no Docker engine answers: %v", err)
	}
	k := &fakeKubelet{
		t: t, name: fmt.Sprint("fairlead-pods-", os.Getpid()), containers: map[string]string{},
	}
	binary, err := os.ReadFile(harness.Binary(t))
	must(t, err)
	t.Cleanup(k.clean)
	k.send([]file{
		{tar.Header{Name: "fairlead", Mode: 0o755}, binary},
		{tar.Header{Name: "data/", Mode: 0o2775, Gid: 10001}, nil},
	}, "import", "-", k.name)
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

// start replaces a pod's container with a new one that has empty disks.
func (k *fakeKubelet) start(name string, pod core.PodTemplateSpec, c core.Container) string {
	if old := k.containers[name]; old != "" {
		run(k.t, "docker", "rm", "--force", "--volumes", old)
	}
	user := pod.Spec.SecurityContext
	args := []string{
		"create", "--network", k.name, "--hostname", name, "--cap-drop=ALL",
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
		}
	}
	for _, mount := range c.VolumeMounts {
		args = append(args, "--volume", mount.MountPath)
	}
	args = slices.Concat(args, k.variables(name, c), []string{k.name, "/fairlead"}, c.Args)
	id := run(k.t, "docker", args...)
	k.containers[name] = id
	for _, mount := range c.VolumeMounts {
		for _, v := range pod.Spec.Volumes {
			if v.Name == mount.Name && v.EmptyDir == nil {
				k.send(k.files(v, int(*user.FSGroup)), "cp", "-", id+":"+mount.MountPath)
			}
		}
	}
	run(k.t, "docker", "start", id)
	return id
}

func (k *fakeKubelet) variables(pod string, c core.Container) (args []string) {
	var known []string
	for _, v := range c.Env {
		value := strings.NewReplacer(known...).Replace(v.Value)
		switch from := v.ValueFrom; {
		case from == nil:
		case from.SecretKeyRef != nil:
			ref := from.SecretKeyRef
			value = string(all[*core.Secret](k.objects)[ref.Name].Data[ref.Key])
		case from.FieldRef.FieldPath == "metadata.name":
			value = pod
		}
		known, args = append(known, "$("+v.Name+")", value), append(args, "--env", v.Name+"="+value)
	}
	return args
}

// files returns a volume's files. They are root's, and readable by the pod's group.
func (k *fakeKubelet) files(v core.Volume, group int) (files []file) {
	add := func(name string, mode int32, content []byte) {
		header := tar.Header{Name: name, Mode: int64(mode | 0o440), Gid: group}
		files = append(files, file{header, content})
	}
	if v.ConfigMap != nil {
		for name, text := range all[*core.ConfigMap](k.objects)[v.ConfigMap.Name].Data {
			add(name, 0o644, []byte(text))
		}
		return files
	}
	data := all[*core.Secret](k.objects)[v.Secret.SecretName].Data
	for _, item := range v.Secret.Items {
		add(path.Dir(item.Path)+"/", 0o755, nil)
		add(item.Path, *v.Secret.DefaultMode, data[item.Key])
	}
	if v.Secret.Items == nil {
		for name, content := range data {
			add(name, *v.Secret.DefaultMode, content)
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
	const format = "--format={{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}"
	ip := run(k.t, "docker", "inspect", format, k.containers[pod])
	if ip == "" {
		k.t.Fatalf("%s has ended", pod)
	}
	// Like the kubelet, this client neither verifies nor presents a certificate.
	transport := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
	defer transport.CloseIdleConnections()
	harness.Eventually(k.t, patience, pod+" passes its probe", func() bool {
		ctx, cancel := context.WithTimeout(k.t.Context(), 5*time.Second)
		defer cancel()
		if tcp := probe.TCPSocket; tcp != nil {
			conn, err := new(net.Dialer).DialContext(ctx, "tcp",
				net.JoinHostPort(ip, tcp.Port.String()))
			return err == nil && conn.Close() == nil
		}
		get := probe.HTTPGet
		url := string(get.Scheme) + "://" + net.JoinHostPort(ip, get.Port.String()) + get.Path
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
		must(k.t, err)
		resp, err := transport.RoundTrip(req)
		return err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK
	})
}
