package harness

import (
	"os/exec"
	"testing"
)

// Hosts reach each other, except across a partition. Heal removes the partition.
func TestNetworkCutsAndHeals(t *testing.T) {
	n := NewNetwork(t)
	a, b := n.Host(), n.Host()
	// A refused connection has reached the host. A partitioned one hangs.
	reaches := func(from, to *Host) bool {
		cmd := from.Command(exec.CommandContext(t.Context(), "ip", "-V"))
		cmd.Args = append(cmd.Args[:4], "bash", "-c",
			"timeout 0.5 bash -c ': > /dev/tcp/"+to.IP+"/9'")
		err := cmd.Run()
		exit, ok := err.(*exec.ExitError) //nolint:errorlint // nothing wraps it
		return ok && exit.ExitCode() == 1
	}
	if !reaches(a, b) || !reaches(b, a) {
		t.Fatal("two hosts of one network do not reach each other")
	}
	b.Cut(a)
	if reaches(a, b) {
		t.Fatal("a packet passed a cut")
	}
	n.Heal()
	if !reaches(a, b) || !reaches(b, a) {
		t.Fatal("the network is still partitioned after Heal")
	}
}
