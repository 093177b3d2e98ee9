package commands

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/fairlead/fairlead/cmd/fairlead/config"
	"github.com/fairlead/fairlead/cmd/fairlead/launch"
	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/e2e/harness"
	"github.com/fairlead/fairlead/e2e/testenv"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// awaitMax limits the wait for an expected event on a busy machine.
const awaitMax = 60 * time.Second

// scriptMax limits all scripts together, so that a hung command cannot block the test run.
const scriptMax = 4 * time.Minute

// sample names the scripts that run without FAIRLEAD_FULL. Scripts are slow, because each command
// starts a process.
var sample = []string{"restart"}

// TestScripts runs testdata/script against the real binary. Each script has its own working
// directory, and its processes are interrupted when it ends.
func TestScripts(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("the scripts run other processes, which the race detector does not see")
	}
	harness.NeedSignals(t)
	binary := harness.Binary(t)
	testscript.Run(t, testscript.Params{
		Dir:      filepath.Join("testdata", "script"),
		Deadline: time.Now().Add(scriptMax),
		Setup: func(e *testscript.Env) error {
			name := strings.TrimPrefix(filepath.Base(e.WorkDir), "script-")
			if !testenv.Full() && !testenv.Named() && !slices.Contains(sample, name) {
				e.T().Skip("it is not in the sample: name it with -run, or set FAIRLEAD_FULL=1")
			}
			e.Setenv("PATH", filepath.Dir(binary)+string(os.PathListSeparator)+e.Getenv("PATH"))
			e.Setenv("HOME", e.WorkDir)
			e.Setenv("NOON", harness.NoonZone())
			return nil
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"ready":  command(1, ready),
			"exits":  command(2, exits),
			"await":  command(2, await),
			"keep":   command(1, keep),
			"fill":   command(2, fill),
			"flip":   command(1, flip),
			"unhex":  command(2, unhex),
			"gone":   command(1, gone),
			"target": command(1, target),
		},
	})
}

// command returns a script command that requires at least n arguments.
func command(
	n int, run func(ts *testscript.TestScript, args []string) error,
) func(*testscript.TestScript, bool, []string) {
	return func(ts *testscript.TestScript, neg bool, args []string) {
		if neg || len(args) < n {
			ts.Fatalf("the command wants %d arguments and no !", n)
		}
		ts.Check(run(ts, args))
	}
}

// until polls done until it returns nil.
func until(done func(context.Context) error) error {
	ctx := context.Background() //nolint:forbidigo // script commands have no context
	return launch.Until(ctx, awaitMax, 10*time.Millisecond, done)
}

// ready waits until the server of a state directory responds, and stores its address in ADDR.
func ready(ts *testscript.TestScript, args []string) error {
	return until(func(ctx context.Context) error {
		creds, err := config.ReadCredentials(ts.MkAbs(args[0]))
		if err != nil {
			return err
		}
		for _, k := range creds.Keys {
			if k.Name != "admin" {
				continue
			}
			conn, err := client.Dial(client.Config{Addr: creds.Addr, Token: client.Token(k.Secret)})
			if err != nil {
				return err
			}
			defer conn.Close()
			ts.Setenv("ADDR", creds.Addr)
			_, err = fairleadv1connect.NewStatusServiceClient(conn.HTTP, conn.URL,
				conn.Options...).GetStatus(ctx, &fairleadv1.GetStatusRequest{})
			return err
		}
		return errors.New("there is no admin key")
	})
}

// exits runs a program and checks that its exit code is the first argument.
func exits(ts *testscript.TestScript, args []string) error {
	want, err := strconv.Atoi(args[0])
	if err != nil {
		return err
	}
	got := 0
	if err := ts.Exec(args[1], args[2:]...); err != nil {
		exit, ok := errors.AsType[*exec.ExitError](err)
		if !ok {
			return err
		}
		got = exit.ExitCode()
	}
	if got != want {
		return fmt.Errorf("the exit code is %d, not %d", got, want)
	}
	return nil
}

// await runs a program repeatedly until its standard output matches the first argument.
func await(ts *testscript.TestScript, args []string) error {
	re, err := regexp.Compile("(?m)" + args[0])
	if err != nil {
		return err
	}
	return until(func(context.Context) error {
		if err := ts.Exec(args[1], args[2:]...); err != nil {
			return err
		}
		if !re.MatchString(ts.ReadFile("stdout")) {
			return fmt.Errorf("the output does not match %q", args[0])
		}
		return nil
	})
}

// keep stores the last standard output in a variable, or the part that a pattern's group matches.
func keep(ts *testscript.TestScript, args []string) error {
	value := strings.TrimSpace(ts.ReadFile("stdout"))
	if len(args) > 1 {
		m := regexp.MustCompile("(?m)" + args[1]).FindStringSubmatch(value)
		if m == nil {
			return fmt.Errorf("the output does not match %q", args[1])
		}
		value = m[1]
	}
	ts.Setenv(args[0], value)
	return nil
}

// fill writes a file of the given size that contains a JSON string.
func fill(ts *testscript.TestScript, args []string) error {
	n, err := strconv.Atoi(args[0])
	if err != nil || n < 2 {
		return fmt.Errorf("a size of %q", args[0])
	}
	return os.WriteFile(ts.MkAbs(args[1]), []byte(`"`+strings.Repeat("x", n-2)+`"`), 0o600)
}

// flip changes a byte in the first entry of a cell's log that names acme. An arbitrary byte could
// be padding between entries, where a change is harmless.
func flip(ts *testscript.TestScript, args []string) error {
	const text = "acme"
	dir := args[0]
	segments, _ := filepath.Glob(filepath.Join(ts.MkAbs(dir), "log", "*.wal"))
	if len(segments) == 0 {
		return fmt.Errorf("no log in %s", dir)
	}
	content := []byte(ts.ReadFile(segments[0]))
	at := bytes.Index(content, []byte(text))
	if at < 0 {
		return fmt.Errorf("%s does not contain %q", segments[0], text)
	}
	content[at] ^= 0x55
	return os.WriteFile(segments[0], content, 0o600)
}

// unhex writes a file of bytes that a script cannot hold.
func unhex(ts *testscript.TestScript, args []string) error {
	var b []byte
	if _, err := fmt.Sscanf(args[0], "%x", &b); err != nil {
		return err
	}
	return os.WriteFile(ts.MkAbs(args[1]), b, 0o600)
}

// gone waits for the exit of the process whose ID is in a file.
func gone(ts *testscript.TestScript, args []string) error {
	pid, err := strconv.Atoi(strings.TrimSpace(ts.ReadFile(args[0])))
	if err != nil {
		return err
	}
	p, err := os.FindProcess(pid)
	if err != nil {
		return err
	}
	return until(func(context.Context) error {
		if there := p.Signal(syscall.Signal(0)) == nil; !there {
			return nil
		}
		// A zombie process has exited too.
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
		if err == nil && strings.Contains(string(stat), ") Z ") {
			return nil
		}
		return fmt.Errorf("process %d still runs", pid)
	})
}

// target starts an HTTP server for jobs and stores its address in a variable. /echo returns the
// payload, /refuse fails permanently, and /break fails temporarily.
func target(ts *testscript.TestScript, args []string) error {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /echo", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", r.Header.Get("Content-Type"))
		_, _ = io.Copy(w, r.Body) // the caller may have disconnected
	})
	mux.HandleFunc("POST /refuse", func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "never", http.StatusUnprocessableEntity)
	})
	mux.HandleFunc("POST /break", func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "broken", http.StatusInternalServerError)
	})
	mux.HandleFunc("POST /guarded", func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "Bearer s3cret" {
			http.Error(w, "no credential", http.StatusUnauthorized)
		}
	})
	s := httptest.NewServer(mux)
	ts.Defer(s.Close)
	ts.Setenv(args[0], s.URL)
	return nil
}
