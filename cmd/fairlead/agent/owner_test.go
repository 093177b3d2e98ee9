package agent

import (
	"strings"
	"testing"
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
