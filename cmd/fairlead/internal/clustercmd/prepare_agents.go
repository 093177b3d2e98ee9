package clustercmd

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/fairlead/fairlead/cmd/fairlead/agent/agentconfig"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/deploy"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
)

// noteAgents shows each agent's API address and memory. It uses standard error, because the result
// of the command is the list of files.
func noteAgents(a *cli.App, cluster deploy.Cluster) error {
	table := output.NewTable("AGENT", "ADDRESS", "MEMORY")
	for _, agent := range cluster {
		share := cmp.Or(agent.MemoryPercent, agentconfig.MemoryPercentDefault)
		table.Add(agent.Name, agent.APIAt(agent.Host), fmt.Sprintf("%d%% of the machine", share))
	}

	var text strings.Builder
	p := output.Printer{Out: &text, Format: output.FormatTable}
	if err := p.Print(table); err != nil {
		return err
	}
	a.Notef("\n%s", text.String())
	return nil
}

// warnOfKeptConfigs names the agents whose configuration in dir is not the generated one in files.
func warnOfKeptConfigs(a *cli.App, dir string, cluster deploy.Cluster, files map[string][]byte) {
	var names []string
	for _, agent := range cluster {
		kept, err := os.ReadFile(filepath.Join(dir, agent.ConfigPath()))
		if err != nil || !bytes.Equal(kept, files[agent.ConfigPath()]) {
			names = append(names, agent.Name)
		}
	}

	if len(names) > 0 {
		a.Notef("Warning: kept the existing agent.yaml of %s, where the address or "+
			"limits.memory-percent may differ from this table.", strings.Join(names, ", "))
	}
}
