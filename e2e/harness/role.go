package harness

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"testing"

	"github.com/fairlead/fairlead/cmd/fairlead/launch"
)

// Environment variables that select a test binary's role, and those documented in the package
// comment.
const (
	roleEnv   = "FAIRLEAD_E2E_ROLE"
	argsEnv   = "FAIRLEAD_E2E_ARGS"
	binaryEnv = "FAIRLEAD_BINARY"
)

// Role is the main function of a test binary that was re-executed as a child process. args holds
// the argument of Spawn as JSON. SIGTERM and SIGINT cancel the context.
type Role func(ctx context.Context, args json.RawMessage) error

// Main runs the tests, or the role that the process was started for, and returns the exit code.
func Main(m *testing.M, roles map[string]Role) int {
	name := os.Getenv(roleEnv)
	if name == "" {
		defer removeBuilt()
		return m.Run()
	}
	role := roles[name]
	if role == nil {
		fmt.Fprintf(os.Stderr, "no role %q in this test binary\n", name)
		return 2
	}
	root := context.Background() //nolint:forbidigo // this is where the process begins
	ctx, stop := signal.NotifyContext(root, os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := role(ctx, json.RawMessage(os.Getenv(argsEnv))); err != nil {
		fmt.Fprintf(os.Stderr, "%s: %v\n", name, err)
		return 1
	}
	return 0
}

// Spawn starts the test binary again in a role. Each line that the process completes on its
// standard output is given to line, from one goroutine, and all of them before Ended is closed;
// line may be nil.
func Spawn(tb testing.TB, role string, args any, line func([]byte)) *Process {
	tb.Helper()
	cmd := RoleCommand(tb, role, args)
	cmd.Stdout = launch.Lines(line)
	return Start(tb, role, cmd)
}

// RoleCommand returns a command that runs the test binary again in a role.
func RoleCommand(tb testing.TB, role string, args any) *exec.Cmd {
	tb.Helper()
	self, err := os.Executable()
	must(tb, err)
	text, err := json.Marshal(args)
	must(tb, err)
	cmd := exec.CommandContext(tb.Context(), self, "-test.run=^$")
	cmd.Env = []string{roleEnv + "=" + role, argsEnv + "=" + string(text)}
	return cmd
}
