package tree

import (
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sched/drr"
	"github.com/fairlead/fairlead/cell/tenancy"
)

// TestCheckDetectsBrokenInvariants breaks one thing at a time in a tree of everything.
func TestCheckDetectsBrokenInvariants(t *testing.T) {
	cases := map[string]struct {
		breaks func(t *Tree[int])
		says   string
	}{
		"nothing": {func(*Tree[int]) {}, ""},
		"a lane that left the rotation": {func(t *Tree[int]) {
			l := t.tenants["a"].Lane(cell.ClassBatch)
			t.ring(l).Deactivate(l.flow, 0)
		}, "in the rotation"},
		"a lane that left by its reservation only": {func(t *Tree[int]) {
			l := t.tenants["a"].Lane(cell.ClassBatch)
			t.reservedHeap(l, 0).remove(&l.extra.entries.get(0).reserved)
		}, "waits by its reservation"},
		"a lane that waits by credit that it lacks": {
			func(t *Tree[int]) { t.tenants["b"].meter.hasCredit = false }, "has credit false",
		},
		"a limit released too late": {
			func(t *Tree[int]) { t.tenants["b"].meter.limit = tag{at: int64(t.now) + 5} },
			"limited false",
		},
		"a tenant limited by nothing": {
			func(t *Tree[int]) { t.tenants["a"].limited = true }, "limited without a limit",
		},
		"a timer without an owner": {
			func(t *Tree[int]) { t.setTimer(&t.tenants["b"].meter.timer, 1<<62) }, "timer is set",
		},
		"a missing timer": {
			func(t *Tree[int]) {
				t.timers.put(&heapEntry[int]{lane: t.tenants["a"].Lane(cell.ClassBatch), key: 1})
			},
			"timers set",
		},
		"an organization that left the rotation": {func(t *Tree[int]) {
			n := &t.organizations["m"].branches[1].node
			t.ring(n).Deactivate(n.flow, 0)
		}, "organization m: batch in set 0: in the rotation"},
		"an organization missing from its heap": {func(t *Tree[int]) {
			g := t.organizations["m"].branches[1].inSet(0)
			t.classes[1].offers[0].reserved.remove(&g.leastReserved)
		}, "represented false"},
		"an organization with the wrong tag": {
			func(t *Tree[int]) { t.organizations["m"].branches[1].inSet(0).leastReserved.key++ },
			"represented by",
		},
		"an organization's own reservation": {func(t *Tree[int]) {
			t.classes[1].offers[0].orgReserved.remove(&t.organizations["m"].branches[1].extra.entries.get(0).reserved)
		}, "organization m: batch in set 0: waits by its reservation"},
		"an organization's limit": {
			func(t *Tree[int]) { t.organizations["m"].limited = true }, "waits true",
		},
		"a sum of reservations": {
			func(t *Tree[int]) { t.organizations["m"].reserved[1]-- }, "reserve",
		},
		"a wrong sum of reservations": {
			func(t *Tree[int]) { t.organizations["m"].policy.Reservation[1] = 1 }, "below",
		},
		"a count of an organization's": {
			func(t *Tree[int]) { t.organizations["m"].runnable++ }, "may run",
		},
		"a count inside an organization": {
			func(t *Tree[int]) { t.organizations["m"].branches[1].inSet(0).runnable++ }, "counted",
		},
		"a count of those that wait": {
			func(t *Tree[int]) { t.classes[1].offers[0].waiting-- }, "wait, counted",
		},
		"virtual time that runs away": {
			func(t *Tree[int]) { t.classes[1].offers[0].v += 1e15 }, "more than two bursts",
		},
		"a heap out of order": {
			func(t *Tree[int]) { t.classes[1].offers[0].reserved.items[0].key = 1 << 60 }, "keyed",
		},
		"a closed set": {func(t *Tree[int]) { t.open = drr.Sets{} }, "closed"},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			tr := everything(t)
			c.breaks(tr)
			err := tr.Check()
			if (err != nil) != (c.says != "") ||
				err != nil && !strings.Contains(err.Error(), c.says) {
				t.Errorf("%v, want %q", err, c.says)
			}
		})
	}
}

// everything is a tree with a tenant for each tier and account, all of them waiting.
func everything(tb testing.TB) *Tree[int] {
	tb.Helper()
	tr, err := New[int](DefaultConfig())
	if err != nil {
		tb.Fatal(err)
	}
	tr.Advance(1000e9)
	if err := tr.OpenSet(0); err != nil {
		tb.Fatal(err)
	}
	err = tr.SetOrganization(tenancy.OrganizationPolicy{
		Organization: "m", Weight: 1000, Reservation: [2]cell.Rate{0, 2e6}, Limit: 9e6,
	})
	if err != nil {
		tb.Fatal(err)
	}
	for _, p := range []tenancy.TenantPolicy{
		{Tenant: "a", Organization: "m", Weight: 1000, Reservation: [2]cell.Rate{0, 1e6}},
		{
			Tenant: "b", Weight: 1000, Limit: 3e6,
			Credit: tenancy.Credit{Max: 5e6, Refill: 1e6, Extra: 1e6},
		},
		{Tenant: "c", Weight: 0, Reservation: [2]cell.Rate{0, 1e6}},
	} {
		n, err := tr.SetTenant(p, func(cell.Class) int { return 0 })
		if err != nil {
			tb.Fatal(err)
		}
		tr.Activate(n.Lane(cell.ClassBatch), 0)
	}
	for range 5 {
		tr.Advance(tr.now.Add(time.Second))
		p, ok := tr.Next(tr.now, cell.ClassBatch, 0)
		if !ok {
			tb.Fatal("no lane is waiting")
		}
		tr.Charge(p, 0, 1e6)
	}
	return tr
}

func TestTagRefundsExactlyAndSaturates(t *testing.T) {
	const most, least = 1<<63 - 1, -1 << 63
	for _, rate := range []int64{1, 3, 7e5, 1e6, 1e12} {
		g := tag{at: 5}
		costs := []int64{1, 2, 3, 999_999, 1e6, 1e9 + 7}
		for _, c := range costs {
			g.move(c, rate)
			if g.part < 0 || g.part >= rate {
				t.Fatalf("part %d of %d", g.part, rate)
			}
		}
		for _, c := range costs {
			g.move(-c, rate)
		}
		if g != (tag{at: 5}) {
			t.Errorf("rate %d: %+v there and back", rate, g)
		}
	}
	g := tag{}
	g.move(most, 1)
	if g.due() != most {
		t.Errorf("%+v", g)
	}
	g.move(least, 1)
	if g.at > 0 {
		t.Errorf("%+v", g)
	}
}
