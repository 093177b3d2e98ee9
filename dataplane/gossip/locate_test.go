package gossip

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyARunningAgentIsLocated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		defer settle()
		network := newNetwork()
		cfg := config(network, 2)
		cfg.APIAddress, cfg.RaftAddress = "api.invalid:7700", "raft.invalid:7701"
		g, peer := start(t, config(network, 1)), start(t, cfg)
		defer stop(t, g)
		within(t, time.Minute, "both are alive", func() bool { return alive(g, 1, 2) })

		for _, host := range []string{"api.invalid", "raft.invalid"} {
			if got := fmt.Sprint(g.IPsOf(host)); got != "[10.0.0.2]" {
				t.Errorf("%s is at %s, want [10.0.0.2]", host, got)
			}
		}
		if !g.Responds(cfg.Name) {
			t.Error("a running agent does not respond, want a response")
		}

		stop(t, peer)
		if g.Responds(cfg.Name) {
			t.Error("a stopped agent responds, want no response")
		}
		within(t, time.Minute, "the peer is dead", func() bool { return alive(g, 1) })
		if got := g.IPsOf("api.invalid"); len(got) > 0 {
			t.Errorf("a dead agent is at %v, want no address", got)
		}
	})
}
