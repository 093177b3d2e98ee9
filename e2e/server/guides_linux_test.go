package server

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/manual"
)

// guideCommand returns the first command of a guide's shell examples that contains text.
func guideCommand(t *testing.T, guide, text string) string {
	t.Helper()
	page, err := os.ReadFile("../../docs/operate/" + guide)
	if err != nil {
		t.Fatal(err)
	}

	examples, _ := manual.Examples(guide, string(page))
	for _, e := range examples {
		for line := range strings.Lines(strings.ReplaceAll(e.Text, "\\\n", "")) {
			if e.Lang == "sh" && strings.Contains(line, text) {
				return strings.TrimSpace(line)
			}
		}
	}
	t.Fatalf("%s has no command with %q", guide, text)
	return ""
}

// onOwnMachine runs commands as root, after testdata/machine.sh. They have their own users, state
// directories, processes and network, so nothing outlives the test.
func onOwnMachine(t *testing.T, commands ...string) {
	t.Helper()
	for _, program := range []string{"bash", "ip", "runuser", "setpriv", "useradd"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skipf("%s is not installed", program)
		}
	}
	isolated := func(args ...string) *exec.Cmd {
		flags := []string{"--mount", "--net", "--pid", "--mount-proc", "--kill-child"}
		return exec.CommandContext(t.Context(), "unshare", append(flags, args...)...)
	}
	if out, err := isolated("true").CombinedOutput(); err != nil {
		t.Skipf("cannot create namespaces, which needs root: %v: %s", err, out)
	}

	cmd := isolated("bash", "-c", ". testdata/machine.sh\n"+strings.Join(commands, "\n"))
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "BINARY=" + harness.Binary(t)}
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v:\n%s", err, out)
	}
}

func TestTheServicesUserRestoresAndGrows(t *testing.T) {
	t.Parallel()
	for name, install := range map[string]func(*testing.T) string{
		"package": func(*testing.T) string { return "postinst; start_unit" },
		"upgraded package": func(*testing.T) string {
			return "add_user; start_unit; chmod 751 /var/lib/fairlead; postinst\n" +
				`[[ $(stat -c %a /var/lib/fairlead) == 751 ]]`
		},
		"no package": func(t *testing.T) string {
			return guideCommand(t, "systemd.md", "useradd") + "\n" +
				guideCommand(t, "systemd.md", "install -d --owner") + "; start_unit"
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			onOwnMachine(t, install(t),
				"fairlead job submit export --tenant acme",
				"back_up",
				"stop_server",
				"mv /var/lib/fairlead/server /var/lib/fairlead/server.old",
				"as_user "+guideCommand(t, "backup.md", "--dir /var/lib/fairlead/server"),
				"start_unit",
				"[[ $(fairlead job list --tenant acme) == *export* ]]",
				"stop_server",
				guideCommand(t, "single-machine.md", "server grow")+" --yes",
				"as_user test -w /var/lib/fairlead/control-1 -a -w /var/lib/fairlead/cell-1-1")
		})
	}
}

func TestADeniedRestoreSaysHowToKeepItsDirectory(t *testing.T) {
	t.Parallel()
	restore := "as_user " + guideCommand(t, "backup.md", "--dir /var/lib/fairlead/server")
	onOwnMachine(t, "add_user; start_unit; back_up; stop_server",
		"rm -r /var/lib/fairlead/server",
		"said=$("+restore+" 2>&1 || true)",
		`[[ $said == *"permission denied"*"give it to this user"* ]]`,
		"install -d -o fairlead /var/lib/fairlead/server",
		restore)
}

func TestARehearsalRunsNoJobAndSendsNoWebhook(t *testing.T) {
	t.Parallel()
	onOwnMachine(t, "postinst",
		// Production may reach the receiver, and the copy has the same settings.
		"export FAIRLEAD_SERVER_LIMITS_CALLBACK_ALLOW_NETWORKS=127.0.0.0/8",
		"start_unit",
		"fairlead job submit export --tenant acme",
		"fairlead job cancel --tenant acme $(fairlead job submit mail --tenant acme -o name"+
			" --callback http://127.0.0.1:9/hook)",
		`attempts() { fairlead job list --tenant acme -o json | grep '"attempt"' || true; }`,
		"back_up; stop_server",
		guideCommand(t, "backup.md", "backup restore --target /mnt/backups --dir rehearsal"),
		guideCommand(t, "backup.md", "server --dir rehearsal")+" &",
		"FAIRLEAD_CA_FILE=rehearsal/tls/ca.crt; await fairlead job list --tenant acme",
		"fairlead worker --operation export --echo &",
		"before=$(attempts); sleep 3",
		`[[ $(attempts) == "$before" && $(fairlead status) == *"fairlead cluster resume"* ]]`,
		`[[ -n $(fairlead job list --tenant acme --operation export --state ready -o name) ]]`,
		guideCommand(t, "backup.md", "cluster resume"),
		`ran() { [[ -n $(fairlead job list --tenant acme --state succeeded -o name) ]]; }`,
		"await ran")
}
