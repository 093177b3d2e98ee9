package runcmd

import (
	"runtime"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
)

// operatingSystem is a variable so that tests can name another system.
var operatingSystem = runtime.GOOS

// checkSystem rejects a command that stores a Raft log on Windows, which cannot sync a directory.
func checkSystem(*cobra.Command, []string) error {
	return cli.InvalidIf(operatingSystem == "windows", "operating system",
		"run this command in WSL; clients and workers also run on Windows",
		"servers need Linux, macOS or WSL")
}
