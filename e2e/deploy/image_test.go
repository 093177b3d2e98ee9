package deploy

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/fairlead/fairlead/e2e/harness"
)

// The image contains only the binary, so this test reveals any dependency on the host's files.
func TestImageRunsAServer(t *testing.T) {
	harness.NeedCluster(t)
	if runtime.GOOS != "linux" {
		t.Skip("the container needs a binary for Linux")
	}
	need(t, "docker")
	if _, err := try(t, "docker", "version"); err != nil {
		t.Skipf("no Docker engine answers: %v", err)
	}
	t.Parallel()
	dir := t.TempDir()
	k := &fakeKubelet{
		t: t, name: strings.ToLower(filepath.Base(filepath.Dir(dir))),
		containers: map[string]string{},
	}
	t.Cleanup(k.clean)
	must(t, os.MkdirAll(dir+"/volumes/data", 0o755))
	run(t, "cp", harness.Binary(t), dir+"/fairlead")
	run(t, "cp", ".tools/prebuilt.Dockerfile", dir+"/Dockerfile")
	run(t, "docker", "build", "--quiet", "--tag", k.name, dir)
	id := run(t, "docker", "run", "--detach", "--network=none", "--read-only",
		"--volume=/data", k.name)
	k.containers["server"] = id
	harness.Eventually(t, patience, "the image's health check passes", func() bool {
		_, err := try(t, "docker", "exec", id, "/fairlead", "health")
		return err == nil && strings.Contains(run(t, "docker", "logs", id), "--wait")
	})
	connect := strings.Fields(find(`(--ca-fingerprint \S+ --token \S+)`,
		run(t, "docker", "logs", id)))
	inside := func(args ...string) string {
		command := append([]string{"exec", id, "/fairlead", "--addr=https://localhost:7700"},
			connect...)
		return run(t, "docker", append(command, args...)...)
	}
	if out := inside("version"); !strings.Contains(out, "(embedded)") {
		t.Errorf("no time zone rules in:\n%s", out)
	}
	inside("job", "submit", "echo", "--tenant=acme")
	// Vancouver has stayed at UTC-7 in winter since 2026, which older rules do not know.
	out := inside("schedule", "create", "winter", "echo", "--tenant=acme",
		"--cron=0 9 15 1 *", "--timezone=America/Vancouver", "--output=json")
	if !strings.Contains(out, "-01-15T16:00:00Z") {
		t.Errorf("the schedule uses outdated rules:\n%s", out)
	}
}
