package consensus

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestSoleVoterWaitsForItsDisk(t *testing.T) {
	for _, inCluster := range []bool{false, true} {
		for _, stall := range []time.Duration{
			8 * time.Second, soleWriteDeadline - time.Second, soleWriteDeadline + time.Second,
		} {
			t.Run(fmt.Sprintf("cluster=%v/%v", inCluster, stall), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { testSoleVoterWaits(t, inCluster, stall) })
			})
		}
	}
}

func testSoleVoterWaits(t *testing.T, inCluster bool, stall time.Duration) {
	messages, err := os.Create(filepath.Join(t.TempDir(), "messages"))
	if err != nil {
		t.Fatal(err)
	}
	defer messages.Close()
	c := newCluster(t, func(cfg *Config) {
		cfg.WriteDeadline, cfg.Logger = 0, slog.New(slog.NewTextHandler(messages, nil))
		if !inCluster {
			cfg.Transport, cfg.Advertise, cfg.Voters = nil, "", nil
		}
	}, "a")
	r, lost := c.lead()

	release := make(chan struct{})
	r.disk.set(nil, release)
	slow := r.group.Propose(ledgerEntry(1, c.size))
	<-time.After(writeStalledAfter - time.Second)
	early := r.group.StalledWrite()
	time.Sleep(stall - writeStalledAfter + time.Second)
	if late := r.group.StalledWrite(); early != 0 || late.Round(time.Second) != stall {
		t.Errorf("the write is stalled for %v and then %v, want 0 and %v", early, late, stall)
	}
	close(release)
	_, _, err = slow.Wait(t.Context())

	if !strings.Contains(string(readFile(t, messages.Name())), "disk is slow") {
		t.Error("the replica did not warn")
	}
	if stall > soleWriteDeadline {
		fatal := <-r.fatal
		if !strings.Contains(Remedy(fatal), "CPU time") {
			t.Errorf("the remedy blames only the disk: %s", Remedy(fatal))
		}
		if err == nil || !errors.Is(fatal, ErrWriteDeadline) {
			t.Errorf("the proposal got %v, and OnFatal got %v", err, fatal)
		}
		return
	}
	if err != nil {
		t.Fatal(err)
	}

	propose(t, r.group, ledgerEntry(2, c.size))
	select {
	case <-lost:
		t.Error("the replica lost its leadership")
	default:
	}
}

func TestWriteDeadlineFollowsTheVoters(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		c := newCluster(t, nil, "a")
		a, _ := c.lead()
		b := c.open("b", nil)
		for _, votes := range []bool{false, true} {
			err := a.group.AddPeer(t.Context(), Peer{ID: "b", Address: "b", Voter: votes})
			if err != nil {
				t.Fatal(err)
			}
			c.converge(c.propose(1))

			aWaits, bWaits := a.group.files.guard.alone(), b.group.files.guard.alone()
			if aWaits == votes || bWaits {
				t.Errorf("b votes: %v; a waits: %v; b waits: %v", votes, aWaits, bWaits)
			}
		}
	})
}
