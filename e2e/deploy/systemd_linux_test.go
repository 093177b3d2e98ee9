package deploy

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/fairlead/fairlead/e2e/harness"
)

// relocate rewrites a file, so that it names the test's folders and not the system's.
func relocate(t *testing.T, path string, pairs ...string) string {
	text, err := os.ReadFile(path)
	must(t, err)
	moved := strings.NewReplacer(pairs...).Replace(string(text))
	must(t, os.WriteFile(path, []byte(moved), 0o644))
	return moved
}

func TestUnitsAreValid(t *testing.T) {
	need(t, "systemd-analyze")
	dir := t.TempDir()
	run(t, harness.Binary(t), prepareArgs(dir, "systemd", agents)...)
	args := []string{"verify", "--man=no"}
	for _, name := range []string{"server", "agent@", "worker@", "outbox@"} {
		unit := filepath.Join(dir, "systemd", "fairlead-"+name+".service")
		text := relocate(t, unit, "/usr/bin/fairlead", harness.Binary(t))
		if strings.Contains(text, "RestartPreventExitStatus") {
			t.Errorf("the %s would stay down after a panic, which exits like a usage error", name)
		}
		if !strings.Contains(text, "EnvironmentFile=") {
			t.Errorf("the %s has no file for credentials", name)
		}
		args = append(args, unit)
	}
	// A misspelt setting is only a warning.
	out, err := exec.CommandContext(t.Context(), "systemd-analyze", args...).CombinedOutput()
	if err != nil || strings.Contains(string(out), "fairlead-") {
		t.Errorf("%v:\n%s", err, out)
	}
}

func TestUnitsFormACluster(t *testing.T) {
	harness.NeedCluster(t)
	t.Parallel()
	dir, binary := t.TempDir(), harness.Binary(t)
	host := fmt.Sprintf("127.77.%d.%d", os.Getpid()/250%250, os.Getpid()%250+1)
	words := fmt.Sprintf("g=gateway@api.example.com,%s c=control@%[1]s a=cell/cell-a@%[1]s", host)
	prepare := exec.CommandContext(t.Context(), binary, prepareArgs(dir, "systemd", words)...)
	said, err := prepare.CombinedOutput()
	must(t, err)
	folders := []string{"/usr/bin/fairlead", binary, "/etc/fairlead", dir, "/var/lib", t.TempDir()}
	unit := relocate(t, filepath.Join(dir, "systemd", "fairlead-agent@.service"), folders...)
	for _, name := range []string{"g", "c", "a"} {
		relocate(t, filepath.Join(dir, name, "agent.yaml"), folders...)
		start := strings.Fields(strings.ReplaceAll(find(`ExecStart=(.*)`, unit), "%i", name))
		harness.Start(t, name, exec.CommandContext(t.Context(), start[0], start[1:]...))
	}
	run(t, binary, strings.Fields(find(`fairlead (cluster bootstrap .*)`, string(said)))...)
	as := func(key, port, command string) []string {
		return append(strings.Fields(command), "--addr=https://"+host+":"+port,
			"--ca-file="+dir+"/ca.crt", "--token-file="+dir+"/"+key+".key")
	}
	seed := "cluster seed --wait-timeout 3m --cell cell-a=1 --tenant acme --keys-dir " + dir
	run(t, binary, as("admin", "7700", seed)...)

	t.Run("behind nginx", func(t *testing.T) {
		startNginx(t, dir, host)
		harness.Eventually(t, patience, "nginx forwards", func() bool {
			_, err := try(t, binary, as("acme", "7443", "health")...)
			return err == nil
		})
		work := as("worker", "7443", "worker --operation echo --echo")
		harness.Start(t, "worker", exec.CommandContext(t.Context(), binary, work...))
		const submit = "job submit echo --payload 4242 --deadline 3m --wait"
		out := run(t, binary, as("acme", "7443", submit)...)
		if !strings.Contains(out, "4242") {
			t.Errorf("the job's result is %q", out)
		}
	})
}

// startNginx runs the manual's example. Its second gateway is down.
func startNginx(t *testing.T, dir, host string) {
	need(t, "nginx")
	document, err := os.ReadFile("docs/operate/load-balancers.md")
	must(t, err)
	example := strings.NewReplacer(
		"10.0.0.21", host, "10.0.0.22:7700", host+":7799", "listen 443", "listen "+host+":7443",
		"/etc/nginx/api", dir+"/g/agent", "/etc/nginx/fairlead-", dir+"/",
	).Replace(find("(?s)```nginx(.*?)```", string(document)))
	config := `daemon off; master_process off; pid nginx.pid; events {}
		http { access_log off; client_body_temp_path tmp; proxy_temp_path tmp; fastcgi_temp_path tmp;
		uwsgi_temp_path tmp; scgi_temp_path tmp;` + example + "}"
	must(t, os.WriteFile(filepath.Join(dir, "nginx.conf"), []byte(config), 0o600))
	args := []string{"-p", dir, "-c", "nginx.conf", "-e", "stderr"}
	harness.Start(t, "nginx", exec.CommandContext(t.Context(), "nginx", args...))
}

func find(pattern, text string) string {
	return regexp.MustCompile(pattern).FindStringSubmatch(text)[1]
}
