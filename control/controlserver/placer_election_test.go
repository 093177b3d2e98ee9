package controlserver

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/fairlead/fairlead/control/command"
)

func TestSignUpRightAfterAnElection(t *testing.T) {
	for name, want := range map[string]struct {
		westLives bool
		within    time.Duration
	}{
		"all cells report": {true, 1500 * time.Millisecond},
		"a cell is down":   {false, 3 * time.Second},
	} {
		test := func(t *testing.T, c *cluster) {
			c.openCell("east", 100, nil)
			c.openCell("west", 100, nil)

			// A status command leaves a snapshot in which every cell is silent.
			lead, elected := c.beginTerm(2, 1), time.Now()
			if _, err := lead.placer.loads(c.ctx); err != nil {
				t.Fatal(err)
			}

			signedUp := make(chan error, 1)
			go func() { signedUp <- second(c.Tenants().CreateTenant(c.ctx, request("acme", 1))) }()
			synctest.Wait()
			<-time.After(time.Second)
			c.register(command.RoleCell, "east-a", "east")
			if want.westLives {
				c.register(command.RoleCell, "west-a", "west")
			}

			if err := <-signedUp; err != nil || time.Since(elected) > want.within {
				t.Errorf("the sign-up ended after %v: %v", time.Since(elected), err)
			}
		}
		t.Run(name, func(t *testing.T) { inCluster(t, test) })
	}
}
