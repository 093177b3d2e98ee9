package gossip

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/fairlead/fairlead/cell"
)

func secret(n byte) []byte { return bytes.Repeat([]byte{n}, 32) }

func address(n int) string { return fmt.Sprintf("10.0.0.%d:7946", n) }

// config returns the configuration of agent n, whose seeds are agents 1 and 2.
func config(net *fakeNetwork, n int) Config { return configAt(net, n, n) }

// configAt returns the configuration of agent n at another agent's address.
func configAt(net *fakeNetwork, n, at int) Config {
	return Config{
		Cluster: "c-1", Name: fmt.Sprintf("agent-%d", n), Role: "cell", Cell: "cell-1",
		APIAddress: fmt.Sprintf("10.0.0.%d:8000", at), Keys: [][]byte{secret(1)},
		Seeds:     func() []string { return []string{address(1), address(2)} },
		Transport: net.open(address(at)), Logger: slog.New(slog.DiscardHandler),
	}
}

func start(t *testing.T, cfg Config) *Gossip {
	t.Helper()
	g, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return g
}

func stop(t *testing.T, gs ...*Gossip) {
	t.Helper()
	for _, g := range gs {
		if err := g.Close(); err != nil {
			t.Error(err)
		}
	}
}

// settle lets memberlist's remaining goroutines exit in the bubble.
func settle() { time.Sleep(5 * time.Minute) }

// within checks cond every simulated second, and fails the test if it does not hold in time.
func within(t *testing.T, bound time.Duration, what string, cond func() bool) {
	t.Helper()
	for deadline := time.Now().Add(bound); !cond(); time.Sleep(time.Second) {
		if time.Now().After(deadline) {
			t.Fatalf("not within %v: %s", bound, what)
		}
	}
}

// alive reports whether g sees exactly those agents alive.
func alive(g *Gossip, want ...int) bool {
	var got, names []string
	for _, m := range g.Members() {
		if m.State == StateAlive {
			got = append(got, m.Name)
		}
	}
	for _, n := range want {
		names = append(names, fmt.Sprintf("agent-%d", n))
	}
	slices.Sort(names)
	return slices.Equal(got, names)
}

func member(g *Gossip, n int) Member {
	for _, m := range g.Members() {
		if m.Name == fmt.Sprintf("agent-%d", n) {
			return m
		}
	}
	return Member{}
}

// startAll starts agents 1 to n and waits until they all see each other.
func startAll(t *testing.T, net *fakeNetwork, n int) []*Gossip {
	t.Helper()
	var gs []*Gossip
	var all []int
	for i := 1; i <= n; i++ {
		gs = append(gs, start(t, config(net, i)))
		all = append(all, i)
	}
	within(t, time.Minute, "all see all", func() bool {
		return !slices.ContainsFunc(gs, func(g *Gossip) bool { return !alive(g, all...) })
	})
	return gs
}

// Agents discover each other through the seeds, and learn each other's metadata.
func TestMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		defer settle()
		gs := startAll(t, newNetwork(), 5)
		want := Member{
			Name: "agent-3", Role: "cell", Cell: "cell-1", GossipAddress: address(3),
			APIAddress: "10.0.0.3:8000", State: StateAlive,
		}
		if got := member(gs[4], 3); got != want {
			t.Errorf("%v", got)
		}
		if gs[2].Address() != address(3) {
			t.Errorf("%s", gs[2].Address())
		}
		gs[2].SetLoad(70)
		within(t, 30*time.Second, "the load is known", func() bool {
			return member(gs[4], 3).LoadPercent == 70
		})
		gs[2].SetLoad(1000)
		within(t, 30*time.Second, "a large load is known", func() bool {
			return member(gs[4], 3).LoadPercent == 255
		})
		stop(t, gs...)
	})
}

// A crashed agent is reported as dead, and one that shuts down as left.
func TestDeadAndLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		defer settle()
		gs := startAll(t, newNetwork(), 5)
		stop(t, gs[4])
		if err := gs[3].Leave(3 * time.Second); err != nil {
			t.Log(err) // the leave message is lost if memberlist refutes a suspicion at that moment
		}
		stop(t, gs[3])
		within(t, 2*time.Minute, "one dead and one left", func() bool {
			return alive(gs[0], 1, 2, 3) && member(gs[0], 5).State == StateDead &&
				member(gs[0], 4).State == StateLeft
		})
		stop(t, gs[:3]...)
	})
}

// A partition heals even after each side has declared the other dead, which memberlist alone would
// not do.
func TestPartitionHeals(t *testing.T) {
	for name, c := range map[string]struct {
		every time.Duration
		heals bool
	}{
		"seeds are asked again": {RejoinIntervalDefault, true},
		"seeds are asked once":  {24 * time.Hour, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				defer settle()
				net := newNetwork()
				var gs []*Gossip
				for i := 1; i <= 4; i++ {
					cfg := config(net, i)
					cfg.RejoinInterval = c.every
					gs = append(gs, start(t, cfg))
				}
				together := func() bool {
					return !slices.ContainsFunc(gs, func(g *Gossip) bool {
						return !alive(g, 1, 2, 3, 4)
					})
				}
				within(t, time.Minute, "all see all", together)
				// One seed is on each side: 1 and 3 against 2 and 4.
				net.cut(map[string]int{address(1): 1, address(3): 1})
				time.Sleep(2 * time.Minute)
				if !alive(gs[0], 1, 3) || !alive(gs[1], 2, 4) {
					t.Errorf("apart: %v and %v", gs[0].Members(), gs[1].Members())
				}
				net.cut(nil)
				if c.heals {
					within(t, time.Minute, "they see each other again", together)
				} else {
					time.Sleep(3 * time.Minute)
					if together() {
						t.Error("memberlist heals by itself now: rejoin is not needed any more")
					}
				}
				stop(t, gs...)
			})
		})
	}
}

// A crashed agent rejoins under its name, even at another address.
func TestRestartedElsewhere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		defer settle()
		net := newNetwork()
		gs := startAll(t, net, 4)
		stop(t, gs[3])
		cfg := configAt(net, 4, 44)
		again := start(t, cfg)
		within(t, 5*time.Minute, "it is known at its new address", func() bool {
			m := member(gs[2], 4)
			return m.State == StateAlive && m.GossipAddress == address(44) &&
				m.APIAddress == cfg.APIAddress && alive(again, 1, 2, 3, 4)
		})
		stop(t, append(gs[:3], again)...)
	})
}

// At the same address, it rejoins immediately.
func TestRestartedInPlace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		defer settle()
		net := newNetwork()
		gs := startAll(t, net, 4)
		stop(t, gs[3])
		cfg := config(net, 4)
		cfg.APIAddress = "10.0.0.4:9000"
		again := start(t, cfg)
		within(t, time.Minute, "it is known as it is now", func() bool {
			m := member(gs[2], 4)
			return m.State == StateAlive && m.APIAddress == cfg.APIAddress &&
				alive(again, 1, 2, 3, 4)
		})
		stop(t, append(gs[:3], again)...)
	})
}

// Agents keep communicating while their encryption keys are rotated in any order. The old key is
// useless afterwards.
func TestRotation(t *testing.T) {
	old, fresh := secret(1), secret(2)
	for name, rounds := range map[string][][][]byte{
		"three rounds":    {{old, fresh}, {fresh, old}, {fresh}},
		"new key first":   {{fresh, old}, {fresh}},
		"at once":         {{fresh}},
		"there and back":  {{fresh, old}, {old}, {fresh, old}, {fresh}},
		"three of a kind": {{secret(3), old}, {fresh, secret(3), old}, {fresh}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { rotate(t, rounds, fresh) })
		})
	}
}

func rotate(t *testing.T, rounds [][][]byte, fresh []byte) {
	t.Helper()
	defer settle()
	net := newNetwork()
	gs := startAll(t, net, 4)
	together := func(when string) {
		t.Helper()
		for i, g := range gs {
			if !alive(g, 1, 2, 3, 4) {
				t.Fatalf("%s agent-%d sees %v", when, i+1, g.Members())
			}
			for _, other := range gs { // all agents can decrypt its messages
				if !slices.ContainsFunc(other.ring.GetKeys(), func(k []byte) bool {
					return bytes.Equal(k, g.ring.GetPrimaryKey())
				}) {
					t.Fatalf("%s agent-%d uses a key that another lacks", when, i+1)
				}
			}
		}
	}
	for n, keys := range rounds {
		for i, g := range gs {
			if err := g.Rotate(keys); err != nil {
				t.Fatal(err)
			}
			for range 10 {
				time.Sleep(4 * time.Second)
				together(fmt.Sprintf("in round %d after agent-%d was told:", n+1, i+1))
			}
		}
	}
	within(t, 2*time.Minute, "only the new key is left", func() bool {
		return !slices.ContainsFunc(gs, func(g *Gossip) bool {
			return !slices.EqualFunc(g.ring.GetKeys(), [][]byte{fresh}, bytes.Equal)
		})
	})
	together("in the end")
	late := start(t, config(net, 5)) // it has the old key only
	time.Sleep(2 * time.Minute)
	if !alive(late, 5) || !alive(gs[0], 1, 2, 3, 4) {
		t.Errorf("with the old key: %v", gs[0].Members())
	}
	if err := late.Rotate([][]byte{fresh}); err != nil {
		t.Fatal(err)
	}
	within(t, time.Minute, "with the new key it is in", func() bool {
		return alive(gs[0], 1, 2, 3, 4, 5)
	})
	for name, keys := range map[string][][]byte{"none": nil, "short": {fresh, []byte("short")}} {
		if err := gs[0].Rotate(keys); err == nil {
			t.Errorf("%s: Rotate accepted the keys", name)
		}
	}
	if !slices.EqualFunc(gs[0].ring.GetKeys(), [][]byte{fresh}, bytes.Equal) {
		t.Error("a rejected rotation changed the keys")
	}
	stop(t, append(gs, late)...)
}

// An agent that restarts during a key rotation, with the new key as primary, finds the agents that
// still use the old key.
func TestRestartDuringRotation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		defer settle()
		net := newNetwork()
		gs := startAll(t, net, 3)
		cfg := config(net, 4)
		cfg.Keys = [][]byte{secret(2), secret(1)}
		late := start(t, cfg)
		within(t, time.Minute, "it is in", func() bool {
			return alive(gs[0], 1, 2, 3, 4) && alive(late, 1, 2, 3, 4)
		})
		time.Sleep(5 * time.Minute)
		if !alive(gs[0], 1, 2, 3, 4) {
			t.Errorf("a member disappeared again: %v", gs[0].Members())
		}
		stop(t, append(gs, late)...)
	})
}

// If an agent does not advertise its keys, no key that it may need is dropped, and none that it
// may lack is used.
func TestNextKeysWaitForEveryAgent(t *testing.T) {
	old, fresh := fingerprintOf(secret(1)), fingerprintOf(secret(2))
	both := []fingerprint{old, fresh}
	silent := peerKeys{agent: "silent"}
	ready := peerKeys{agent: "ready", keys: []fingerprint{fresh, old}}
	for name, c := range map[string]struct {
		others []peerKeys
		use    fingerprint
		unused int
	}{
		"alone":   {nil, fresh, 1},
		"ready":   {[]peerKeys{ready}, fresh, 1},
		"silent":  {[]peerKeys{ready, silent}, old, 0},
		"lagging": {[]peerKeys{ready, {agent: "lagging", keys: both[:1]}}, old, 0},
	} {
		use, unused, lacking := nextKeys(both, []fingerprint{fresh}, c.others)
		if use != c.use || len(unused) != c.unused || (use == fresh) != (len(lacking) == 0) {
			t.Errorf("%s: uses %x, drops %x, lacking %v", name, use, unused, lacking)
		}
	}
}

// An agent of another cluster cannot join, even with the same keys and seeds.
func TestOtherCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		defer settle()
		net := newNetwork()
		gs := startAll(t, net, 3)
		cfg := config(net, 9)
		cfg.Cluster = "c-2"
		stranger := start(t, cfg)
		time.Sleep(3 * time.Minute)
		if !alive(gs[0], 1, 2, 3) || !alive(stranger, 9) {
			t.Errorf("%v and %v", gs[0].Members(), stranger.Members())
		}
		// It would be rejected with the same label too.
		m := meta{cluster: clusterOf("c-2"), role: roleOf("cell")}
		b, err := m.encode()
		if err != nil {
			t.Fatal(err)
		}
		d := delegate{gs[0]}
		node := &memberlist.Node{Name: "x", Meta: b}
		if d.NotifyAlive(node) == nil || d.NotifyMerge([]*memberlist.Node{node}) == nil {
			t.Error("an agent of another cluster was admitted")
		}
		node.Meta = nil
		if d.NotifyAlive(node) == nil {
			t.Error("an agent without metadata was admitted")
		}
		stop(t, append(gs, stranger)...)
	})
}

// Metadata round-trips, and its size is checked before memberlist would panic.
func TestMeta(t *testing.T) {
	m := meta{
		cluster: clusterOf("c"), role: roleOf("gateway"), load: 99, cell: "x",
		api: "host.example:8000",
	}
	released, err := m.encode() // like an agent that advertises no keys
	if err != nil {
		t.Fatal(err)
	}
	same := func(a, b meta) bool { return reflect.DeepEqual(a, b) }
	if got, err := decodeMeta(released); err != nil || !same(got, m) {
		t.Errorf("decoding an earlier version: %v, %v", got, err)
	}
	m.keys = fingerprintsOf([][]byte{secret(1), secret(2)})
	m.expires = time.Unix(500_000*secondsPerHour, 0)
	b, err := m.encode()
	if err != nil {
		t.Fatal(err)
	}
	if got, err := decodeMeta(b); err != nil || !same(got, m) {
		t.Errorf("%v, %v", got, err)
	}
	if got, err := decodeMeta(append(b, 1, 2, 3)); err != nil || !same(got, m) {
		t.Errorf("decoding a later version: %v, %v", got, err)
	}
	for i := range b {
		if got, err := decodeMeta(b[:i]); !errors.Is(err, errMeta) && i != len(released) {
			t.Errorf("decoding the first %d bytes: %v, %v", i, got, err)
		}
	}
	if roleName(200) != "" {
		t.Error("a role of a later version has a name")
	}
	m.api = strings.Repeat("x", MetaBytesMax-metaFixed-2-len(m.cell))
	if b, err := m.encode(); err != nil || len(b) != MetaBytesMax {
		t.Errorf("metadata of the maximum size: %d, %v", len(b), err)
	}
	cfg := config(newNetwork(), 1)
	cfg.APIAddress = strings.Repeat("x", MetaBytesMax)
	var field *cell.FieldError
	if _, err := Open(cfg); !errors.As(err, &field) || field.Field != "gossip meta" {
		t.Errorf("%v", err)
	}
}

func TestMetaCarriesRaftAddress(t *testing.T) {
	long := strings.Repeat("x", 120)
	for api, raft := range map[string]string{
		"a:1": "", "b:1": "other:2", "[::1]:1": "[::1]:2", long + ":7700": long + ":7701",
	} {
		b, err := meta{api: api, raft: abbreviate(raft, api), keys: make([]fingerprint, 2)}.encode()
		if err != nil {
			t.Fatal(err)
		}
		m, err := decodeMeta(b)
		if got := expand(m.raft, m.api); err != nil || got != raft {
			t.Errorf("got %q, %v, want %q", got, err, raft)
		}
	}
}

func TestValidate(t *testing.T) {
	good := config(newNetwork(), 1)
	if err := good.Validate(); err != nil {
		t.Fatal(err)
	}
	for word, change := range map[string]func(*Config){
		"cluster": func(c *Config) { c.Cluster = "" },
		"name":    func(c *Config) { c.Name = "a b" },
		"cell":    func(c *Config) { c.Cell = "" },
		"role":    func(c *Config) { c.Role = "boss" },
		"listen":  func(c *Config) { c.Transport = nil },
		"keys":    func(c *Config) { c.Keys = nil },
		"32":      func(c *Config) { c.Keys = [][]byte{[]byte("short")} },
		"rejoin":  func(c *Config) { c.RejoinInterval = -1 },
	} {
		cfg := good
		change(&cfg)
		if err := cfg.Validate(); err == nil || !strings.Contains(err.Error(), word) {
			t.Errorf("%s: %v", word, err)
		}
	}
}

func TestNamedSeedsAreFoundAmongMembers(t *testing.T) {
	members := map[string]bool{"127.0.0.1:7702": true}
	localhost := func(port string) []string { return []string{"127.0.0.1:" + port, "[::1]:" + port} }
	if !allMembers(localhost("7702"), members) || allMembers(localhost("7712"), members) {
		t.Error("a seed must be rejoined exactly when it is not a live member")
	}
}

// A limited number of dead agents are remembered for a day.
func TestForget(t *testing.T) {
	now := time.Unix(1_000_000, 0)
	g := &Gossip{
		members: map[string]entry{"alive": {Member: Member{Name: "alive", State: StateAlive}}},
	}
	for i := range deadMax + 10 {
		name := fmt.Sprintf("dead-%04d", i)
		g.members[name] = entry{
			Name: name, State: StateDead,
			since: now.Add(time.Duration(i) * time.Second),
		}
	}
	g.forget(now)
	if _, ok := g.members["dead-0009"]; ok || len(g.members) != deadMax+1 {
		t.Errorf("%d remembered", len(g.members))
	}
	g.forget(now.Add(deadFor + time.Hour))
	if len(g.members) != 1 {
		t.Errorf("%d remembered after a day", len(g.members))
	}
}

// Two agents find each other by their listen addresses, over real sockets.
func TestSockets(t *testing.T) {
	cfg := config(newNetwork(), 1)
	cfg.Transport, cfg.ListenAddress, cfg.Seeds = nil, "127.0.0.1:0", nil
	a := start(t, cfg)
	cfg.Name, cfg.RejoinInterval = "agent-2", 50*time.Millisecond
	cfg.Seeds = func() []string { return []string{a.Address()} }
	b := start(t, cfg)
	look := time.NewTicker(10 * time.Millisecond)
	defer look.Stop()
	for deadline := time.Now().Add(time.Minute); !alive(a, 1, 2) || !alive(b, 1, 2); <-look.C {
		if time.Now().After(deadline) {
			t.Fatalf("%v and %v", a.Members(), b.Members())
		}
	}
	stop(t, a, b)
	stop(t, a) // a second call is a no-op
	for _, advertise := range []string{":7946", "127.0.0.1", "127.0.0.1:x"} {
		cfg.AdvertiseAddress = advertise
		if g, err := Open(cfg); err == nil {
			t.Errorf("Open accepted %q", advertise)
			stop(t, g)
		}
	}
	cfg.AdvertiseAddress, cfg.ListenAddress = "", "127.0.0.1:many"
	if _, err := Open(cfg); err == nil {
		t.Error("Open accepted a non-numeric port")
	}
}
