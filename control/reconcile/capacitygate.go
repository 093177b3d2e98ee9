package reconcile

import (
	"fmt"
	"slices"

	"github.com/fairlead/fairlead/control/state"
	"github.com/fairlead/fairlead/migrate"
	"github.com/fairlead/fairlead/placement"
)

// These percentages limit the target's load, including the tenant, relative to its tested capacity.
// They apply to an operator's own move: see [capacityRule].
const (
	// demandPercent scales the tenant's 95th percentile of demand, to allow for unmeasured
	// demand.
	demandPercent = 130
	// fillPercent limits the target's load. fillPercentSmall applies while the target lacks a
	// voter, because a cell serves with the voters that it has and catching up takes little
	// capacity.
	fillPercent      = 70
	fillPercentSmall = 90
	// While a class is observed on the target, demand counts as measured, and the tenant is moved
	// back only above this load. The limit is higher because some load may have arrived after the
	// tenant was admitted.
	demandPercentObserved = 100
	fillPercentObserved   = 80
)

// observing reports whether the target serves a class that may still be moved back if it performs
// badly.
func observing(m *migrate.Record) bool {
	return slices.ContainsFunc(m.Lanes[:], func(l migrate.Lane) bool { return l.Phase == migrate.Observing })
}

// UnknownCapacityResult returns the gate's result when capacity is unknown. That blocks a switch,
// but does not move a tenant back.
func UnknownCapacityResult(m *migrate.Record) migrate.GateResult {
	if observing(m) {
		return migrate.Warn
	}
	return migrate.Fail
}

// capacityRule returns the factor for the tenant's demand, and the percentage of the target that may
// be filled. A move that placement planned has placement's own limit, because a stricter gate would
// hold what the plan has promised.
func capacityRule(m *migrate.Record, target state.Cell) (factor float64, percent int) {
	planned := m.Reason != "" && m.Reason != migrate.ReasonOperator
	switch {
	case planned && observing(m):
		return 1, 100
	case planned:
		return 1, int(100 * placement.FillMax)
	case observing(m):
		factor, percent = demandPercentObserved/100.0, fillPercentObserved
	default:
		factor, percent = demandPercent/100.0, fillPercent
	}

	if len(target.Voters) < target.Replicas {
		percent = fillPercentSmall
	}
	return factor, percent
}

// CapacityGate checks that the target can carry its own load plus the tenant's, with a margin for
// what measurements miss, in every hour and every resource with a declared capacity. There is no
// margin while a class is observed. A tenant that is alone on the target is then not moved back
// either: it affects no one, and working off a backlog uses all available capacity.
func CapacityGate(v state.View, snapshot *placement.Snapshot, m *migrate.Record) migrate.Gate {
	tenant, target := m.Tenant, m.Target
	home, ok := v.Cell(target)
	demand, known := snapshot.DemandOf(tenant)
	if !ok || !known {
		return migrate.Gate{
			Name:     migrate.GateCapacity,
			Verdict:  UnknownCapacityResult(m),
			Evidence: "the tenant or the cell does not exist",
		}
	}

	counts, percent := capacityRule(m, home)
	var resident placement.Day
	for _, l := range snapshot.Loads() {
		if l.Cell == target {
			resident = l.Hours
		}
	}
	counted := snapshot.Counts(tenant, target)

	worst, text, alone := 0.0, "", false
	for hour := range placement.HoursPerDay {
		need, beside := demand[hour], resident[hour]
		if counted { // the resident load already includes the tenant
			beside = beside.Sub(need)
		}
		for _, part := range []struct {
			name                   string
			need, beside, capacity int64
		}{
			{"compute", int64(need.Compute), int64(beside.Compute), int64(home.Capacity.Compute)},
			{"jobs", need.Jobs, beside.Jobs, home.Capacity.Jobs},
			{"bytes", need.Bytes, beside.Bytes, home.Capacity.Bytes},
		} {
			if part.capacity <= 0 {
				continue
			}
			used := 100 * (float64(max(0, part.beside)) + float64(part.need)*counts) / float64(part.capacity)
			if used >= worst {
				worst, alone = used, part.beside <= 0
				text = fmt.Sprintf(
					"%s would be filled to %.0f %% of its %s, and the limit is %d %%",
					target, used, part.name, percent)
			}
		}
	}
	g := migrate.Gate{Name: migrate.GateCapacity, Verdict: migrate.Pass, Evidence: text}
	switch {
	case text == "":
		g.Verdict, g.Evidence = migrate.Warn, fmt.Sprintf("%s has no declared capacity", target)
	case worst <= float64(percent):
	case alone && observing(m):
		g.Verdict, g.Evidence = migrate.Warn, text+": by this tenant alone"
	default:
		g.Verdict = migrate.Fail
	}
	return g
}
