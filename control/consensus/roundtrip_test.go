package consensus

import (
	"fmt"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

func TestTheRoundTripIsThatOfTheNearestMajority(t *testing.T) {
	const ms = time.Millisecond
	type follower struct {
		roundTrip        time.Duration
		silent, nonvoter bool
	}
	for name, tt := range map[string]struct {
		followers []follower
		want      time.Duration
	}{
		"a sole voter": {nil, 0},
		"three voters": {[]follower{{roundTrip: 9 * ms}, {roundTrip: 2 * ms}}, 2 * ms},
		"five voters": {
			[]follower{{roundTrip: ms}, {roundTrip: 3 * ms}, {roundTrip: 2 * ms}, {roundTrip: 9 * ms}},
			2 * ms,
		},
		"the nearest is down": {[]follower{{roundTrip: ms, silent: true}, {roundTrip: 9 * ms}}, 9 * ms},
		"the nearest has no vote": {
			[]follower{{roundTrip: ms, nonvoter: true}, {roundTrip: 4 * ms}, {roundTrip: 9 * ms}},
			4 * ms,
		},
		"no majority": {[]follower{{roundTrip: ms, silent: true}}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			n := &network{
				electionTimeout: time.Hour,
				contacts:        map[raft.ServerID]contact{},
				roundTrips:      map[raft.ServerID]*roundTrips{},
			}
			members := raft.Configuration{Servers: []raft.Server{{ID: "leader"}}}
			for i, f := range tt.followers {
				server := raft.Server{ID: raft.ServerID(fmt.Sprint(i))}
				if f.nonvoter {
					server.Suffrage = raft.Nonvoter
				}
				members.Servers = append(members.Servers, server)

				n.noteRoundTrip(server.ID, f.roundTrip)
				if !f.silent {
					n.contacts[server.ID] = contact{at: time.Now()}
				}
			}

			if got := n.majorityRoundTrip(members); got != tt.want {
				t.Errorf("the round trip is %v, want %v", got, tt.want)
			}
		})
	}
}

func TestOnlyALastingDelayRaisesTheRoundTrip(t *testing.T) {
	var trips roundTrips
	trips.add(time.Millisecond)
	for range roundTripSamples - 1 {
		trips.add(time.Second)
	}
	if got := trips.fastest(); got != time.Millisecond {
		t.Errorf("under load, the round trip is %v, want 1ms", got)
	}

	trips.add(time.Second)
	if got := trips.fastest(); got != time.Second {
		t.Errorf("after the route changed, the round trip is %v, want 1s", got)
	}
}

func TestAGroupWithoutANetworkHasNoRoundTrip(t *testing.T) {
	g := openGroup(t, tempConfig(t), &fakeMachine{})
	defer closeGroup(t, g)

	if got := g.RoundTrip(); got != 0 {
		t.Errorf("the round trip is %v, want 0", got)
	}
}
