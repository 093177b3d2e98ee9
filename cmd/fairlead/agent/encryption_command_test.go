//go:build unix

package agent

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
)

// A key service's client may leave a daemon or a tunnel behind, which inherits its output.
func TestKeyCommandThatLeavesAProcessBehind(t *testing.T) {
	for name, tc := range map[string]struct{ redirect, exit, problem string }{
		"standard error":  {redirect: ">/dev/null", exit: "0"},
		"standard output": {redirect: "2>/dev/null", exit: "0"},
		"failure":         {exit: "3", problem: `exit status 3: "a note"`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			pidFile := filepath.Join(t.TempDir(), "pid")
			t.Cleanup(func() {
				text, _ := os.ReadFile(pidFile)
				if pid, err := strconv.Atoi(strings.TrimSpace(string(text))); err == nil {
					_ = syscall.Kill(pid, syscall.SIGKILL)
				}
			})

			script := "sleep 600 " + tc.redirect + ` & echo $! >"$0"; ` +
				"echo key; echo a note >&2; exit " + tc.exit
			text, err := runKeyCommand(t.Context(), []string{"sh", "-c", script, pidFile})
			if tc.problem != "" {
				if err == nil || !strings.Contains(err.Error(), tc.problem) {
					t.Errorf("got the error %v, want %q", err, tc.problem)
				}
			} else if err != nil || string(text) != "key\n" {
				t.Errorf("got %q and %v, want the key", text, err)
			}
		})
	}
}
