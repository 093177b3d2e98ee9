package agent

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/fairlead/fairlead/dataplane/route"
)

func TestDiskOfAnotherClusterIsRejected(t *testing.T) {
	dir := t.TempDir()
	check(t, checkOwner(dir, "staging")) // a start that no control plane accepts leaves no mark
	check(t, recordOwner(dir, "production"))
	check(t, checkOwner(dir, "production"))

	err := checkOwner(dir, "staging")
	if err == nil || !strings.Contains(err.Error(), `holds the data of cluster "production"`) {
		t.Errorf("got %v, want an error that names the disk's cluster", err)
	}
}

func TestRoutesIdentifyTheDiskOfAnEarlierRelease(t *testing.T) {
	dir := t.TempDir()
	routes := route.Encode(route.Saved{Cluster: "production", Table: &route.Table{}})
	check(t, os.WriteFile(filepath.Join(dir, routesFile), routes, 0o600))

	check(t, checkOwner(dir, "production"))
	if checkOwner(dir, "staging") == nil {
		t.Error("another cluster may use the disk")
	}
}
