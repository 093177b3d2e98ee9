package agent

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/fairlead/fairlead/control/identity"
)

// ownerFile holds the id of the cluster that a replica's state directory belongs to.
const ownerFile = "cluster-id"

// checkOwner rejects the state directory of another cluster, such as a volume that an earlier
// installation has left behind.
func checkOwner(dir, cluster string) error {
	owner, err := readOwner(dir)
	if err != nil || owner == "" || owner == cluster {
		return err
	}

	return &identity.FileError{
		Path: dir,
		Problem: fmt.Sprintf("holds the data of cluster %.70q, but the agent's certificate is "+
			"for cluster %q", owner, cluster),
		Remedy: "use that cluster's certificates or an empty disk; if its CA is lost, pass its " +
			"id to fairlead cluster prepare as --cluster-id",
	}
}

// readOwner returns the cluster of a state directory, or "" if it is unknown.
func readOwner(dir string) (string, error) {
	text, err := os.ReadFile(filepath.Join(dir, ownerFile))
	if !errors.Is(err, fs.ErrNotExist) {
		return strings.TrimSpace(string(text)), err
	}
	return ownerInRoutes(dir), nil
}

// recordOwner marks an unmarked state directory. Call it only once the control plane has accepted
// the agent, so that one start with the wrong certificate cannot mislabel the directory.
func recordOwner(dir, cluster string) error {
	path := filepath.Join(dir, ownerFile)
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return identity.WritePublic(path, []byte(cluster+"\n"))
}
