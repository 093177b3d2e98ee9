package runcmd

import (
	"context"
	"io"
	"os"
	"runtime"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
)

func TestServersOnWindowsNameTheSupportedSystems(t *testing.T) {
	operatingSystem = "windows"
	t.Cleanup(func() { operatingSystem = runtime.GOOS })
	t.Chdir(t.TempDir())

	// A server that starts by mistake must stop again.
	ended, cancel := context.WithCancel(t.Context())
	cancel()

	for _, line := range []string{
		"demo", "demo --whale", "dev", "server --dir state",
		"agent --name a --role control --tls-dir tls --dir state",
	} {
		app, root := cli.New("test"), &cobra.Command{SilenceUsage: true}
		root.AddCommand(DemoCommand(app), DevCommand(app), ServerCommand(app),
			AgentCommand(app, DefaultHooks()))
		root.SetErr(io.Discard)
		root.SetArgs(strings.Fields(line))

		err := root.ExecuteContext(ended)
		if err == nil || !strings.Contains(err.Error(), "Linux, macOS or WSL") {
			t.Errorf("%s: got %v, want the supported systems", line, err)
		}
		if left, err := os.ReadDir("."); err != nil || len(left) > 0 {
			t.Errorf("%s left %v behind: %v", line, left, err)
		}
	}
}
