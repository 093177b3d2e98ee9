package agent

import (
	"os"
	"path/filepath"

	"github.com/fairlead/fairlead/dataplane/route"
)

// ownerInRoutes returns the cluster that a control agent's cached routes name, or "". The oldest
// state directories have no ownerFile.
func ownerInRoutes(dir string) string {
	data, err := os.ReadFile(filepath.Join(dir, routesFile))
	if err != nil {
		return ""
	}

	saved, err := route.Decode(data)
	if err != nil {
		return ""
	}
	return saved.Cluster
}
